// The hooks for the database of this node, one after another, and their results. `HookChoice` names the next one.

internal import Primitives

/// This node's knowledge of its own copy.
package struct LocalCopy: Hashable, Sendable {
  package internal(set) var report: CopyReport?
  package internal(set) var running: Hook?
  /// A hook that began before a new term was sealed does not count for it.
  var isRunningStale = false
  /// The last hook is a `demote` without `demote_timeout`. The end of the lease interrupts it.
  package internal(set) var isStopPatient = false
  /// Of a service that ends with its lease: something of it may be at work here, also from before this agent.
  var mayRun = true
  /// The database was last seen as a primary, or told to become one. One that does not respond may only hang. Nil at first.
  var wasPrimary: Bool?
  /// The node that it was told to follow. Nil after a start: a database may follow anybody then.
  var source: NodeName?
  /// Since when it has received nothing from there: it may have left the leader's history.
  private var deafSince: Instant?
  /// It left the history of this node, and has to be copied again if that node leads.
  var divergedFrom: NodeName?
  /// The history that the running leader of the chosen record has told last.
  private(set) var leaderHistory: History?
  /// An operator has accepted the loss of its writes. A node that was absent then may get others later, and so asks again.
  var mayDiscard = false
  /// A candidate waits for the position.
  private(set) var owed: Term?
  /// The last that its leader told of the other copies.
  var flushed: [NodeName: UInt64] = [:]
  /// The last report of a leader said so.
  var needsTransfer = false
  /// An operator's command that waits or runs.
  package internal(set) var command: MemberCommand?
  /// A command that has not begun by then is dropped.
  var commandEnds = Instant.distantFuture
  var checkAt = Instant(nanoseconds: .min)
  var retryAt = Instant(nanoseconds: .min)
  /// In a row, of hooks that change something.
  private var failures: Int64 = 0
  private var wasPaused: Bool = false

  /// Each failure in a row doubles the wait, up to the interval between looks.
  mutating func note(_ outcome: HookOutcome, of hook: Hook, _ setup: ServiceSetup, _ now: Instant) {
    // A candidate asks for many checks. Those of a stopped database fail, and must not put its start off again and again.
    guard hook != .check else { return }
    switch outcome {
    case .done, .needsRebuild: failures = 0
    case .retry:
      retryAt = now + BackOff(from: setup.retry, to: max(setup.retry, setup.every)).delay(afterFailures: Int(failures))
      failures += 1
    case .refused: retryAt = now + setup.patience
    }
  }

  /// An operator may point a paused replica anywhere.
  mutating func note(isPaused: Bool, _ now: Instant) {
    if isPaused != wasPaused { (wasPaused, source, command, checkAt) = (isPaused, nil, nil, now) }
  }

  /// The result of `follow`. One that failed may have had its effect, or half of it.
  mutating func followed(_ node: NodeName, _ outcome: HookOutcome) {
    source = outcome == .done || outcome == .needsRebuild ? node : nil
    divergedFrom = outcome == .needsRebuild ? node : nil
    if outcome == .needsRebuild { report = nil }
  }

  /// The result of `rebuild`. One that failed may have left a good copy: `follow` decides anew.
  mutating func rebuilt(from leader: NodeName, _ outcome: HookOutcome, _ setup: ServiceSetup, _ now: Instant) {
    (report, source, divergedFrom) = (nil, outcome == .done ? leader : nil, nil)
    if command == .reinit { command = nil }
    if outcome != .done { retryAt = now + setup.patience }
  }

  mutating func take(_ report: CopyReport, under chosen: ServiceRecord?, _ setup: ServiceSetup, _ now: Instant) {
    (self.report, mayRun, checkAt) = (report, report.mayRun, now + setup.every)
    if report.role != .stopped { wasPrimary = report.role == .leader }
    if report.isStreaming, let chosen, report.history?.predates(chosen.term) == false { mayDiscard = false }
    if report.role == .leader {
      (flushed, needsTransfer) = (report.flushed, report.needsTransfer)
      if command == .reinit { command = nil }
    }
    // A stopped replica follows nobody, and the check of a paused one may have changed its source.
    if report.role == .stopped || report.role == .none || wasPaused { source = nil }
  }

  var historyAsLeader: History? { report?.role == .leader ? report?.history : nil }

  /// Messages can overtake each other.
  mutating func note(leaderHistory history: History) {
    if history.end >= leaderHistory?.end ?? 0 { leaderHistory = history }
  }

  /// A new term of a leader has begun.
  mutating func forgetComparison() {
    report?.isAhead = false
    leaderHistory = nil
  }

  mutating func owe(_ term: Term) {
    owed = term
    isRunningStale = running != nil
  }

  mutating func paid() { owed = nil }

  /// A follower that receives nothing for long is told to follow again, which compares the histories.
  mutating func listen(_ report: CopyReport, _ setup: ServiceSetup, _ now: Instant) {
    guard report.role == .follower, !report.isStreaming, source != nil else { return deafSince = nil }
    guard let since = deafSince else { return deafSince = now }
    if now >= since + setup.every { (source, deafSince) = (nil, nil) }
  }
}

