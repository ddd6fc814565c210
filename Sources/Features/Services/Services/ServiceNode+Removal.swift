// A node's part in the end of its service. `Removal` has the rules.

package import Primitives

extension ServiceNode {
  package var isRemoving: Bool { removal != nil }

  /// The service may leave this node as it is: without a lease, a fence or any further hook.
  package var hasEnded: Bool { removal?.isComplete(at: self) ?? false }

  /// Release 0.3.0 drops the fence at once, so a leader that reports without the service may still run it.
  package var unfencedLeader: NodeName? {
    guard ProtocolLevel.floor < .numbered, overrides.chosenNode == nil, let leader: NodeName = voter.record?.leader,
      leader != me, membersWithout.contains(leader), setup.databases.contains(leader)
    else { return nil }
    return leader
  }

  mutating func setRemoving(_ isRemoving: Bool, _ now: Instant) {
    guard isRemoving != self.isRemoving else { return }
    removal = isRemoving ? Removal(askAt: now) : nil
    if isRemoving { return }
    // The leader may have ended on the strength of this node's vote. Its next message shows that it has not.
    if hasLease, case .leading(let leadership) = phase, leadership.isChosen { return }
    voter.noteRemoval(isTakenBack: true)
    effects.append(.persist(voter))
  }

  mutating func advanceRemoval(_ now: Instant) {
    guard let last: Removal = removal else { return }
    // Its record can no longer be chosen.
    if now >= standsUntil, case .leading(let leadership) = phase, !leadership.isChosen, last.hasMajority(at: self) {
      handOn(to: nil, now)
    }
    guard now >= last.askAt else { return }
    removal = last.askingAgain(at: self, now)
    tell(.removing(isNew: !last.hasAsked))
  }

  mutating func answerRemoval(of node: NodeName, isNew: Bool, _ now: Instant) {
    guard isRemoving else { return }
    effects.append(.send(.removed(voter.accepted?.stamp), to: node))
    if isNew { removal?.askAt = now }
  }
}
