// Load or forged packets can cause some faults on many members at once. Those faults must not leave all clients to one member.

package import Primitives

/// The part of the members on which such a fault may count.
package enum ShareLimit: Sendable {
  case half, minority

  /// `faults` has the rank of each member's fault, and the lowest count first. `serving` are the members with a share.
  package func admits(_ node: NodeName, faults: [NodeName: UInt8], serving: Set<NodeName>) -> Bool {
    guard let own: UInt8 = faults[node] else { return false }
    let healthyCount: Int = serving.count { faults[$0] == nil }
    let place: Int = faults.count { ($0.value, $0.key) <= (own, node) }
    return self == .half ? place <= healthyCount : place < healthyCount
  }
}
