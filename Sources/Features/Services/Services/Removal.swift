// A service ends by majority. A node that has removed it votes for no new leader, but keeps its lease and its fence.
// Once a majority has done so, no new leader can be registered, and the last one may go on running without a fence.

internal import Primitives

/// The state of a node whose configuration no longer has the service.
struct Removal: Sendable {
  private static let retriesPerQuestion: Int64 = 50

  /// The responses to the last question, with the stamp of each voter's record. An earlier vote may have been taken back.
  var votes: [NodeName: Stamp?] = [:]
  var askAt: Instant
  private(set) var hasAsked: Bool = false
  /// The responses to the question before were a majority.
  private var hadMajority: Bool = false

  /// The last message from the record's leader, or the start of the removal.
  var leaderHeardAt: Instant
  /// The leader has been silent for so long that it is not just restarting.
  private var isLeaderGone: Bool = false

  init(askAt: Instant) { (self.askAt, leaderHeardAt) = (askAt, askAt) }

  /// The state after another question.
  func askingAgain(at node: ServiceNode, _ now: Instant) -> Removal {
    var next: Removal = Removal(askAt: now + node.setup.retry * Self.retriesPerQuestion)
    (next.hasAsked, next.hadMajority) = (true, hasMajority(at: node))
    next.leaderHeardAt = leaderHeardAt
    next.isLeaderGone = now >= leaderHeardAt + max(node.setup.startGracePeriod, node.setup.every * 3)
    return next
  }

  func hasMajority(at node: ServiceNode) -> Bool {
    node.setup.voters.isQuorum(node.membersWithout.union(votes.keys).union([node.me]))
  }

  func isComplete(at node: ServiceNode) -> Bool {
    // No leader is known, so nothing was started here.
    guard node.voter.managedRecord != nil, !node.faults.contains(.endsAlone) else { return true }
    // A standby does not wait for its first `demote`, because the program may be gone.
    let mayRun: Bool = node.mayBePrimary && (!node.setup.stopsWithLease || node.copy.mayRun)
    return hasMajority(at: node) && !servesLeader(node) && (!mayRun || isLastLeader(node))
  }

  /// A leader that still has the service needs this node's vote after a stall.
  private func servesLeader(_ node: ServiceNode) -> Bool {
    guard let leader: NodeName = node.voter.record?.leader, leader != node.me else { return false }
    return !isLeaderGone && !votes.keys.contains(leader) && !node.membersWithout.contains(leader)
  }

  /// A former leader may not have heard of its successor yet. It has to be demoted before it ends.
  private func isLastLeader(_ node: ServiceNode) -> Bool {
    guard let own: StampedRecord = node.voter.accepted, own.record.leader == node.me else { return false }
    if node.faults.contains(.endsDeposed) { return true }
    let isChosen: Bool = node.chosen?.stamp.term == own.stamp.term
    var agreeing: Set<NodeName> = [node.me]
    for (voter, stamp) in votes {
      if stamp?.term.node == node.me || isChosen && stamp.map({ $0 <= own.stamp }) ?? true { agreeing.insert(voter) }
    }
    // Release 0.3.0 tells no stamp. The lease then rules out a successor.
    if ProtocolLevel.floor < .numbered, node.hasLease, isChosen, case .leading = node.phase {
      agreeing.formUnion(node.membersWithout.subtracting(votes.keys))
    }
    return node.setup.voters.isQuorum(agreeing)
  }

  /// A node that has removed the service still helps its present leader to go on, as after a stall.
  /// - Parameter written: the proposed record, or nil for a seal.
  static func mayVote(_ node: ServiceNode, for leader: NodeName, written: StampedRecord? = nil) -> Bool {
    guard node.unfencedLeader == nil else { return false }
    if node.faults.contains(.votesAfterRemoval) { return true }
    guard node.isRemoving else { return written.map { !overlooksRemoval($0, at: node) } ?? true }
    guard let present: ServiceRecord = node.voter.record, present.leader == leader else { return false }
    return written.map { $0.record.term == present.term } ?? true
  }

  /// The service may have ended on its last leader while this node was without it, and still run there. A candidate that has ruled
  /// that out begins with a new first term.
  private static func overlooksRemoval(_ written: StampedRecord, at node: ServiceNode) -> Bool {
    guard node.setup.stopsWithLease, written.stamp == Stamp(written.record.term) else { return false }
    // Release 0.3.0 writes no era and no first term, and would wait for this vote for good.
    if ProtocolLevel.floor < .numbered, written.record.era == nil { return false }
    guard node.voter.accepted == nil || node.voter.removedAfter != nil else { return false }
    return written.record.firstTerm != written.record.term || node.voter.removedAfter == written.record.term
  }

  /// In a pause, a service without data runs without a lease, wherever an operator has started it. So the pause counts as a removal,
  /// until the leader's next message.
  static func isDueAtResume(_ node: ServiceNode) -> Bool {
    guard node.setup.stopsWithLease, node.overrides.knowsPause, !node.isRemoving else { return false }
    guard node.hasLease, case .leading(let leadership) = node.phase else { return true }
    return !leadership.isChosen
  }

  /// A node's vote against new leaders includes itself. Once a majority votes no more, a lease would only put off its demotion.
  static func mayLead(_ node: ServiceNode, after record: ServiceRecord?) -> Bool {
    node.removal.map { record?.leader == node.me && !$0.hadMajority && !$0.hasMajority(at: node) } ?? true
  }
}
