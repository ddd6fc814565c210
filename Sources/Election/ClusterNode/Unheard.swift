// A node whose datagrams reach nobody. It hears the others, and believes none of their boots: they never echo what it says. All
// the same they are there: until anybody has echoed it since it began to listen, it does not take what one of them says it holds.
//
// Nobody vouches for such a datagram: who plays the recording of a holder that is gone keeps a node that has just started, and has
// no living peer, from taking that holder's VIPs while it is played. A node that was heard once does not listen to it.
//
// A removed member or a clone may get no heartbeats at all. So the holder's responses to ARP and neighbour discovery count too.

import Election
import Membership
import Primitives
import Wire

extension NodeCore {
  /// Outlasts a few lost probes, and a failover among the other members.
  private static let answerMemory = TimeSpan.seconds(3)
  /// Without heartbeats, the member with the later name waits this much longer, and so sees the other's claim.
  private static let secondTurn: TimeSpan = .seconds(1)

  /// `alone_after: 0s` is the way out on a network that answers for unused addresses.
  private var heedsAnswers: Bool { mayHold && otherMemberCount > 0 && configuration.aloneAfter > .zero }
  var looksForHolders: Bool { heedsAnswers && !isEchoed }

  /// Of only two members, neither can tell which one is cut off, unless it has lost its address.
  var isCutOff: Bool {
    guard heedsAnswers, otherMemberCount > 1 || lacksAddress else { return false }
    for slot in 0..<memberCount where slot != selfIndex.value {
      if members.isAlive(MemberIndex(slot)) { return false }
    }
    return true
  }

  /// A direct cable loses its carrier at both ends, also when one member loses power. So a pair then goes by the responses on the
  /// VIP's own link: a standby takes a VIP that has none, and a holder yields to any other claim.
  func goesByAnswers(_ slot: Int) -> Bool {
    !hasCarrier && heedsAnswers && otherMemberCount == 1 && vips[slot].hasOwnLink && !vips[slot].needsLease
      && vips[slot].hasCarrier
  }

  func keepsWithoutCarrier(_ slot: Int) -> Bool { goesByAnswers(slot) && vips[slot].phase == .holding }

  mutating func noteAnswer(for vip: VIPIndex, lasting span: TimeSpan = .zero, now: Instant) {
    let slot = vip.value
    guard looksForHolders, vips[slot].isConfigured, !vips[slot].isClaimed else { return }
    let isSecond: Bool = goesByAnswers(slot) && configuration.members.contains { $0.name < configuration.node }
    let until = now + max(Self.answerMemory, longestDetection, span) + (isSecond ? Self.secondTurn : .zero)
    holdBack(vip, until: until)
    for part in vips[slot].group where !vips[part.value].isClaimed { holdBack(part, until: until) }
  }

  private mutating func holdBack(_ vip: VIPIndex, until: Instant) {
    vips[vip.value].heldUnheardUntil = max(vips[vip.value].heldUnheardUntil ?? until, until)
    noteStep(vip.value)
  }

  /// The heartbeats' network may fall silent while a group's other network works. The two holders then meet only there, by their
  /// announcements. A member that has just lost all others gives the group up, unless it is the earlier holder of a pair.
  mutating func meetRivalOfGroup(at vip: VIPIndex, now: Instant, effects: inout EffectBuffer) {
    let (slot, group): (Int, VIPGroup) = (vip.value, vips[vip.value].group)
    guard heedsAnswers, !group.isEmpty, vips[slot].hasOwnLink, vips[slot].phase == .holding else { return }
    var (hearsMember, hadContact): (Bool, Bool) = (false, false)
    for other in 0..<memberCount where other != selfIndex.value && members[MemberIndex(other)].isConfigured {
      let member: MemberIndex = MemberIndex(other)
      hearsMember = hearsMember || members.isAlive(member)
      if let heardAt: Instant = members[member].heardAt,
        now - heardAt < longestDetection + ElectionLimits.deafRivalGrace
      {
        hadContact = true
      }
    }
    if !hearsMember, hadContact, isCutOff || hasClaimedAlone(vip) {
      (isEchoed, listeningSince) = (false, now)
      for part in group { holdBack(part, until: now + max(Self.answerMemory, longestDetection)) }
      for part in group where vips[part.value].isClaimed {
        if case .removing = vips[part.value].phase { continue }
        drop(part, cause: .becameIneligible(selfIndex), now: now, effects: &effects)
      }
    } else if hadContact, now >= vips[slot].groupDefendsAt {
      vips[slot].groupDefendsAt = now + ElectionLimits.deafRivalGrace
      for part in group { announceAgain(part.value, now: now) }
    }
  }

  mutating func yieldIfCutOff(_ vip: VIPIndex, cause: TransitionCause, now: Instant, effects: inout EffectBuffer) {
    guard isCutOff, vips[vip.value].phase == .holding else { return }
    (isEchoed, listeningSince) = (false, now)
    drop(vip, cause: cause, now: now, effects: &effects)
    noteAnswer(for: vip, now: now)
  }

  /// A datagram came of a boot that is not believed.
  mutating func noteUnconfirmed(_ datagram: Datagram, receivedAt: Instant) {
    guard !isEchoed, !faults.contains(.unheardClaims) else { return }
    // As what others say of a holder: it tells of its VIPs in turn.
    let word = TimeSpan.microseconds(Int64(datagram.header.intervalMicroseconds)) * ElectionLimits.hearsayIntervals
    let until = receivedAt + max(longestDetection, min(word, ElectionLimits.longestUnheard))
    for position in 0..<datagram.vips.count {
      let report = datagram.vips[position]
      guard report.role == .holder, let slot = vipSlots.slot(of: report.vip), !vips[slot].isClaimed else { continue }
      vips[slot].heldUnheardUntil = max(vips[slot].heldUnheardUntil ?? until, until)
      noteStep(slot)
    }
  }

  /// A member is known to have heard what this node sent at that time, the first one. It tells everything from here on, in several
  /// datagrams: a node that has waited for that for longer than it listens begins again.
  mutating func noteEchoed(of sentAt: Instant, patience: TimeSpan, now: Instant) {
    guard sentAt >= listeningSince else { return }
    isEchoed = true
    evaluateAllWanted = true
    let until = now + max(detectionTime, patience)
    for slot in 0..<vipCount {
      vips[slot].heldUnheardUntil = nil
      vips[slot].unheardUntil = vips[slot].unheardUntil.map { min($0, until) }
    }
    listenUntil = listening ? max(listenUntil, until) : until
    listening = true
  }
}
