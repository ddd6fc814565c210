// Members whose datagrams arrive and are not believed: they are signed with another key, or come from a boot that never says that
// it hears this node. Nobody vouches for their words, so only a node that nobody hears goes by them (Unheard.swift). They are shown:
// such a member may be a second holder, and only these datagrams tell of it. A forger gains a wrong word in `status` about members
// that are not heard.

import Election
import Membership
import Primitives
import Wire

/// Why a member's datagrams are not believed.
package enum Disbelief: Hashable, Sendable {
  /// Signed with a key that is none of this node's, or altered.
  case otherKey
  /// In the right key, by a boot that does not echo what this node sends.
  case unconfirmed
  /// It is believed, and says that its configuration does not list this node.
  case unlisted
}

/// Datagrams in the name of one member that are not believed.
struct Stranger: Sendable {
  var since = Instant(nanoseconds: 0)
  /// Nil if there is none.
  var heardAt: Instant?
  /// In our key, and in another one with this id: while keys are exchanged both come.
  var inOurKeyAt: Instant?
  var inOtherKeyAt: Instant?
  var otherKeyID: UInt32 = 0
}

extension NodeCore {
  /// A stranger is gone after this.
  private var strangerMemory: TimeSpan { max(longestDetection, .seconds(2)) }

  mutating func noteStranger(_ datagram: Datagram, _ disbelief: Disbelief, now: Instant) {
    guard let slot = memberSlots.slot(of: datagram.header.sender), slot != selfIndex.value else { return }
    guard datagram.resign == nil else { return forgetStranger(slot) }
    if !isRecent(strangers[slot].heardAt, now) {
      forgetStranger(slot)
      strangers[slot].since = now
    }
    strangers[slot].heardAt = now
    if disbelief == .otherKey {
      // A node that starts with the wrong key must not take the VIPs of a healthy cluster.
      noteUnconfirmed(datagram, receivedAt: now)
      strangers[slot].inOtherKeyAt = now
      strangers[slot].otherKeyID = datagram.header.keyID
    } else {
      strangers[slot].inOurKeyAt = now
    }
    let bit = UInt64(1) << UInt64(slot)
    for position in 0..<datagram.vips.count {
      let report = datagram.vips[position]
      guard let vip = vipSlots.slot(of: report.vip) else { continue }
      if report.role == .holder { vips[vip].claimedByStrangers |= bit } else { vips[vip].claimedByStrangers &= ~bit }
    }
  }

  mutating func forgetStranger(_ slot: Int) {
    strangers[slot] = Stranger()
    for vip in 0..<vipCount { vips[vip].claimedByStrangers &= ~(1 << UInt64(slot)) }
  }

  private func isRecent(_ time: Instant?, _ now: Instant) -> Bool { time.map { now - $0 <= strangerMemory } ?? false }

  /// Nil also while the member is heard otherwise: during an exchange of keys a copy in the other key comes besides.
  func stranger(_ member: MemberIndex, now: Instant) -> (disbelief: Disbelief, since: Instant)? {
    let stranger = strangers[member.value]
    guard isRecent(stranger.heardAt, now), !members.isHeardDirectly(member, now: now) else { return nil }
    return (
      isRecent(stranger.inOurKeyAt, now) ? .unconfirmed : .otherKey,
      max(stranger.since, members[member].heardAt ?? stranger.since)
    )
  }

  /// The key that the member signs with, besides or instead of one of this node's.
  func otherKey(of member: MemberIndex, now: Instant) -> UInt32? {
    isRecent(strangers[member.value].inOtherKeyAt, now) ? strangers[member.value].otherKeyID : nil
  }

  /// Members that say to hold the VIP besides `holder`, heard by this node itself: bit i for member slot i.
  func rivals(of vip: VIPIndex, besides holder: MemberIndex?, now: Instant) -> UInt64 {
    var rivals: UInt64 = 0
    for slot in 0..<memberCount {
      let member = MemberIndex(slot)
      guard member != holder, member != selfIndex else { continue }
      let isClaimed =
        members.isHeardDirectly(member, now: now)
        ? members.isAlive(member) && candidacies[vip, member].position == .holder
        : vips[vip.value].claimedByStrangers >> UInt64(slot) & 1 == 1 && isRecent(strangers[slot].heardAt, now)
      if isClaimed { rivals |= 1 << UInt64(slot) }
    }
    return rivals
  }
}
