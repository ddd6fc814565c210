// Decides when a core member sends its whole register to another. Single writes travel at once, so a difference usually passes by itself.

package import Primitives

package struct RepairSchedule: Sendable {
  private struct Peer {
    var digests: (own: UInt64, peer: UInt64)
    var changedAt: Instant
    /// The last agreement or repair.
    var settledAt: Instant
  }

  private static let patience = TimeSpan.seconds(3)
  /// Registers that keep changing differ by the writes under way, so they get more time.
  private static let longestPatience = TimeSpan.seconds(15)

  /// A peer without an entry has just connected, and may have missed anything.
  private var peers: [NodeName: Peer] = [:]

  package init() {}

  package mutating func connected(_ peer: NodeName) { peers[peer] = nil }

  /// Call with each report of the peer's digest.
  package mutating func isDue(_ peer: NodeName, digest: UInt64, own: UInt64, now: Instant) -> Bool {
    if digest != own, var known = peers[peer] {
      if known.digests != (own, digest) { (known.digests, known.changedAt) = ((own, digest), now) }
      peers[peer] = known
      guard now >= min(known.changedAt + Self.patience, known.settledAt + Self.longestPatience) else { return false }
    }
    peers[peer] = Peer(digests: (own, digest), changedAt: now, settledAt: now)
    return digest != own
  }
}
