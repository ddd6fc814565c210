// The decisions of `afloat rolling`. Each target is drained, acted on, awaited and undrained; the first failure stops the run.
// Phases advance by the state that the cluster shows, not by answers, so a restart between any two steps loses nothing.

internal import Drains
package import Primitives

package struct RollingRun: Sendable {
  package enum State: String, Sendable {
    case running
    /// After a failure or a cancellation, while other targets are still under way.
    case stopping
    case stopped, finished, cancelled

    package var isActive: Bool { self == .running || self == .stopping }
    package var isOver: Bool { self == .finished || self == .cancelled }
  }

  package enum Job: Sendable { case drain, act, undrain }

  package enum Effect: Sendable {
    /// The shell writes the record first, and answers each job with `ended`.
    case begin(Job, RollingTarget)
    /// The target has entered its phase.
    case tell(RollingTarget)
    case tellMoved(flows: Int, RollingTarget)
  }

  /// One target's present phase. It is not stored, so a restart begins the phase's time anew.
  private struct Watch {
    var since: Instant
    var isBusy = false
    /// Its pool needs it, so it is undrained and waits for another turn.
    var isGivenBack = false
    var isOverdue: Bool = false
    /// The run has acted on it, and it was without a sign of life at the last step.
    var isMissing: Bool = false
    /// It is missing, and `max_draining` no longer counts it.
    var hasLostTurn: Bool = false
    var retryAt: Instant?
    var health: HealthWait?
    var obstacle: String?
  }

  private static let retryInterval = TimeSpan.milliseconds(500)
  /// A drain is overdue this long before its phase times out, or halfway if that is later.
  private static let timeToMoveFlows: TimeSpan = .seconds(30)
  /// A skipped server without a sign of life keeps its drain if it is not known to be lost within this time.
  private static let timeToShowLoss: TimeSpan = .seconds(30)
  private static let earlyLoss: String = "it was unreachable and down before its turn"
  private static let lateLoss: String =
    "the command was not run: the server is lost, and another machine may have its address (start its agent, or skip it)"
  private static let forceAdvice: String = " (a run with --on-deadline force resets such connections)"

  package private(set) var record: RollingRecord
  private var watches: [Watch]
  private var effects: [Effect] = []

  /// Begins a run, or goes on with a stored one.
  package init(_ record: RollingRecord, now: Instant) {
    self.record = record
    watches = record.targets.map { _ in Watch(since: now) }
    for (index, target) in record.targets.enumerated() where target.phase == .acting {
      // A command for this very node has probably caused the restart, and would do so for ever.
      if target.name == record.node, !record.reboots {
        self.record.targets[index].action = .succeeded
        self.record.targets[index].isResultUnknown = true
      }
      self.record.targets[index].phase = .draining
    }
  }

  package var state: State {
    if record.targets.contains(where: \.phase.isUnderWay) { return isHalted ? .stopping : .running }
    if record.wish != .proceed { return .cancelled }
    return has(.failed) ? .stopped : has(.waiting) ? .running : .finished
  }

  /// `step` needs a sight of each of these.
  package var underWay: [RollingTarget] { record.targets.filter(\.phase.isUnderWay) }

  /// Each target with the cause of its end, or of its waiting.
  package var notes: [(target: RollingTarget, note: String?)] {
    zip(record.targets, watches).map { ($0, $0.cause ?? $1.obstacle) }
  }

  /// A steady UDP flow never ends, so the members move those of these targets to other servers.
  package var overdue: [NodeName] { zip(record.targets, watches).filter { $1.isOverdue }.map { $0.0.name } }

  /// The ways out of the state `stopped`.
  package var remedy: String {
    "on \(record.node), `afloat rolling --resume` continues the run, and `afloat rolling --cancel` ends it"
  }

  /// Completes the refusal of a drain. Nothing ends the drain of a skipped target, so waiting would not help.
  package func explain(refusal: String, drained: Set<NodeName>) -> String {
    guard let skipped = record.targets.first(where: { $0.phase == .skipped && drained.contains($0.name) }) else {
      return refusal
    }
    return "\(refusal); \(skipped.name) was skipped and is still drained "
      + "(to go on, run `afloat undrain \(skipped.name)` once it can serve, or raise cluster.max_draining)"
  }

  package mutating func takeEffects() -> [Effect] { exchange(&effects, with: []) }

  // MARK: Events

  /// The sights must be younger than every `ended` so far.
  package mutating func step(_ sights: [NodeName: RollingSight], now: Instant) {
    // Draining targets come last, so no action begins in the step that sees a failure.
    let indices = record.targets.indices.filter { record.targets[$0].phase.isUnderWay && !watches[$0].isBusy }
    let draining = indices.filter { record.targets[$0].phase == .draining }
    for index in indices.filter({ !draining.contains($0) }) + draining {
      if let sight = sights[record.targets[index].name] { advance(index, sight, now) }
    }
    guard !isHalted, !has(.admitting), let next = record.targets.firstIndex(where: { $0.phase == .waiting }) else {
      return
    }
    // This node goes alone, since it cannot look after others while it is away.
    let room = record.targets[next].name == record.node ? 1 : record.parallel
    if underWay.count < room { enter(.admitting, next, now) }
  }

  package mutating func ended(_ job: Job, of name: NodeName, fault: String?, now: Instant) {
    guard let index = record.targets.firstIndex(where: { $0.name == name }), watches[index].isBusy else {
      preconditionFailure("\(name) has no job that could end")
    }
    watches[index].isBusy = false
    watches[index].obstacle = fault
    watches[index].retryAt = now + Self.retryInterval
    guard job == .act else { return }
    if let fault { return enter(.failed, index, now, cause: fault) }
    if !record.reboots { record.targets[index].action = .succeeded }
    enter(.returning, index, now)
  }

  /// This node's own command has outlived the agent that started it, and nothing has been done since.
  package var awaitsOwnResult: Bool { ownUnknown != nil }

  private var ownUnknown: Int? { record.targets.firstIndex { $0.isResultUnknown == true && $0.phase == .draining } }

  package mutating func takeOwnResult(fault: String?, now: Instant) {
    guard let index = ownUnknown else { return }
    record.targets[index].isResultUnknown = nil
    guard let fault else { return }
    record.targets[index].action = .begun
    enter(.failed, index, now, cause: fault)
  }

  /// Goes on with a stopped run. Skipped targets keep their drain, unless they are lost.
  package mutating func resume(skipping: Bool, now: Instant) {
    precondition(state == .stopped, "only a stopped run is resumed")
    for (index, target) in record.targets.enumerated() where target.phase == .failed {
      record.targets[index].skipCause = skipping ? target.cause : nil
      enter(.admitting, index, now)
    }
  }

  /// A second call gives up the targets that the first one would see through.
  package mutating func cancel() { record.wish = record.wish == .proceed ? .cancel : .abandon }

  // MARK: Phases

  private var isHalted: Bool { record.wish != .proceed || has(.failed) }

  private func has(_ phase: RollingTarget.Phase) -> Bool { record.targets.contains { $0.phase == phase } }

  /// The action may have broken such a target, so no other one may take its turn.
  private var hasLostTurn: Bool { zip(record.targets, watches).contains { $0.phase == .returning && $1.hasLostTurn } }

  private mutating func advance(_ index: Int, _ sight: RollingSight, _ now: Instant) {
    // The action may have broken it, so `forget_after` must not lead the run on to the next server.
    if sight.hasLeft, watches[index].isMissing {
      return enter(.failed, index, now, cause: "it did not come back, and has been forgotten")
    }
    if sight.hasLeft { return enter(.skipped, index, now, cause: "it has left the cluster") }
    watches[index].isMissing =
      record.targets[index].phase == .returning && sight.drain == .ours && sight.life?.isAbsent == true
    watches[index].hasLostTurn = watches[index].isMissing && sight.life?.isGone == true
    if let before = record.targets[index].boot, let boot = sight.boot, boot != before,
      record.targets[index].action == .begun
    {
      record.targets[index].action = .succeeded
      watches[index].health = HealthWait(since: now)
    }
    let target = record.targets[index]
    if let cause = target.skipCause { return pass(index, cause, sight, now) }
    if sight.isNeeded { watches[index].isGivenBack = true }
    if isHalted || watches[index].isGivenBack, target.action == .notBegun { return release(index, sight, now) }
    if record.wish == .abandon {
      return enter(.failed, index, now, cause: "the run was cancelled before the node was back")
    }
    switch target.phase {
    case .admitting: admit(index, sight, now)
    case .draining: actIfDrained(index, sight, now)
    case .returning: awaitHealth(index, sight, now)
    case .undraining: awaitClients(index, sight, now)
    case .waiting, .acting, .done, .skipped, .failed: break
    }
  }

  /// A run that stops gives untouched targets their work back.
  private mutating func release(_ index: Int, _ sight: RollingSight, _ now: Instant) {
    if sight.drain == .ours { insist(on: .undrain, index, now) } else { enter(.waiting, index, now) }
  }

  /// The drain of a lost server would fill `max_draining` for ever.
  private mutating func pass(_ index: Int, _ cause: String, _ sight: RollingSight, _ now: Instant) {
    if sight.drain == .ours, record.wish != .abandon {
      if sight.life?.isAbsent == true || record.targets[index].wasLostEarly == true {
        return insist(on: .undrain, index, now)
      }
      if !sight.hasRun(since: watches[index].since), now - watches[index].since < Self.timeToShowLoss { return }
    }
    enter(.skipped, index, now, cause: cause)
  }

  private mutating func admit(_ index: Int, _ sight: RollingSight, _ now: Instant) {
    switch sight.drain {
    case .ours: enter(.draining, index, now)
    case .foreign(let author): skip(index, drainedBy: author, now)
    case .absent where sight.isLost && record.targets[index].action == .notBegun:
      enter(.skipped, index, now, cause: Self.earlyLoss)
    case .absent:
      if record.targets[index].vips == nil, !sight.pathFaults.isEmpty {
        record.targets[index].pathFaults = sight.pathFaults
      }
      record.targets[index].vips = Set((record.targets[index].vips ?? []) + sight.vips).sorted()
      // Our other targets may fill `max_draining`, and they have time limits of their own.
      if underWay.contains(where: { $0.phase != .admitting }) { watches[index].since = now }
      let isDeciding = zip(record.targets, watches).contains { $0.phase == .admitting && $1.isBusy }
      if !isDeciding, !hasLostTurn { insist(on: .drain, index, now) }
    }
  }

  private mutating func actIfDrained(_ index: Int, _ sight: RollingSight, _ now: Instant) {
    if record.targets[index].action == .succeeded { return enter(.returning, index, now) }
    switch sight.drain {
    case .absent: enter(.failed, index, now, cause: "the node was undrained outside this run")
    case .foreign(let author): skip(index, drainedBy: author, now)
    case .ours where record.targets[index].action == .notBegun && !sight.hasRun(since: watches[index].since):
      guard sight.isLost else { return wait(index, "its drain did not finish", "its agent is unreachable", now) }
      (record.targets[index].skipCause, record.targets[index].wasLostEarly) = (Self.earlyLoss, true)
      enter(.admitting, index, now)
    // A reboot goes to the server's own agent, but a command goes to an address.
    case .ours where !record.reboots && !sight.ownsAddress(since: watches[index].since, now: now):
      guard sight.isLost else { return wait(index, "the command was not run", "its agent is unreachable", now) }
      enter(.failed, index, now, cause: Self.lateLoss)
    case .ours:
      let longest: TimeSpan = record.timeout - min(record.timeout / 2, Self.timeToMoveFlows)
      watches[index].isOverdue =
        sight.isPastDeadline || record.longestDrain == nil && now - watches[index].since >= longest
      if let blocker = sight.blocker {
        let advice: String = sight.hasClients && record.forces != true ? Self.forceAdvice : ""
        return wait(index, "its drain did not finish", blocker, now, limit: record.longestDrain, advice: advice)
      }
      if let error: String = sight.drainError { return enter(.failed, index, now, cause: error) }
      if hasLostTurn { return wait(index, "it was not started", "another server has not come back", now) }
      if record.reboots {
        // The boot id of a silent machine may be that of its former life.
        guard sight.health.heardAt != nil, let boot = sight.boot else {
          return wait(index, "it could not be rebooted", "its agent is unreachable", now)
        }
        record.targets[index].boot = boot
      }
      if sight.movedFlows > 0 { effects.append(.tellMoved(flows: sight.movedFlows, record.targets[index])) }
      record.targets[index].action = .begun
      enter(.acting, index, now)
      begin(.act, index)
    }
  }

  private mutating func awaitHealth(_ index: Int, _ sight: RollingSight, _ now: Instant) {
    if sight.drain == .absent {
      return enter(.failed, index, now, cause: "the node was undrained outside this run before it was healthy again")
    }
    guard record.targets[index].action == .succeeded else {
      let cause: String = sight.health.heardAt == nil ? "its agent is unreachable" : "it has not rebooted"
      return wait(index, "it did not come back", cause, now)
    }
    var health: HealthWait = watches[index].health ?? HealthWait(since: watches[index].since)
    let state: HealthWait.State = health.observe(sight.health, longestDetection: record.longestSettling, now: now)
    watches[index].health = health
    switch state {
    case .unhealthy(let lack): wait(index, "it did not come back", lack, now)
    case .settling(let note): watches[index].obstacle = note
    case .healthy: enter(.undraining, index, now)
    }
  }

  private mutating func awaitClients(_ index: Int, _ sight: RollingSight, _ now: Instant) {
    switch sight.drain {
    case .ours:
      // A restart of this member may lie between the last sign of health and this step.
      if let lack = sight.health.lack(after: Instant(nanoseconds: .min)) {
        return wait(index, "it did not come back", lack, now)
      }
      insist(on: .undrain, index, now)
    case .foreign(let author): enter(.done, index, now, cause: "it stays drained by \(author)")
    case .absent:
      if let cause = sight.idleCause { return wait(index, "it did not return to service", cause, now) }
      let isUnknown = record.targets[index].isResultUnknown == true
      enter(.done, index, now, cause: isUnknown ? "its agent exited during the command, so the result is unknown" : nil)
    }
  }

  // MARK: Transitions

  private mutating func skip(_ index: Int, drainedBy author: String, _ now: Instant) {
    enter(.skipped, index, now, cause: "it is already drained by \(author)")
  }

  /// Repeats a refused job until the phase's time is over.
  private mutating func insist(on job: Job, _ index: Int, _ now: Instant) {
    if let retryAt = watches[index].retryAt {
      let failure = job == .drain ? "its drain was not accepted" : "it could not be undrained"
      wait(index, failure, watches[index].obstacle ?? "the request had no effect", now)
      guard now >= retryAt, record.targets[index].phase != .failed else { return }
    }
    begin(job, index)
  }

  private mutating func wait(
    _ index: Int, _ failure: String, _ obstacle: String, _ now: Instant, limit: TimeSpan? = nil, advice: String = ""
  ) {
    watches[index].obstacle = obstacle
    // A long drain must not use up the time for the other waits of its phase.
    let drain: TimeSpan? = record.targets[index].phase == .draining ? record.longestDrain : nil
    let limit: TimeSpan = limit ?? record.timeout + (drain ?? .zero)
    guard now - watches[index].since >= limit else { return }
    enter(.failed, index, now, cause: "\(failure) within \(limit.milliseconds / 1_000) s: \(obstacle)\(advice)")
  }

  private mutating func begin(_ job: Job, _ index: Int) {
    watches[index].isBusy = true
    effects.append(.begin(job, record.targets[index]))
  }

  private mutating func enter(_ phase: RollingTarget.Phase, _ index: Int, _ now: Instant, cause: String? = nil) {
    record.targets[index].phase = phase
    record.targets[index].cause = cause
    watches[index] = Watch(since: now)
    effects.append(.tell(record.targets[index]))
  }
}
