// The node that leads: its record, the way from the promotion to the open gate, and changes of the copies that count.

internal import Primitives

package struct Leadership: Hashable, Sendable {
  /// Chosen, or on its way to be.
  package private(set) var registered: StampedRecord
  private(set) var votes: Set<NodeName> = []
  package private(set) var isChosen = false
  /// The next one: copies are added or left out.
  package private(set) var next: ServiceRecord?
  /// The voters are asked for `next`, which cannot be taken back any more.
  private(set) var isNextWritten = false
  /// Writes up to here need the copies of `next`, before it may be written.
  private var nextMark: UInt64?

  var isPromoted: Bool
  /// `CopyReport.start` at the last check.
  private var start: String?
  /// The rule that the database follows; nil if that is not known.
  var appliedRule: CommitRule?
  /// The position that the copies need to reach before the gate may open; nil until the database has told.
  private(set) var openingMark: UInt64?
  package internal(set) var isOpen = false
  var handover: Handover?
  /// An operator has accepted that commits rest on this disk alone.
  var mayContinueAlone: Bool = false
  /// See `CopyReport.hasReplayDelay`.
  private var delayed: Set<NodeName> = []
  /// The leader's position at the last look: a copy that has reached it by now keeps up.
  private var lastEnd = UInt64.max
  /// During a change, checks come faster than another site can respond. So `lastEnd` stands still until then.
  private var changeEnds = Instant(nanoseconds: .min)
  private static let changeGracePeriod = TimeSpan.seconds(2)
  /// Since when each copy that counts has been away.
  private var awaySince: [NodeName: Instant] = [:]
  /// Every later leader must have everything up to here. Enough replicas have it, unless it is `CopyReport.required`.
  private(set) var acknowledged: UInt64?
  /// The end of an entry from an earlier check. Every replica that keeps up has it by the next one.
  private var unacknowledged: UInt64?
  /// See `CopyReport.required`.
  private var required: UInt64?

  /// - Parameter openAt: 0 where the same process served under this record before.
  init(_ registered: StampedRecord, isPromoted: Bool, openAt: UInt64? = nil) {
    self.registered = registered
    self.isPromoted = isPromoted
    openingMark = openAt
  }

  var record: ServiceRecord { registered.record }

  /// Whether the database has restarted since the first call.
  mutating func hasOtherProcess(_ start: String) -> Bool {
    defer { self.start = start }
    return self.start.map { $0 != start } ?? false
  }

  /// The record that the voters are to write now, if any.
  var proposal: StampedRecord? {
    if !isChosen { return registered }
    guard let next, isNextWritten else { return nil }
    return StampedRecord(Stamp(registered.stamp.term, step: registered.stamp.step + 1), next)
  }

  /// Commits satisfy both rules until a change is chosen. A resumed leader keeps its rule until then.
  func wantedRule(_ faults: ServiceFaults) -> CommitRule? {
    guard let next else { return record.commitRule }
    return faults.contains(.relaxesEarly) ? next.commitRule : record.commitRule.and(next.commitRule)
  }

  /// True if that makes it a quorum.
  mutating func add(vote stamp: Stamp, of node: NodeName, _ voters: VoterLists) -> Bool {
    guard let proposal, proposal.stamp == stamp else { return false }
    votes.insert(node)
    guard voters.isQuorum(votes) else { return false }
    registered = proposal
    if isChosen { (next, isNextWritten, nextMark) = (nil, false, nil) }
    isChosen = true
    votes = []
    return true
  }

  /// True if that begins a change of the record. The commit rule stays, so the voters can be asked at once.
  mutating func replaceSecret(by secret: String) -> Bool {
    guard isChosen, isPromoted, next == nil, handover == nil,
      RolePassword.isSuccessor(secret, of: record.secret)
    else { return false }
    (next, isNextWritten) = (record, true)
    next?.secret = secret
    return true
  }

  mutating func forgetVotes(besides me: NodeName) { votes.formIntersection([me]) }

  /// - Parameter promised: the newest term that this node has sealed.
  func nextHook(_ report: CopyReport, isCheckDue: Bool, _ setup: ServiceSetup, promised: Term?, _ faults: ServiceFaults)
    -> Hook?
  {
    if !isPromoted {
      if report.role == .stopped { return .demote }
      // A service that ends with its lease starts only where everybody knows that it may run.
      let isKnown: Bool = isChosen && promised == registered.stamp.term
      return isKnown || !setup.stopsWithLease || faults.contains(.startsUnregistered) ? .promote(record.term) : nil
    }
    // A process that goes on keeps its rule until the record is chosen: an earlier change may be on its way.
    if let rule = wantedRule(faults), rule != appliedRule, isChosen || faults.contains(.opensUnregistered) {
      return .sync(rule)
    }
    return isCheckDue ? .check : nil
  }

  /// Whether clients may come.
  func mayOpen(_ report: CopyReport?, _ faults: ServiceFaults) -> Bool {
    guard isPromoted, handover?.hasBegun != true, isChosen || faults.contains(.opensUnregistered) else { return false }
    if openingMark == 0 { return true }
    guard appliedRule != nil, let report, report.leads(record.term) else { return false }
    if faults.contains(.opensEarly) { return true }
    return openingMark.map { record.commitRule.holds(upTo: $0, flushed: report.flushed) } ?? false
  }

  /// The database has told how it and its copies are.
  mutating func update(
    _ report: CopyReport, _ setup: ServiceSetup, drained: Set<NodeName>, now: Instant, _ faults: ServiceFaults
  ) {
    guard let end = report.history?.end, report.leads(record.term), isPromoted else { return }
    if openingMark == nil { openingMark = end }
    defer { if !setup.spansSites || next == nil || now >= changeEnds { lastEnd = end } }
    noteAcknowledged(report)
    if record.acknowledgements == 0 || record.copies.contains(where: report.flushed.keys.contains) {
      mayContinueAlone = false
    }
    guard isChosen, !isNextWritten else { return }
    if let next {
      let rule = next.commitRule
      guard appliedRule == wantedRule(faults) else { return }
      let mark = nextMark ?? end
      nextMark = mark
      isNextWritten = rule.holds(upTo: mark, flushed: report.flushed) || faults.contains(.countsUnfinishedCopies)
      if !isNextWritten, wanted(report, setup, drained: drained, now: now, faults) != next {
        (self.next, nextMark) = (nil, nil)
      }
    } else if appliedRule == record.commitRule {
      let wanted = wanted(report, setup, drained: drained, now: now, faults)
      if wanted != record { (next, changeEnds) = (wanted, now + Self.changeGracePeriod) }
    }
  }

  /// A replica may have flushed half an entry, so only the leader's own entry ends serve as positions.
  private mutating func noteAcknowledged(_ report: CopyReport) {
    guard isOpen, isChosen else { return }
    required = report.required ?? required
    if let required { acknowledged = max(acknowledged ?? 0, required) }
    let rules = [record.commitRule, next?.commitRule].compactMap(\.self)
    if let position = unacknowledged {
      guard rules.allSatisfy({ $0.holds(upTo: position, flushed: report.flushed) }) else { return }
      acknowledged = max(acknowledged ?? 0, position)
    }
    unacknowledged = report.committed
  }

  /// Until the voters have the required position, they could elect a replica that lacks acknowledged writes.
  func mustRaise(_ watermark: Watermark?) -> Bool {
    guard let required else { return false }
    return watermark.map { $0.term != record.term || $0.position < required } ?? true
  }

  /// The copies that should count: those that keep up, and for a while those that did.
  private mutating func wanted(
    _ report: CopyReport, _ setup: ServiceSetup, drained: Set<NodeName>, now: Instant, _ faults: ServiceFaults
  ) -> ServiceRecord {
    if let target = handover?.successor {
      // After that, the successor needs nobody else to know that it has everything.
      return maySucceed(target, report) ? record : record.with(copies: [record.leader, target], acknowledgements: 1)
    }
    var copies = [record.leader]
    for node in setup.databases where node != record.leader && !setup.neverLeading.contains(node) {
      let flushed = report.flushed[node]
      if record.copies.contains(node) {
        if flushed != nil { awaySince[node] = nil } else if awaySince[node] == nil { awaySince[node] = now }
        // A drained replica that disconnects was probably switched off. Before the gate opens, it may still be connecting.
        let gracePeriod = isOpen && drained.contains(node) ? .zero : setup.patience
        if awaySince[node].map({ now < $0 + gracePeriod }) ?? true { copies.append(node) }
      } else if let flushed, flushed >= lastEnd || faults.contains(.countsUnfinishedCopies) {
        copies.append(node)
      }
    }
    // A replica that counts may be the only one with the last writes, and must then lead.
    let reachable = copies.filter { !report.unreachable.contains($0) }
    if reachable.count(where: { report.flushed[$0].map { $0 >= lastEnd } ?? false }) >= max(1, setup.synchronous) {
      copies = reachable
    }
    if copies.count == 1, keepsReplica(setup) { return record }
    return record.with(copies: copies, acknowledgements: min(setup.synchronous, copies.count - 1))
  }

  mutating func note(_ node: NodeName, hasReplayDelay: Bool) {
    if hasReplayDelay { delayed.insert(node) } else { delayed.remove(node) }
  }

  /// By default, a delayed replica is none of the three possible leaders, because commits would wait for it after a failover.
  private func keepsReplica(_ setup: ServiceSetup) -> Bool {
    let prompt: Int = Set(setup.databases).subtracting(setup.neverLeading).subtracting(delayed).count
    return setup.isStrict || setup.keepsReplica && !mayContinueAlone && prompt >= 3
  }

  // MARK: Handing over

  /// Whether `node` could lead after this leader has ended in order, by what the copies that are connected now will have.
  func maySucceed(_ node: NodeName, _ report: CopyReport) -> Bool {
    let rule = record.commitRule
    let connected = rule.copies.count { report.flushed[$0] != nil }
    return rule.acknowledgements > 0 && rule.copies.contains(node) && report.flushed[node] != nil
      && connected > rule.copies.count - rule.acknowledgements
  }

  /// Whether the successor may lead without doubt. One that is away does not become the leader.
  mutating func isHandoverDue(_ report: CopyReport) -> Bool {
    guard let wish = handover, !wish.hasBegun, let target = wish.successor else { return false }
    if report.flushed[target] == nil { handover = nil }
    return isChosen && next == nil && appliedRule == record.commitRule && maySucceed(target, report)
  }
}

/// Another node is to lead. Before it begins, the copies that count may have to change; then the gate shuts, and the service ends
/// in order.
struct Handover: Hashable, Sendable {
  /// Nil: any node, of a service that each can run.
  var successor: NodeName?
  /// An operator asked for it, so no failback undoes it.
  var isOrdered = false
  var hasBegun = false
  /// The service has ended in part, or is unhealthy.
  var isAfterFailure = false
}
