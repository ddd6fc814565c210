// One stateful service at this node: the state machine of room Services with a disk, hooks, a clock and the other agents. It decides
// nothing. Everything happens on a queue of its own; hooks run on another one, one after the other.

internal import API
package import Control
internal import Dispatch
internal import Kernel
package import Primitives
package import Services
internal import Synchronization

/// The rest of the agent, as a service sees it. Nothing here may wait.
package struct ServiceSurroundings: Sendable {
  package var send: @Sendable (_ service: String, ServiceMessage, _ to: NodeName, VoteMark) -> Void
  /// The elector goes by it from now on.
  package var wish: @Sendable (ServiceWish) -> Void
  /// For the log of events.
  package var record: @Sendable (_ kind: String, _ service: String, _ cause: String) -> Void
  /// The ports are behind the fence, so that this node may lead.
  package var isFenced: @Sendable (_ service: String) -> Bool
  /// Something changed that others are to know.
  package var changed: @Sendable () -> Void

  package init(
    send: @escaping @Sendable (_ service: String, ServiceMessage, _ to: NodeName, VoteMark) -> Void,
    wish: @escaping @Sendable (ServiceWish) -> Void,
    record: @escaping @Sendable (_ kind: String, _ service: String, _ cause: String) -> Void,
    isFenced: @escaping @Sendable (_ service: String) -> Bool, changed: @escaping @Sendable () -> Void = {}
  ) {
    self.send = send
    self.wish = wish
    self.record = record
    self.isFenced = isFenced
    self.changed = changed
  }
}

/// Unchecked: everything that changes is touched on `queue` only.
final class ServiceLane: @unchecked Sendable {
  /// A look that took longer has met a disk or a server that hangs.
  private static let soon = TimeSpan.seconds(3)
  private static let startFaultLifetime = TimeSpan.seconds(30)
  /// Between two looks at whether the fence is there.
  private static let fenceInterval = TimeSpan.milliseconds(200)

  let name: String
  private let queue: DispatchQueue
  private let hookQueue: DispatchQueue
  private let around: ServiceSurroundings
  private let send: @Sendable (ServiceMessage, NodeName) -> Void
  private let store: ServiceStore
  private var hooks: any ServiceHooks
  /// Whose hook is at work.
  private var running: (any ServiceHooks)?
  private(set) var node: ServiceNode
  /// The number of the lease that this node has; 0 for none.
  private var lease: UInt64 = 0
  private var wish: ServiceWish
  private var wantsLease = false
  /// Counts timers, so that an old one changes nothing.
  private var timer = 0
  private var leader: ProcessWatch?
  /// The last look at it failed.
  private var hasDoubted = false
  private(set) var hookFault = ""
  /// Why the last start of the service failed. Looks and other hooks in between would hide it.
  private var startFault: (hook: String, reason: String, until: Instant)?
  private(set) var diskFault: String?
  private(set) var sinceUnixNanoseconds: Int64 = 0
  private var leaderSeen: Term?
  private var isStopped = false
  private let shown: Mutex<ServiceView>
  private let handsOver: Atomic<Bool>

  init(
    _ name: String, me: NodeName, setup: ServiceSetup, hooks: any ServiceHooks, isPaused: Bool, isDraining: Bool,
    directory: String, _ around: ServiceSurroundings, send: @escaping @Sendable (ServiceMessage, NodeName) -> Void
  ) throws {
    self.send = send
    self.name = name
    self.hooks = hooks
    self.around = around
    queue = DispatchQueue(label: "service \(name)")
    hookQueue = DispatchQueue(label: "hooks of \(name)")
    store = try ServiceStore(directory: directory, service: name)
    // After the last `try`: the optimiser of Swift 6.3 crashes where a failing initialiser destroys an atomic.
    handsOver = Atomic(false)
    node = ServiceNode(me, setup, voter: store.stored, isPaused: isPaused)
    wish = ServiceWish(service: name)
    shown = Mutex(ServiceView(name: name))
    if isDraining { tell(.draining(true)) }
  }

  func start() { post(.tick) }

  /// Ends nothing of the service itself: the process goes on, without clients.
  func stop() {
    queue.async { [self] in
      isStopped = true
      leader = nil
      ask(ServiceWish(service: name))
    }
  }

