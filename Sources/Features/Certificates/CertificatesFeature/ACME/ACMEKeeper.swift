// The agent's handle on ACME. It passes configurations, channel events and time to `ACMELoop` on a queue of its own, since that
// waits for the disk. The loop is made when the configuration first has a name.

internal import ACME
internal import APIModel
internal import AgentKit
internal import Dispatch
internal import Logging
internal import Primitives
internal import Synchronization

final class ACMEKeeper: AgentPart {
  enum Message: Codable {
    /// About certificates by ACME.
    case acme(ACMEMessage)
  }

  /// The loop's ways to the rest of the agent.
  struct Outlets: Sendable {
    /// Nil for a lone balancer.
    var peers: PeerChannel?
    var certificates: CertificateKeeper
    var events: EventLog
  }

  /// Further messages of peers are dropped; the peers repeat them.
  private static let mostWaiting = 4096

  let publisher: ChallengePublisher
  private let outlets: Outlets
  private let store: ACMEStore
  private let queue = DispatchQueue(label: "acme")
  private let loop = Mutex<ACMELoop?>(nil)
  private let isActive = Atomic(false)
  private let waiting = Atomic(0)
  private let troubles = Mutex<[String]>([])
  private let downgraded = Mutex<[String]>([])
  private let orders = Mutex((issued: 0, failed: 0))

  /// Call before the supervisor runs, so that the node takes no VIP whose certificates it lacks.
  init(_ plan: SupervisorPlan, stateDirectory: String, _ outlets: Outlets) {
    self.outlets = outlets
    store = ACMEStore(stateDirectory: stateDirectory)
    publisher = ChallengePublisher(plan, journal: store.challenges)
    configure(ACMEPlan(plan), isStarting: true)
  }

  func start(_ agent: any RunningAgent) {
    publisher.start(sites: agent.parts.first(offering: (any ChallengeHosting).self))
  }

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.post(Endpoints.renewCertificate) { request, _ in
      let refusal: Refusal? = await withCheckedContinuation { continuation in
        self.queue.async { continuation.resume(returning: self.renew(request.name.lowercased(), by: request.by)) }
      }
      if let refusal { throw refusal }
      return NoBody()
    }
  }

  private func renew(_ name: String, by caller: String?) -> Refusal? {
    loop.withLock { loop -> Refusal? in
      guard let plan = loop?.plan, plan.names[name] != nil else {
        return Refusal(.notFound, "\(name.asCause) is not in acme.names (run `afloat certificates` to list the names)")
      }
      guard plan.voters.contains(plan.node) else {
        return Refusal(.conflict, "this node does not request ACME certificates (run the command on a voter)")
      }
      guard loop?.renew(name) == true else {
        return Refusal(.conflict, "an order for \(name) is already running")
      }
      outlets.events.record("certificate_renewal_requested", subject: name, cause: "by \(caller ?? "an operator")")
      loop?.step()
      return nil
    }
  }

  /// For `status`.
  var warnings: [String] {
    get { troubles.withLock { $0 } }
    set { troubles.withLock { $0 = newValue } }
  }

  func setDowngraded(_ names: [String]) { downgraded.withLock { $0 = names } }

  func contribute(to sources: inout APISources) {
    sources.warn(.acmeFailing, .certificates, warnings + publisher.warnings)
    let names = downgraded.withLock { $0 }
    if names.isEmpty { return }
    let message =
      "ACME has replaced the trusted certificate of \(names.shortList) with one that this system does not trust "
      + "(use a production CA in acme.directory; for a private CA, add its root to the system's trust store and reload)"
    sources.conditions.append(Condition(.certificateUnusable, .certificates, message))
  }

  func countOrder(isIssued: Bool) { orders.withLock { if isIssued { $0.issued += 1 } else { $0.failed += 1 } } }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) {
    guard isActive.load(ordering: .relaxed) else { return }
    let counts = orders.withLock { [("issued", $0.issued), ("failed", $0.failed)] }
    metrics.each(
      "acme_orders_total", .counter, "ACME orders that this node has finished.", counts, { [("result", $0.0)] }
    ) {
      $0.1
    }
  }

  func follow(_ plan: SupervisorPlan) {
    let plan = ACMEPlan(plan)
    if !plan.names.isEmpty { isActive.store(true, ordering: .relaxed) }
    if isActive.load(ordering: .relaxed) { queue.async { self.configure(plan, isStarting: false) } }
  }

  func receive(_ event: PeerEvent) {
    switch event.kind {
    // A new peer gets all reports, as if it had asked.
    case .connected: receive(.ask, from: event.peer)
    // Any message makes the loop look at the connections.
    case .disconnected: receive(.reports([]), from: event.peer)
    // The report has its sender's clock, which the loop reads before any work.
    case .report: enqueue { _ in }
    default: if case .acme(let message)? = event.message(Message.self) { receive(message, from: event.peer) }
    }
  }

  private func receive(_ message: ACMEMessage, from peer: NodeName) { enqueue { $0.receive(message, from: peer) } }

  private func enqueue(_ work: @escaping @Sendable (inout ACMELoop) -> Void) {
    guard isActive.load(ordering: .relaxed), waiting.load(ordering: .relaxed) < Self.mostWaiting else { return }
    waiting.add(1, ordering: .relaxed)
    post { [self] in
      waiting.subtract(1, ordering: .relaxed)
      work(&$0)
    }
  }

  func post(after delay: TimeSpan = .zero, _ work: @escaping @Sendable (inout ACMELoop) -> Void) {
    let run: @Sendable () -> Void = { [self] in
      loop.withLock {
        $0?.followClock()
        if $0 != nil { work(&$0!) }
      }
    }
    if delay == .zero { return queue.async(execute: run) }
    queue.asyncAfter(deadline: .now() + .nanoseconds(Int(delay.nanoseconds)), execute: run)
  }

  private func configure(_ plan: ACMEPlan, isStarting: Bool) {
    loop.withLock { loop in
      if loop == nil, !plan.names.isEmpty {
        loop = ACMELoop(plan, isStarting: isStarting, keeper: self, store: store, outlets: outlets)
        isActive.store(true, ordering: .relaxed)
      }
      loop?.configure(plan)
    }
  }
}
