// One stateful service at this node: the state machine of room Services with a disk, hooks, a clock and the other agents. It decides
// nothing. Everything happens on a queue of its own; hooks run on another one, one after the other.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Intents
internal import Kernel
internal import Primitives
internal import Services
internal import Synchronization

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
  private let watermarks: BackgroundStore<Watermark>
  /// Resets of clients, one at a time.
  private let resetQueue: DispatchQueue
  /// Counts openings and closings of the gate.
  private var gateChanges = 0
  /// Clients may have connected since the last reset.
  private var hasClients = true
  private var database: DatabaseDetails?
  private var commands: (done: Int, error: String?) = (0, nil)
  private var hooks: any ServiceHooks
  /// Whose hook is at work.
  private var running: (any ServiceHooks)?
  private(set) var node: ServiceNode
  /// The number of the lease that this node has; 0 for none.
  private var lease: UInt64 = 0
  private var wish: ServiceWish
  private var isWatchingFence: Bool = false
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
  private var changedAt: ClockReading?
  private var handedOverAt: Instant?
  private var plannedStop: PlannedStop = PlannedStop()
  private var leaderSeen: Term?
  private var isStopped = false
  private var pause: PauseIntent?
  /// The last check knew of the pause.
  private var hasCheckedInPause: Bool = false
  private let shown: Mutex<ServiceView>
  private let handsOver: Atomic<Bool>
  private let ends: Atomic<Bool>

  /// - Parameter previous: a stopped lane of this service. Its queues are reused, so its last hook ends before the first one here.
  init(
    _ name: String, me: NodeName, setup: ServiceSetup, hooks: any ServiceHooks, pause: PauseIntent?, isDraining: Bool,
    directory: String, after previous: ServiceLane?, _ around: ServiceSurroundings,
    send: @escaping @Sendable (ServiceMessage, NodeName) -> Void
  ) throws {
    self.send = send
    self.name = name
    self.hooks = hooks
    self.pause = pause
    self.around = around
    queue = previous?.queue ?? DispatchQueue(label: "service \(name)")
    hookQueue = previous?.hookQueue ?? DispatchQueue(label: "hooks of \(name)")
    store = try ServiceStore(directory: directory, service: name)
    watermarks = BackgroundStore(directory: directory, name: name)
    resetQueue = previous?.resetQueue ?? DispatchQueue(label: "clients of \(name)")
    // After the last `try`: the optimiser of Swift 6.3 crashes where a failing initialiser destroys an atomic.
    handsOver = Atomic(false)
    ends = Atomic(false)
    var voter = store.stored
    // The previous lane may not have stored its last vote yet.
    if previous != nil { voter.noteRemoval() }
    node = ServiceNode(me, setup, voter: voter, watermark: watermarks.read(), isPaused: pause != nil)
    wish = ServiceWish(service: name)
    shown = Mutex(ServiceView(name: name))
    if isDraining { tell(.draining(true)) }
  }

  func start() {
    post(.tick)
    // An earlier agent may have left clients behind.
    queue.async { [self] in resetClientsLater() }
  }

  /// Ends nothing of the service itself: the process goes on, without clients.
  /// - Parameter releases: no other service takes its database over.
  func stop(isRemoved: Bool = false, releases: Bool = false) {
    queue.async { [self] in
      ask(ServiceWish(service: name))
      if releases { release() }
      if isRemoved { tell(.removed) }
      isStopped = true
      leader = nil
    }
  }

  private func release() {
    var context: HookContext = HookContext(of: node)
    // The other members may have removed the service first, and the lease with it.
    context.isLeading = node.voter.record?.leader == node.me
    guard node.setup.databases.contains(node.me) else { return }
    hookQueue.async { [hooks, context, around, name] in
      let result: HookResult = hooks.release(context)
      guard !result.reason.isEmpty else { return }
      around.record(result.outcome == .done ? "service_notice" : "service_hook_failed", name, result.reason)
    }
  }

  /// For a stopped lane whose service is configured again. Its lease is over, and other nodes wait only `endsWithin` for this one.
  func interruptLastHook() {
    queue.async { [self] in
      if node.setup.stopsWithLease, node.copy.running != Hook.demote || node.copy.isStopPatient { running?.interrupt() }
    }
  }

  /// On return, the view shows whether a planned stop has begun.
  func shutDown() async {
    post(.shutDown)
    await withCheckedContinuation { done in queue.async { done.resume() } }
  }

  func post(_ event: ServiceEvent) { queue.async { [self] in tell(event) } }

  func setPause(_ pause: PauseIntent?) {
    queue.async { [self] in
      self.pause = pause
      tell(.paused(pause != nil))
    }
  }

  /// - Parameter hooks: nil if they are as before.
  func take(_ setup: ServiceSetup, hooks: (any ServiceHooks)?) {
    queue.async { [self] in
      // The details of the previous configuration would hide a pending restart.
      if let hooks {
        (self.hooks, database) = (hooks, nil)
        publish()
      }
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

  /// See `ServiceNode.hasEnded`.
  var hasEnded: Bool { ends.load(ordering: .acquiring) }

  // MARK: On the queue

  private func tell(_ event: ServiceEvent) {
    guard !isStopped else { return }
    let effects = node.handle(event, now: Clock.monotonic)
    // Before a promotion begins.
    around.setPrimary(name, node.mayBePrimary)
    for effect in effects { carryOut(effect) }
    noteLeader()
    wakeLater()
    publish()
  }

  private func publish() {
    let view = makeView()
    let isNew = shown.withLock { shown in
      defer { shown = view }
      return shown.phase != view.phase || shown.leader != view.leader || shown.isStreaming != view.isStreaming
        || shown.isPaused != view.isPaused || shown.isResuming != view.isResuming
        || shown.isRenounced != view.isRenounced
    }
    handsOver.store(node.isHandingOver, ordering: .releasing)
    let hasEnded: Bool = node.hasEnded
    if ends.exchange(hasEnded, ordering: .releasing) != hasEnded || isNew { around.changed() }
  }

  private func carryOut(_ effect: ServiceEffect) {
    switch effect {
    case .persist: _ = isOnDisk()
    case .remember(let watermark): watermarks.write(watermark)
    // A node tells others only of votes that are on its disk.
    case .send(let message, let to): if isOnDisk() { send(message, to) }
    case .run(let hook): run(hook)
    case .interruptHook: running?.interrupt()
    case .openGate:
      guard isOnDisk(), lease != 0 else { return }
      var next = wish
      next.openIn = lease
      (hasClients, gateChanges) = (true, gateChanges + 1)
      // A reset must not take the VIP's new clients along.
      resetQueue.sync {}
      ask(next)
      noteChange()
      around.record("service_leading", name, "this node is now the leader (\(termWords))")
    case .shutGate:
      var next = wish
      next.openIn = 0
      ask(next)
      noteChange()
      around.record("service_left", name, leaseWords)
      handedOverAt = node.isHandingOver ? Clock.monotonic : nil
      gateChanges += 1
      // Without a lease the database may still be the leader's, and its sessions may go on.
      if node.copy.report?.role == .leader, !node.isHandingOver { resetClientsLater() } else { resetClients() }
    case .standForLease(let stands):
      wantsLease = stands
      standAsWanted()
    case .handLease(let successor):
      lease = 0
      wantsLease = false
      ask(ServiceWish(service: name, successor: successor))
    case .endPause: if let pause { around.endPause(name, pause) }
    }
  }

  private func resetClients() {
    guard hasClients, wish.openIn == 0 else { return }
    hasClients = false
    resetQueue.async { [around, name] in around.resetClients(name, false) }
  }

  private func resetClientsLater() {
    let number = gateChanges
    queue.asyncAfter(deadline: .now() + .nanoseconds(Int(node.setup.gracePeriod.nanoseconds))) { [self] in
      if gateChanges == number, !isStopped { resetClients() }
    }
  }

  private func ask(_ next: ServiceWish) {
    guard next != wish else { return }
    wish = next
    around.wish(next)
  }

  /// Without its fence a deposed leader would go on answering clients, so this node does not lead.
  /// The gate can also fail later. A node that stands gives up at the second miss, because one may only be a reload.
  private func standAsWanted(toleratesMiss: Bool = false) {
    let isFenced: Bool = around.isFenced(name)
    let stands: Bool = wantsLease && (isFenced || toleratesMiss && wish.stands)
    if stands != wish.stands {
      ask(ServiceWish(service: name, stands: stands, openIn: stands ? wish.openIn : 0))
    }
    guard wantsLease, !exchange(&isWatchingFence, with: true) else { return }
    let interval: TimeSpan = stands ? .seconds(1) : Self.fenceInterval
    queue.asyncAfter(deadline: .now() + .nanoseconds(Int(interval.nanoseconds))) { [self] in
      isWatchingFence = false
      guard wantsLease, !isStopped else { return }
      standAsWanted(toleratesMiss: isFenced)
      if !stands || !wish.stands { publish() }
    }
  }

  private func isOnDisk() -> Bool {
    do {
      try store.write(node.voter)
      diskFault = nil
      return true
    } catch {
      diskFault = "this node cannot save its vote, so it does not vote in elections for \(name): \(error)"
      return false
    }
  }

  private func run(_ hook: Hook) {
    let context = HookContext(of: node)
    // The server's own farewell would not pass the gate, and a closed socket can no longer be reset.
    if hook == .demote || hook == .restart { resetClients() }
    let hooks = hooks
    running = hooks
    let began = Clock.monotonic
    hookQueue.async { [self] in
      if hook == .demote || hook == .restart { resetQueue.sync {} }
      let result = hooks.run(hook, context)
      queue.async { [self] in
        running = nil
        if result.reason != hookFault, result.reason != startFault?.reason, !result.reason.isEmpty, hook != .check {
          around.record("service_hook_failed", name, "\(hook.words): \(result.reason)")
        }
        hookFault = result.reason
        noteStart(hook, result)
        plannedStop.note(hook, context, result, isDraining: node.isDraining)
        noteFindings(hook, context, result)
        let report = hook == .check ? believed(result.report, after: Clock.monotonic - began) : result.report
        if let report, !isStopped { watchLeader(report) }
        if hook == .check { hasCheckedInPause = context.isPaused && result.report?.role == .leader }
        tell(.hookEnded(hook, result.outcome, report))
        if context.isPaused != node.isPaused { tell(.checkDue) }
      }
    }
  }

  private func noteStart(_ hook: Hook, _ result: HookResult) {
    if let fault = startFault, fault.hook == hook.words || Clock.monotonic > fault.until { startFault = nil }
    switch hook {
    case .promote, .demote, .follow, .rebuild:
      // The error of a rebuild says more than the `follow` that asks for the next one.
      if result.outcome == .needsRebuild, startFault != nil { break }
      if result.outcome != .done { startFault = (hook.words, result.reason, Clock.monotonic + Self.startFaultLifetime) }
    default: break
    }
    // Neither a replica that streams nor a leader that serves has such an error any more.
    if result.report?.isStreaming == true || wish.openIn != 0 { startFault = nil }
  }

  private func noteFindings(_ hook: Hook, _ context: HookContext, _ result: HookResult) {
    if hook == .check { database = result.findings?.database }
    for notice in result.findings?.notices ?? [] { around.record("service_notice", name, notice) }
    let isReinit = if case .rebuild = hook { context.isReinit } else { false }
    guard hook == .restart || isReinit else { return }
    commands = (commands.done + 1, result.outcome == .done ? nil : result.reason)
    database = nil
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
    if lease == 0 { return "this node has lost the leader lease" }
    if node.isHandingOver { return "the service is moving to another node" }
    return node.copy.report?.role == .leader
      ? "another node has started an election for the service" : "the service has stopped here, or does not respond"
  }

  private func noteChange() { changedAt = .now }

  private func noteLeader() {
    guard let chosen = node.chosen?.record.term, chosen != leaderSeen else { return }
    // The new leader's own connections to the VIP are older than its gate too.
    if let before = leaderSeen, before.node != chosen.node {
      resetQueue.async { [around, name] in around.resetClients(name, true) }
    }
    leaderSeen = chosen
    if node.chosen?.record.leader != node.me { noteChange() }
  }

  private func makeView() -> ServiceView {
    var view = ServiceView(
      name, of: node, isOpen: wish.openIn != 0 && wish.openIn == lease, diskError: diskFault,
      hookError: startFault?.reason,
      checkError: hookFault)
    let unfenced =
      wantsLease && !around.isFenced(name)
      ? "it cannot lead until the kernel gate (the eBPF filter that fences a hung leader) covers the service's ports"
      : nil
    if let unfenced { view.reason += (view.reason.isEmpty ? "" : "; ") + unfenced }
    view.problems = [
      diskFault, unfenced,
      watermarks.error.map {
        "cannot save the leader's replication position, which is used to detect lost writes: \($0)"
      },
    ]
    .compactMap(\.self)
    view.sinceUnixNanoseconds = changedAt?.dated(by: .now).unixNanoseconds ?? 0
    if let handedOverAt, Clock.monotonic - handedOverAt < .seconds(15) { view.hasHandedOver = true }
    view.database = database
    plannedStop.show(in: &view, of: node)
    // `afloat pause` waits for this: the check lets the leader's database start as a primary.
    if view.role == .leader, node.setup.marksEachStart, !hasCheckedInPause, !node.overrides.isResuming {
      view.isPaused = false
    }
    (view.commandsDone, view.commandError) = commands
    return view
  }
}