  func post(_ event: ServiceEvent) { queue.async { [self] in tell(event) } }

  /// - Parameter hooks: nil if they are as before.
  func take(_ setup: ServiceSetup, hooks: (any ServiceHooks)?) {
    queue.async { [self] in
      if let hooks { self.hooks = hooks }
      var setup = setup
      setup.secret = node.setup.secret
      guard setup != node.setup else { return }
      node.take(setup)
      tell(.tick)
    }
  }

  func leaseIs(_ number: UInt64) {
    queue.async { [self] in
      guard number != lease else { return }
      if lease != 0 {
        lease = 0
        tell(.leaseLost)
      }
      guard number != 0 else { return }
      lease = number
      tell(.leaseGained)
    }
  }

  /// This node's report on its part in the service.
  var view: ServiceView { shown.withLock { $0 } }

  /// Also while a handover is prepared, and clients still come.
  var isHandingOver: Bool { handsOver.load(ordering: .acquiring) }

  // MARK: On the queue

  private func tell(_ event: ServiceEvent) {
    guard !isStopped else { return }
    let effects = node.handle(event, now: Clock.monotonic)
    for effect in effects { carryOut(effect) }
    noteLeader()
    wakeLater()
    publish()
  }

  private func publish() {
    let view = makeView()
    let isNew = shown.withLock { shown in
      defer { shown = view }
      return shown.phase != view.phase || shown.leader != view.leader
    }
    handsOver.store(node.isHandingOver, ordering: .releasing)
    if isNew { around.changed() }
  }

  private func carryOut(_ effect: ServiceEffect) {
    switch effect {
    case .persist: _ = isOnDisk()
    // A node tells others only of votes that are on its disk.
    case .send(let message, let to): if isOnDisk() { send(message, to) }
    case .run(let hook): run(hook)
    case .interruptHook: running?.interrupt()
    case .openGate:
      guard isOnDisk(), lease != 0 else { return }
      var next = wish
      next.openIn = lease
      ask(next)
      noteChange()
      around.record("service_leading", name, "this node leads it from now on (\(termWords))")
    case .shutGate:
      var next = wish
      next.openIn = 0
      ask(next)
      noteChange()
      around.record("service_left", name, leaseWords)
    case .standForLease(let stands):
      wantsLease = stands
      standAsWanted()
    case .handLease(let successor):
      lease = 0
      wantsLease = false
      ask(ServiceWish(service: name, successor: successor))
    }
  }

  private func ask(_ next: ServiceWish) {
    guard next != wish else { return }
    wish = next
    around.wish(next)
  }

  /// Without its fence a deposed leader would go on answering clients, so this node does not lead.
  private func standAsWanted() {
    let stands = wantsLease && around.isFenced(name)
    if stands != wish.stands {
      ask(ServiceWish(service: name, stands: stands, openIn: stands ? wish.openIn : 0))
    }
    guard wantsLease, !stands else { return }
    queue.asyncAfter(deadline: .now() + .nanoseconds(Int(Self.fenceInterval.nanoseconds))) { [self] in
      guard wantsLease, !isStopped else { return }
      standAsWanted()
      publish()
    }
  }

  private func isOnDisk() -> Bool {
    do {
      try store.write(node.voter)
      diskFault = nil
      return true
    } catch {
      diskFault = "this node does not vote on \(name): \(error)"
      return false
    }
  }

  private func run(_ hook: Hook) {
    let term = node.knownTerm
    let isPlanned = node.isHandingOver
    let secret = node.secret
    let hooks = hooks
    running = hooks
    let began = Clock.monotonic
    hookQueue.async { [self] in
      let result = hooks.run(hook, term: term, isPlanned: isPlanned, secret: secret)
      queue.async { [self] in
        running = nil
        if result.reason != hookFault, result.reason != startFault?.reason, !result.reason.isEmpty, hook != .check {
          around.record("service_hook_failed", name, "\(hook.words): \(result.reason)")
        }
        hookFault = result.reason
        noteStart(hook, result)
        let report = hook == .check ? believed(result.report, after: Clock.monotonic - began) : result.report
        if let report { watchLeader(report) }
        tell(.hookEnded(hook, result.outcome, report))
      }
    }
  }

