// The reason why this node is only the last resort of a VIP.

package struct ServingObstacle: Equatable, Sendable {
  /// The ports of listeners that no peer reaches here.
  package var closedPorts: Set<UInt16>
  /// This node lacks a listener or a server that another member has.
  package var gap: String?

  package init(closedPorts: Set<UInt16>, gap: String?) {
    self.closedPorts = closedPorts
    self.gap = gap
  }
}
