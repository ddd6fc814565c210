// The shell round `AlertDesk`. The desk works on a queue of its own, each delivery on a thread, and the disk on a second queue,
// so nothing else in the agent waits for any of them. There is no desk while the configuration has no receiver.

internal import APIModel
internal import AgentKit
internal import AlertDelivery
internal import Alerts
internal import Control
internal import Dispatch
internal import Kernel
internal import Logging
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

final class AlertKeeper: AgentPart {
  enum Message: Codable {
    /// Between the desks of alerts.
    case alerts(AlertMessage)
  }

  private struct State {
    var desk: AlertDesk
    var storedDigest: UInt64
    var receivers: [Receiver] = []
    var tallies: [String: (sent: Int, failed: Int, fault: String?)] = [:]
  }

  /// Further messages of peers are dropped; the desks repair that.
  private static let mostWaiting = 4_096
  /// With more servers and certificates than this, only every fourth step takes a new look at them.
  private static let largeCount = 200

  private let node: NodeName
  private let board: ConfigurationBoard
  private let controls: any NodeControls
  private let peers: PeerChannel?
  private let events: EventLog
  private let courier: Courier
  private let store: AlertStore
  private let started = Clock.monotonic
  private let queue = DispatchQueue(label: "alerts")
  private let state = Mutex<State?>(nil)
  private let published = Mutex<APIAlerts?>(nil)
  /// The receivers whose message in flight is out of date.
  private let withdrawn = Mutex<Set<String>>([])
  private let waiting = Atomic(0)
  private let inFlight = Atomic(0)
  private let isTesting = Atomic(false)

  init(_ context: FeatureContext) {
    (node, board, controls) = (context.plan.node, context.board, context.controls)
    (peers, events) = (context.cluster?.peers, context.events)
    courier = Courier(user: context.plan.user, environment: context.plan.programEnvironment)
    store = AlertStore(directory: context.stateDirectory)
  }

