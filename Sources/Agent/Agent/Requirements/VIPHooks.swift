// Tracks the VIPs that this node holds by the elector's events, and has their `on_change` programs run.

internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives

struct VIPHooks {
  /// The elector notices a pulled cable before the requirements do. This delay lets `fault` take the place of `standby`.
  private static let faultDelay: TimeSpan = .milliseconds(200)

  /// As they were configured last. A VIP that a reload has removed is known from here.
  private(set) var held: [String: VIPConfiguration] = [:]
  /// Made when the first hook is to be run.
  private var runner: HookRunner?
  private let environment: ProgramEnvironment
  private let events: EventLog
  private let logger: Logger
  private let store: HookStore
  private let board: StateBoard
  /// The VIPs whose hook has `events: states`.
  private var stateful: [String: VIPConfiguration] = [:]
  private var states: HookStates = HookStates()
  /// See `RequirementBook.strictFailures`.
  private var strictFailures: [String: String?] = [:]
  private var isStopping: Bool = false

  init(environment: ProgramEnvironment, events: EventLog, logger: Logger, store: HookStore, board: StateBoard) {
    (self.store, self.board) = (store, board)
    self.environment = environment
    self.events = events
    self.logger = logger
  }

  /// `vip` is the event's subject in the present plan.
  mutating func note(_ event: ElectorEvent, _ vip: VIPConfiguration?) {
    switch event.kind {
    case .vipGained:
      held[event.subject] = vip
      run(vip, .gained, event.cause, after: event.revertsWithin)
    case .vipLost:
      let known = held.removeValue(forKey: event.subject)
      run(vip ?? known, .lost, event.cause, after: event.revertsWithin)
    case .vipAddressFailed: run(vip, .failed, event.cause)
    case .memberAlive, .memberSuspect, .memberDead, .pathLost, .pathBack, .handoverDone, .connectionsEnded, .warning:
      break
    }
  }

  /// Call at the start, and when the plan has changed. A reload also ends the reports of earlier failures.
  mutating func configure(_ plan: SupervisorPlan) {
    let isVoter: Bool = plan.elector?.members.first { $0.name == plan.node }?.role == .voter
    let vips: [VIPConfiguration] = isVoter ? plan.elector?.vips ?? [] : []
    let wanted: [VIPConfiguration] = vips.filter { $0.onChange != nil && $0.hook.hasStates }
    stateful = Dictionary(wanted.map { ($0.name, $0) }) { first, _ in first }
    states.configure(Array(stateful.keys), held: Set(held.keys))
    board.update { $0.hookFailures = [:] }
  }

  mutating func note(strictFailures: [String: String?]) {
    self.strictFailures = strictFailures
    for vip in stateful.values { tellState(of: vip, (strictFailures[vip.name] ?? nil) ?? "this node is a standby") }
  }

  mutating func noteStop() {
    isStopping = true
    for vip in stateful.values { tellState(of: vip, "the agent is stopping") }
  }

  /// Call with the present VIPs before the plan changes, and before `loseAll`.
  mutating func remember(_ vips: [VIPConfiguration]) {
    for vip in vips where held[vip.name] != nil { held[vip.name] = vip }
  }

  /// The elector could not say itself what it lost.
  mutating func loseAll(cause: String) {
    for (_, vip) in exchange(&held, with: [:]).sorted(by: { $0.key < $1.key }) { run(vip, .lost, cause) }
  }

  /// Call at the start.
  mutating func loseStored(_ plan: SupervisorPlan) {
    // During an adoption, keepalived may hold the ungated VIPs on this node.
    let vips: [VIPConfiguration] = (plan.elector?.vips ?? []).filter { !plan.ungatedVIPs.contains($0.name) }
    for name in store.vips {
      let vip: VIPConfiguration? = vips.first { $0.name == name && $0.onChange != nil }
      if vip == nil { store.note(name, isGained: false) }
      // A hook with states learns the node's state anyway.
      if vip?.hook.hasStates == true { continue }
      run(vip, .lost, "the previous agent ended while this node held the VIP")
    }
  }

  func stop() {
    runner?.stop()
    store.flush()
  }

  private mutating func run(
    _ vip: VIPConfiguration?, _ kind: HookEvent.Kind, _ cause: String, after delay: TimeSpan? = nil
  ) {
    guard let vip else { return }
    if !vip.hook.hasStates { return post(vip, kind, cause, after: delay) }
    if stateful[vip.name] != nil {
      return tellState(of: vip, cause, after: delay ?? (kind == .lost ? Self.faultDelay : nil))
    }
    // A reload has removed the VIP from this node.
    if kind == .lost { post(vip, .standby, cause) }
  }

  private mutating func tellState(of vip: VIPConfiguration, _ cause: String, after delay: TimeSpan? = nil) {
    let facts: HookStates.Facts = HookStates.Facts(
      isHeld: held[vip.name] != nil,
      isFaulty: strictFailures[vip.name].map { $0 != nil },
      isStopping: isStopping)
    for kind in states.events(of: vip.name, facts) { post(vip, kind, cause, after: delay) }
  }

  private mutating func post(
    _ vip: VIPConfiguration, _ kind: HookEvent.Kind, _ cause: String, after delay: TimeSpan? = nil
  ) {
    guard let path: String = vip.onChange else { return }
    do {
      if runner == nil {
        runner = try HookRunner(environment: environment, events: events, logger: logger, note: store.note) {
          [board] vip, failure in board.update { $0.hookFailures[vip] = failure }
        }
      }
      var event: HookEvent = HookEvent(
        vip: vip.name, kind: kind, cause: cause, path: path,
        addresses: vip.addresses.map(\.description).joined(separator: " "), interface: vip.interface)
      event.notBefore = delay.map { Clock.monotonic + $0 }
      event.options = vip.hook
      runner?.post(event)
    } catch { logger.error("cannot run the hook of VIP \(vip.name): \(error)") }
  }
}