  private func noteStart(_ hook: Hook, _ result: HookResult) {
    if let fault = startFault, fault.hook == hook.words || Clock.monotonic > fault.until { startFault = nil }
    switch hook {
    case .promote, .demote:
      if result.outcome != .done { startFault = (hook.words, result.reason, Clock.monotonic + Self.startFaultLifetime) }
    default: break
    }
  }

  /// One look that fails soon is no end of a leader whose process lives: it may have had no connection left. The next one counts.
  private func believed(_ report: CopyReport?, after time: TimeSpan) -> CopyReport? {
    let isDoubtful = report?.role != .leader && leader != nil && node.copy.report?.role == .leader
    defer { hasDoubted = isDoubtful }
    return isDoubtful && !hasDoubted && time < Self.soon ? node.copy.report : report
  }

  /// A database that dies is noticed at once, not at the next look.
  private func watchLeader(_ report: CopyReport) {
    guard report.role == .leader, let process = report.process else { return leader = nil }
    guard leader?.process != process else { return }
    leader = ProcessWatch(process, on: queue) { [self] in
      leader = nil
      tell(.databaseEnded)
    }
  }

  private func wakeLater() {
    timer += 1
    guard node.wakeAt < .distantFuture else { return }
    let number = timer
    let wait = max(TimeSpan.microseconds(100), node.wakeAt - Clock.monotonic)
    queue.asyncAfter(deadline: .now() + .nanoseconds(Int(wait.nanoseconds))) { [self] in
      if timer == number { tell(.tick) }
    }
  }

  // MARK: Words

  private var termWords: String { node.knownTerm.map { "term \($0)" } ?? "no term yet" }
  private var leaseWords: String {
    if lease == 0 { return "this node has no lease any more" }
    if node.isHandingOver { return "it goes to another node" }
    return node.copy.report?.role == .leader ? "another node has stood for it" : "it has ended here, or does not answer"
  }

  private func noteChange() { sinceUnixNanoseconds = Clock.unixNanoseconds }

  private func noteLeader() {
    guard let chosen = node.chosen?.record.term, chosen != leaderSeen else { return }
    leaderSeen = chosen
    if node.chosen?.record.leader != node.me { noteChange() }
  }

  private func makeView() -> ServiceView {
    let isOpen = wish.openIn != 0 && wish.openIn == lease
    let record = node.chosen?.record ?? node.voter.accepted?.record
    let report = node.copy.report
    let phase: ServiceView.Phase =
      switch node.phase {
      case .following: .following
      case .standing: .standing
      case .leading: isOpen ? .leading : .promoting
      }
    let role: ServiceView.Role =
      switch report?.role {
      case _ where !node.setup.databases.contains(node.me): .witness
      case .leader: .leader
      case .follower: .follower
      case .stopped, nil: .stopped
      case .some(.none): .none
      }
    let shortage = node.shortage == .copies([node.me], missing: 1) ? "waits for its own copy" : node.shortage?.words
    var reasons = [diskFault, shortage, startFault?.reason ?? report?.reason].compactMap { $0 }.filter { !$0.isEmpty }
    if node.holdsForeignData { reasons.append("its data is of another origin, and stays until you remove it") }
    if reasons.isEmpty, !hookFault.isEmpty { reasons = [hookFault] }
    if wantsLease, !around.isFenced(name) { reasons.append("its ports are not behind the kernel gate") }
    return ServiceView(
      name: name, phase: phase, role: role, term: record?.term.description, leader: record?.leader,
      position: report?.history?.end, isFit: report?.isFit == true && !node.holdsForeignData,
      isStreaming: report?.isStreaming ?? false,
      copies: record?.copies ?? [], acknowledgements: report?.commitsAlone == true ? 0 : record?.acknowledgements ?? 0,
      isPaused: node.isPaused,
      reason: reasons.joined(separator: "; "), hook: node.copy.running?.words,
      sinceUnixNanoseconds: sinceUnixNanoseconds)
  }
}

extension Hook {
  /// As its program is called.
  package var words: String {
    switch self {
    case .check: "check"
    case .promote: "promote"
    case .demote: "demote"
    case .follow(let leader): "follow \(leader)"
    case .sync(let rule): "sync \(rule.acknowledgements) \(rule.copies.map(\.text).joined(separator: " "))"
    case .rebuild(let leader): "rebuild \(leader)"
    }
  }
}
