// Decides when a core member sends its whole register to another. Single writes travel at once, so a difference usually passes by itself.

package import Primitives

package struct RepairSchedule: Sendable {
  private static let patience = TimeSpan.seconds(3)

  /// A peer without an entry has just connected, and may have missed anything.
  private var due: [NodeName: Instant] = [:]

  package init() {}

  package mutating func connected(_ peer: NodeName) { due[peer] = nil }

  /// Call with each report of the peer's digest.
  package mutating func isDue(_ peer: NodeName, differs: Bool, now: Instant) -> Bool {
    let isDue = differs && now >= due[peer] ?? now
    if isDue || !differs { due[peer] = now + Self.patience }
    return isDue
  }
}
