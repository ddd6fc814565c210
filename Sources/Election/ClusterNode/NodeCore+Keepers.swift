// The former holders of a VIP that still have connections form a chain, from the latest to the earliest. The holder forwards unknown
// segments to the first, and each relays those that it does not know. A handover only puts a node in front, so no third member has
// to learn of it in time.

internal import Election
internal import Membership
internal import Primitives

struct KeeperChain: Sendable {
  /// This node's `KeptSerial`.
  var serial: UInt32 = 0
  /// The member that has named this node its successor, until its serial is known.
  var predecessor: MemberIndex?
  /// The member that gets unknown segments from this node.
  var next: MemberIndex?
}

extension NodeCore {
  /// Comes before the effect `acquire`.
  mutating func headChain(_ vip: VIPIndex, cause: TransitionCause, now: Instant, effects: inout EffectBuffer) {
    let slot: Int = vip.value
    if let member: MemberIndex = vips[slot].chain.predecessor, !cause.isPlanned(by: member),
      cause != .becameIneligible(member)
    {
      vips[slot].chain.predecessor = nil
    }
    vips[slot].chain.serial = 0
    let next: MemberIndex? = vips[slot].keepsConnections ? nextKeeper(vip, now: now) : nil
    vips[slot].chain.next = next
    if let next { effects.append(.passUnknown(vip, to: next)) }
  }

  /// After a false alarm, `member` has held the VIP beside this node, and may have accepted connections.
  mutating func resumeChain(_ vip: VIPIndex, at member: MemberIndex, effects: inout EffectBuffer) {
    guard vips[vip.value].alarm.tolerance > .zero else { return }
    vips[vip.value].chain = KeeperChain(predecessor: member, next: member)
    effects.append(.resumeForwarding(vip, to: member))
  }

  mutating func joinChain(_ vip: VIPIndex) {
    var highest: UInt32 = 0
    for member in 0..<memberCount { highest = max(highest, candidacies[vip, MemberIndex(member)].keptSerial) }
    vips[vip.value].chain.serial = highest &+ 1
  }

  mutating func leaveChain(_ vip: VIPIndex) {
    // With an open release, the shell speaks of an earlier handover.
    guard vips[vip.value].chain.serial != 0, vips[vip.value].releasesPending == 0 else { return }
    vips[vip.value].chain = KeeperChain()
    vips[vip.value].urgentRepeats = ElectionLimits.releaseRepeats
    (hasNews, sendWanted) = (true, true)
  }

  /// True if the chain may have changed.
  mutating func noteKept(_ serial: UInt32, forwards: Bool, of vip: VIPIndex, at member: MemberIndex) -> Bool {
    if vips[vip.value].chain.predecessor == member { vips[vip.value].chain.predecessor = nil }
    return candidacies.keep(vip, at: member, serial: serial, forwards: forwards) && vips[vip.value].chain.next != nil
  }

  /// Forwarding never resumes here, because the gate has not noted the NAT connections that opened meanwhile.
  mutating func followChain(_ vip: VIPIndex, now: Instant, effects: inout EffectBuffer) {
    guard let before: MemberIndex = vips[vip.value].chain.next else { return }
    let next: MemberIndex? =
      vips[vip.value].isClaimed || vips[vip.value].chain.serial != 0 ? nextKeeper(vip, now: now) : nil
    guard next != before else { return }
    vips[vip.value].chain.next = next
    effects.append(.redirectUnknown(vip, to: next))
  }

  private func nextKeeper(_ vip: VIPIndex, now: Instant) -> MemberIndex? {
    if let member: MemberIndex = keeperInFalseAlarm(vip, now: now) { return member }
    let chain: KeeperChain = vips[vip.value].chain
    if let member: MemberIndex = chain.predecessor, members.isAlive(member),
      candidacies[vip, member].position != .holder
    {
      return member
    }
    let own: (UInt32, UInt64) = chain.serial == 0 ? (.max, .max) : (chain.serial, members[selfIndex].nameHash)
    var best: (member: MemberIndex?, place: (UInt32, UInt64)) = (nil, (0, .max))
    for slot in 0..<memberCount
    where slot != selfIndex.value && mayHaveConnections(MemberIndex(slot), of: vip, now: now) {
      let member: MemberIndex = MemberIndex(slot)
      let place: (UInt32, UInt64) = (candidacies[vip, member].keptSerial, members[member].nameHash)
      if place > best.place, place < own { best = (member, place) }
    }
    return best.member
  }
}
