// A service ends by majority. A node that has removed it votes in no election any more, but keeps its lease and its fence.
// Once a majority has done so, no new leader can be registered, and the last one may go on running without a fence.

package import Primitives

/// The state of a node whose configuration no longer has the service.
struct Removal: Sendable {
  /// The responses to the last question, with the stamp of each voter's record. An earlier vote may have been taken back.
  var votes: [NodeName: Stamp?] = [:]
  var askAt: Instant
  var hasAsked: Bool = false
  /// The responses to the question before were a majority.
  var hadMajority: Bool = false
}

extension ServiceNode {
  private static let retriesPerQuestion: Int64 = 50

  package var isRemoving: Bool { removal != nil }

  /// Release 0.3.0 drops the fence at once, so a leader that reports without the service may still run it.
  package var unfencedLeader: NodeName? {
    guard ProtocolLevel.floor < .numbered, overrides.chosenNode == nil, let leader: NodeName = voter.record?.leader,
      leader != me, setup.databases.contains(leader), membersWithout.contains(leader)
    else { return nil }
    return leader
  }

  /// Whether this node votes for the terms and the records of another node.
  var votesForOthers: Bool { (!isRemoving || faults.contains(.votesAfterRemoval)) && unfencedLeader == nil }

  /// The service may leave this node as it is: without a lease, a fence or any further hook.
  package var hasEnded: Bool {
    guard let removal else { return false }
    // No leader is known, so nothing was started here.
    guard voter.record != nil, !faults.contains(.endsAlone) else { return true }
    let mayRun: Bool = setup.stopsWithLease ? hasDatabase && copy.mayRun : mayBePrimary
    return isRemovedByMajority && (!mayRun || overrides.knowsPause || isLastLeader(removal))
  }

  private var isRemovedByMajority: Bool {
    removal.map { setup.voters.isQuorum(membersWithout.union($0.votes.keys).union([me])) } ?? false
  }

  /// A former leader may not have heard of its successor yet. It has to be demoted before it ends.
  private func isLastLeader(_ removal: Removal) -> Bool {
    guard let own: StampedRecord = voter.accepted, own.record.leader == me else { return false }
    if faults.contains(.endsDeposed) { return true }
    let isChosen: Bool = chosen?.stamp.term == own.stamp.term
    var agreeing: Set<NodeName> = [me]
    for (node, stamp) in removal.votes {
      if stamp?.term.node == me || isChosen && stamp.map({ $0 <= own.stamp }) ?? true { agreeing.insert(node) }
    }
    // Release 0.3.0 tells no stamp. The lease then rules out a successor.
    if ProtocolLevel.floor < .numbered, hasLease, isChosen, case .leading = phase {
      agreeing.formUnion(membersWithout.subtracting(removal.votes.keys))
    }
    return setup.voters.isQuorum(agreeing)
  }

  mutating func setRemoving(_ isRemoving: Bool, _ now: Instant) {
    guard isRemoving != self.isRemoving else { return }
    removal = isRemoving ? Removal(askAt: now) : nil
    if isRemoving { return }
    // The leader may have ended on the strength of this node's vote. Its next message shows that it has not.
    if hasLease, case .leading(let leadership) = phase, leadership.isChosen { return }
    voter.noteRemoval()
    effects.append(.persist(voter))
  }

  mutating func advanceRemoval(_ now: Instant) {
    // Its record can no longer be chosen.
    if isRemovedByMajority, now >= standsUntil, case .leading(let leadership) = phase, !leadership.isChosen {
      handOn(to: nil, now)
    }
    guard let last: Removal = removal, now >= last.askAt else { return }
    removal = Removal(
      askAt: now + setup.retry * Self.retriesPerQuestion, hasAsked: true, hadMajority: isRemovedByMajority)
    tell(.removing(isNew: !last.hasAsked))
  }

  mutating func answerRemoval(of node: NodeName, isNew: Bool, _ now: Instant) {
    guard isRemoving else { return }
    effects.append(.send(.removed(voter.accepted?.stamp), to: node))
    if isNew { removal?.askAt = now }
  }

  /// Its vote against new leaders includes itself. Once a majority votes no more, a lease would only put off its demotion.
  func mayLeadWhileRemoving(after record: ServiceRecord?) -> Bool {
    removal.map { record?.leader == me && !$0.hadMajority && !isRemovedByMajority } ?? true
  }
}
