// Nodes that have the cluster's key and are no members any more: they are told so, since nothing else tells them why nobody answers.
// Only what is signed counts, so strangers cannot make a heartbeat longer.

import Membership
import Primitives
import Wire

extension NodeCore {
  /// More at once wait until one of these is silent.
  static let unlistedLimit = 4
  /// A node that is told of, or tells, is forgotten after this.
  private var unlistedMemory: TimeSpan { max(longestDetection, .seconds(2)) }

  mutating func noteUnlisted(_ datagram: Datagram, now: Instant) {
    let name = datagram.header.sender
    let isSame = unlisted.firstIndex { $0.name == name }
    guard let place = isSame ?? unlisted.firstIndex(where: { now - $0.heardAt > unlistedMemory }) else { return }
    unlisted[place] = (name, datagram.resign == nil ? now : Instant(nanoseconds: .min / 2))
  }

  /// Bytes that `tellUnlisted` takes.
  func unlistedByteCount(now: Instant) -> Int {
    let count = unlisted.count { now - $0.heardAt <= unlistedMemory }
    return count == 0 ? 0 : DatagramLayout.partHeaderByteCount + count * UnlistedSender.byteCount
  }

  /// In the first datagram of each heartbeat.
  mutating func tellUnlisted(_ writer: inout DatagramWriter, now: Instant) {
    guard telling.tellsUnlisted else { return }
    telling.tellsUnlisted = false
    guard writer.begin(.unlisted, roomFor: Self.unlistedLimit * UnlistedSender.byteCount) else { return }
    for sender in unlisted where now - sender.heardAt <= unlistedMemory {
      _ = writer.append(UnlistedSender(sender.name))
    }
    writer.end()
  }

  /// The member says which nodes it does not list.
  mutating func takeUnlisted(_ datagram: Datagram, from sender: MemberIndex, now: Instant) {
    for position in 0..<datagram.unlisted.count
    where datagram.unlisted[position].name == members[selfIndex].nameHash {
      if !isUnlisted(by: sender, now: now) { unlistedBy[sender.value].since = now }
      unlistedBy[sender.value].at = now
    }
  }

  private func isUnlisted(by member: MemberIndex, now: Instant) -> Bool {
    now - unlistedBy[member.value].at <= unlistedMemory
  }

  /// Since when the member has said that its configuration does not list this node; nil if it does not say so.
  func unlistedSince(by member: MemberIndex, now: Instant) -> Instant? {
    isUnlisted(by: member, now: now) ? unlistedBy[member.value].since : nil
  }
}