extension ServiceNode {
  /// Data of another origin that somebody uses has nothing to do with this service.
  package var holdsForeignData: Bool {
    guard let chosen, let report = copy.report, report.holdsUserData else { return false }
    guard let history = report.history else { return report.role == .leader }
    return history.identity != chosen.record.history.identity
  }

  mutating func ended(_ hook: Hook, _ outcome: HookOutcome, _ report: CopyReport?, _ now: Instant) {
    copy.running = nil
    copy.note(outcome, of: hook, setup, now)
    if outcome == .retry || (outcome == .refused && hook == .demote), now >= standsUntil,
      case .leading(let leadership) = phase
    {
      // Another copy may be able to lead, and the successor of a handover can in any case.
      let isLeaving = leadership.handover?.hasBegun ?? false
      if !leadership.isPromoted || isLeaving { handOn(to: leadership.handover?.successor, now) }
    }
    switch hook {
    case .check: checked(report, now)
    case .promote(let term): promoted(term, outcome, now)
    case .demote: demoted(outcome, transfer: report?.transfer, now)
    case .restart:
      (copy.report, copy.source, copy.command) = (nil, nil, nil)
      stand(now)
    case .follow(let node): copy.followed(node, outcome)
    case .sync(let rule):
      guard case .leading(var leadership) = phase else { break }
      leadership.appliedRule = outcome == .done ? rule : nil
      phase = .leading(leadership)
      copy.checkAt = now
    case .rebuild(let leader): copy.rebuilt(from: leader, outcome, setup, now)
    }
    if hook != .check, let report { checked(report, now) }
  }

  private mutating func checked(_ report: CopyReport?, _ now: Instant) {
    let report = report ?? CopyReport(role: .stopped, isFit: false, reason: "its database does not answer")
    copy.take(report, under: chosen?.record, setup, now)
    latchRollback()
    if let term = copy.owed, !copy.isRunningStale { pay(term, copy.report ?? report) }
    copy.listen(report, setup, now)
    guard case .leading(var leadership) = phase else { return }
    if leadership.isPromoted, report.role != .leader { return lostDatabase(now) }
    // Somebody restarted the database between two checks, perhaps with older data.
    if leadership.isPromoted, !setup.stopsWithLease, leadership.hasOtherProcess(report.start) { return stand(now) }
    // A promotion that an earlier agent began has ended after ours, and marked the data with its older term.
    if leadership.isPromoted, !isPaused, let mark = report.history?.stretches.last?.term, mark < leadership.record.term
    {
      return stand(now)
    }
    if leadership.isPromoted, report.leads(leadership.record.term) { promoted = (report.start, leadership.record.term) }
    leadership.update(report, setup, drained: drainedMembers, now: now, faults)
    if leadership.isHandoverDue(report) { begin(&leadership, now) }
    if (!leadership.isOpen && now < standsUntil) || leadership.next != nil || leadership.handover != nil {
      copy.checkAt = now + setup.retry
    }
    let proposal = leadership.isChosen ? leadership.proposal : nil
    phase = .leading(leadership)
    if proposal != nil { propose(now) } else if leadership.mustRaise(watermark) { spreadWatermark(leadership, now) }
  }

  /// Tells the candidate what the copy holds, after its database left the earlier leader.
  private mutating func pay(_ term: Term, _ report: CopyReport) {
    copy.paid()
    var report = report
    // A position counts only if the earlier leader cannot use this copy any more.
    let isFenced = report.role != .follower || report.isDetached || term.node == me || copy.source == term.node
    if !mayLead, voter.record?.leader != me {
      (report.isFit, report.reason) = (false, "it is configured with `promote: no`")
    }
    if !Removal.mayLead(self, after: voter.record) {
      (report.isFit, report.reason) = (false, "it has removed the service")
    }
    if !isFenced, !faults.contains(.readsBeforeFence) { report.history = nil }
    if term.node != me {
      effects.append(.send(.copy(term, report), to: term.node))
    } else if case .standing(var candidacy) = phase, candidacy.term == term {
      candidacy.add(report, of: me)
      phase = .standing(candidacy)
    }
  }

  private mutating func promoted(_ term: Term, _ outcome: HookOutcome, _ now: Instant) {
    copy.report = nil
    copy.source = nil
    guard case .leading(var leadership) = phase, leadership.record.term == term else { return }
    if outcome == .refused { return handOn(to: nil, now) }
    leadership.isPromoted = outcome == .done
    if outcome == .done { transfer = nil }
    phase = .leading(leadership)
  }

  private mutating func demoted(_ outcome: HookOutcome, transfer: String?, _ now: Instant) {
    copy.report = nil
    copy.source = nil
    if outcome == .done { (copy.mayRun, copy.wasPrimary) = (false, false) }
    if outcome == .done, !setup.stopsWithLease, case .leading(let leadership) = phase, !leadership.isPromoted {
      tell(.restarted(leadership.registered.stamp.term))
    }
    guard outcome == .done, case .leading(let leadership) = phase, let handover = leadership.handover, handover.hasBegun
    else { return }
    if let transfer { tell(.transfer(after: leadership.record.term, transfer)) }
    // One that has failed here may do so anywhere: then this node tries again soon.
    handOn(to: handover.successor, rest: handover.successor == nil ? setup.every : nil, now)
  }
}