  /// Nil without receivers.
  private var shown: APIAlerts? { published.withLock { $0 } }

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.alerts) { _ in self.shown ?? APIAlerts() }
    table.post(Endpoints.testAlerts) { request, _ in try await self.test(request) }
  }

  func contribute(to sources: inout APISources) {
    guard let shown else { return }
    sources.shown.alerts = shown
    for receiver in shown.receivers where receiver.failing {
      let cause = receiver.fault.map { ": \($0)" } ?? ""
      sources.warn(
        .alertsFailing, .receiver(receiver.name),
        "alerts do not reach \(receiver.name) (\(receiver.waiting) waiting, see afloat alerts)\(cause)")
    }
    sources.warn(.stateNotStored, .agent, store.fault)
  }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) {
    metrics.alerts(sources.shown.alerts?.receivers ?? [])
  }

  /// Stops before the supervisor does, since a node that shuts down would report its own dismantling.
  func run(_ agent: any RunningAgent) async throws {
    await cancelWhenGracefulShutdown { [self] in
      await watch(agent)
      for await _ in controls.changes() { await watch(agent) }
    }
    // Without its receipt a message in flight would be sent again.
    let deadline = Clock.monotonic + .milliseconds(500)
    while inFlight.load(ordering: .relaxed) > 0 || store.isBusy, Clock.monotonic < deadline {
      try await Task.sleep(for: .milliseconds(10))
    }
  }

  func receive(_ event: PeerEvent) {
    guard shown != nil, waiting.load(ordering: .relaxed) < Self.mostWaiting,
      case .alerts(let message)? = event.message(Message.self)
    else { return }
    waiting.add(1, ordering: .relaxed)
    queue.async { [self] in
      waiting.subtract(1, ordering: .relaxed)
      work { $0.desk.receive(message, from: event.peer, now: Clock.monotonic) }
    }
  }

  private func test(_ request: APIAlertTestRequest) async throws -> [APIAlertTestResult] {
    let all = board.configuration.alerts
    guard !all.isEmpty else {
      throw Refusal(.conflict, "the configuration has no receiver for alerts (add `alerts: [{mail: ADDRESS}]`)")
    }
    let chosen = all.filter { $0.name == request.receiver ?? $0.name }
    guard !chosen.isEmpty else {
      throw Refusal(.notFound, "there is no such receiver (receivers are \(all.map(\.name).joined(separator: ", ")))")
    }
    guard !isTesting.exchange(true, ordering: .relaxed) else {
      throw Refusal(.conflict, "another alert test is in progress")
    }
    defer { isTesting.store(false, ordering: .relaxed) }
    let notice = Notice.test(by: request.by, unixNanoseconds: Clock.unixNanoseconds)
    let attempts = chosen.map { receiver in
      Task { () -> String? in
        await withCheckedContinuation { done in
          deliver(notice, to: receiver) { result, _ in
            let fault = result.fault
            self.work {
              $0.desk.tested(receiver.id, fault: fault)
              return []
            }
            done.resume(returning: fault)
          }
        }
      }
    }
    var results: [APIAlertTestResult] = []
    for (receiver, attempt) in zip(chosen, attempts) {
      results.append(APIAlertTestResult(receiver: receiver.name, fault: await attempt.value))
    }
    return results
  }

  // MARK: Steps

  private static var now: AlertTime { AlertTime(Clock.monotonic, unixNanoseconds: Clock.unixNanoseconds) }

  /// Returns when the configuration has no receiver.
  private func watch(_ agent: any RunningAgent) async {
    while !Task.isCancelled, !board.configuration.alerts.isEmpty || shown != nil {
      let sources = await agent.sources()
      let seen = AlertSurvey(
        sources, agent.status(of: sources), certificates: agent.certificates, uptime: Clock.monotonic - started
      ).observation
      let size = sources.configuration.pools.reduce(agent.certificates.count) { $0 + $1.servers.count }
      for _ in 0..<(size > Self.largeCount ? 4 : 1) where !Task.isCancelled {
        await withCheckedContinuation { (done: CheckedContinuation<Void, Never>) in
          queue.async {
            self.step(seen, sources.configuration.alerts)
            done.resume()
          }
        }
        try? await Task.sleep(for: .milliseconds(AlertTiming.step.milliseconds))
      }
    }
  }

  private func step(_ seen: AlertDesk.Observation, _ receivers: [Receiver]) {
    state.withLock { state in
      if receivers.isEmpty {
        state = nil
      } else if state == nil {
        let desk = AlertDesk(node: node, stored: store.read(), now: Clock.monotonic)
        state = State(desk: desk, storedDigest: desk.digest)
      }
    }
    work { state in
      state.receivers = receivers
      state.tallies = state.tallies.filter { id, _ in receivers.contains { $0.id == id } }
      state.desk.configure(
        Dictionary(uniqueKeysWithValues: receivers.map { ($0.id, $0.kinds) }),
        withQuota: Set(receivers.filter(\.hasDailyQuota).map(\.id)))
      return state.desk.step(seen, now: Self.now)
    }
    keep()
  }

  /// Call on the queue.
  private func work(_ body: (inout State) -> [AlertDesk.Effect]) {
    state.withLock { state in
      guard state != nil else { return }
      for effect in body(&state!) {
        switch effect {
        case .send(let message, let peer): peers?.send(Message.alerts(message), to: peer)
        case .withdraw(let id): withdrawn.withLock { _ = $0.insert(id) }
        case .deliver(let notice, let id):
          guard let receiver = state?.receivers.first(where: { $0.id == id }) else {
            preconditionFailure("the desk serves configured receivers only")
          }
          withdrawn.withLock { _ = $0.remove(id) }
          deliver(notice, to: receiver) { self.finish(id, $0, accepted: $1) }
        }
      }
    }
  }

  /// Hands the desk's state to the disk and to the API.
  private func keep() {
    let view = state.withLock { state -> APIAlerts? in
      guard let current = state else { return nil }
      if current.desk.digest != current.storedDigest { store.write(current.desk.records) }
      state?.storedDigest = current.desk.digest
      return Self.view(of: current)
    }
    published.withLock { $0 = view }
  }

  private static func view(of state: State) -> APIAlerts {
    var view = APIAlerts()
    view.receivers = state.receivers.map { receiver in
      let (standing, tally) = (state.desk.standing(of: receiver.id), state.tallies[receiver.id])
      var row = APIAlerts.Receiver(name: receiver.name, on: receiver.kinds.map(\.rawValue))
      (row.sender, row.fault) = (standing.sender?.text, standing.fault)
      (row.waiting, row.failing) = (standing.waiting, standing.isFailing)
      (row.sent, row.failed) = (tally?.sent ?? 0, tally?.failed ?? 0)
      return row
    }
    view.open = state.desk.problems.map {
      .init(
        kind: $0.fact.kind, subject: $0.fact.subject, text: $0.fact.text,
        since: APITime(unixNanoseconds: state.desk.date(of: $0, now: now)))
    }
    return view
  }

  // MARK: Deliveries

  /// `then` runs later, on the queue.
  private func deliver(
    _ notice: Notice, to receiver: Receiver, then: @escaping @Sendable (Courier.Result, Set<String>) -> Void
  ) {
    let letter = Letter(notice, cluster: board.configuration.cluster?.name, node: node.text)
    let end: @Sendable (Courier.Result, Set<String>) -> Void = { result, accepted in
      self.queue.async {
        self.count(notice, receiver, result)
        then(result, accepted)
        self.keep()
        self.inFlight.subtract(1, ordering: .relaxed)
      }
    }
    var courier = courier
    courier.isWithdrawn = { notice.isFromMinority && self.withdrawn.withLock { $0.contains(receiver.id) } }
    inFlight.add(1, ordering: .relaxed)
    do {
      try Threads.start("alert") { [courier] in
        let (result, accepted) = courier.deliver(letter, to: receiver)
        end(result, accepted)
      }
    } catch {
      end(.failed("\(error)"), [])
    }
  }

  /// A withdrawn message has not arrived, but its receiver is not shown as faulty.
  private func finish(_ id: String, _ result: Courier.Result, accepted: Set<String>) {
    work { state in
      let effects = state.desk.finish(id, accepted: accepted, fault: result.fault, advice: result.advice, now: Self.now)
      if result == .withdrawn { state.desk.show(id, fault: nil) }
      return effects
    }
  }

  /// Only the first failure in a row is an event, or retries would fill the log.
  private func count(_ notice: Notice, _ receiver: Receiver, _ result: Courier.Result) {
    let fault = result.fault
    if result == .withdrawn {
      return events.record("alert_withdrawn", subject: receiver.name, cause: "this node has regained quorum")
    }
    let tally = state.withLock { $0?.tallies[receiver.id] } ?? (sent: 0, failed: 0, fault: nil)
    let failed = fault == nil ? 0 : 1
    state.withLock { $0?.tallies[receiver.id] = (tally.sent + 1 - failed, tally.failed + failed, fault) }
    guard let fault else { return events.record("alert_sent", subject: receiver.name, cause: notice.summary) }
    if tally.fault == nil { events.record("alert_failed", subject: receiver.name, cause: fault, level: .warning) }
  }
}
