// Whom a datagram goes to. In multicast mode the group, and besides it every member with which multicasts do not get
// through in both directions: switches that snoop without a querier drop them after minutes, clouds and firewalls at once.
// Nobody waits for that to be sure: whoever misses one multicast addresses its next datagrams, so that a network that
// ceases to carry multicasts costs no evidence. A member that is not there is addressed too, since nothing else would tell
// it of this node when multicasts do not reach it: one datagram per member, path and heartbeat is the most that is added.

import Election
import Membership
import Primitives

/// Where one datagram goes, over each path.
package struct Destinations: Hashable, Sendable {
  /// To the cluster's group.
  package var group = false
  /// By path: the members, one bit per slot, to whose addresses it goes.
  package var members = SIMD4<UInt64>(repeating: 0)
  /// Members that are alive, one bit per slot, whether by the group or by their addresses.
  package var living: UInt64 = 0
  /// Members that may run, heard or not: all but those of which the last word was that they end. One bit each.
  package var unended: UInt64 = 0

  /// No heartbeat can leave, and none is needed: the peer asks for the VIPs on their own link.
  var holdsWithoutCarrier: Bool = false

  package init() {}
}

/// Which datagrams count as said. One that the system refused towards everybody who is alive was not: they may give this node up.
/// A member that is dead has no part in it.
package struct Refusals: Sendable {
  /// Nothing has left since the start, or since the system refused everything while a member was alive. Somebody may hold the VIPs
  /// then, although nobody is heard: what lets nothing out (a firewall, an own address that is missing) often lets nothing in.
  private var isSilenced = true

  package init() {}

  /// Call for each datagram, with what left of it. `isRefused`: some of it did not, and not only because earlier datagrams wait for
  /// an address that does not answer.
  package mutating func isSaid(
    _ destinations: Destinations, toGroup: Bool, toMembers: UInt64, isRefused: Bool
  ) -> Bool {
    if toGroup || toMembers != 0 || destinations.unended == 0 {
      isSilenced = false
    } else if isRefused, destinations.living != 0 {
      isSilenced = true
    }
    if destinations.holdsWithoutCarrier { return true }
    return destinations.living == 0 ? !isSilenced : toGroup || toMembers & destinations.living != 0
  }
}

extension NodeCore {
  func addressed(now: Instant) -> Destinations {
    var destinations = Destinations()
    destinations.group = configuration.transport == .multicast
    destinations.holdsWithoutCarrier =
      !hasCarrier && (0..<vipCount).contains { goesByAnswers($0) && vips[$0].isClaimed }
    // A goodbye is said once and must not be missed.
    let addressesAll = !destinations.group || goodbyeWanted
    for slot in 0..<memberCount {
      let member = MemberIndex(slot)
      guard members[member].isConfigured, member != selfIndex else { continue }
      if members.isAlive(member) { destinations.living |= 1 << UInt64(slot) }
      let hasEnded = members[member].life == .dead && members[member].boot == .none
      if !hasEnded { destinations.unended |= 1 << UInt64(slot) }
      let reached = addressesAll ? 0 : members.multicastPathsBothWays(member, now: now)
      for path in 0..<configuration.pathCount where reached & 1 << UInt8(path) == 0 {
        destinations.members[path] |= 1 << UInt64(slot)
      }
    }
    return destinations
  }

  /// While keys are exchanged, a member that is not heard to use the key that this node signs with may not have it: it is
  /// told everything in the other one as well. Members that are not there count too: they may come back without it.
  var wantsCopy: Bool {
    exchangesKeys && !faults.contains(.noCopyInOtherKey)
      && (0..<memberCount).contains { slot in
        let member = MemberIndex(slot)
        return members[member].isConfigured && member != selfIndex && !members[member].hasOurKey
      }
  }

  /// Somebody waits for this node's word: a member that has just come, or one that our multicasts have ceased to reach. It
  /// gets it at once; who comes within an interval of that waits for the next heartbeat.
  mutating func speakSoon(now: Instant) {
    guard now >= spokeSoonAt + interval else { return }
    spokeSoonAt = now
    sendWanted = true
  }
}
