// The settings of a VIP's `on_change` hook beyond its path, and the labels of its addresses. Both keep keepalived's scripts working.

package import Primitives

package struct HookOptions: Codable, Hashable, Sendable {
  /// The hook gets every state of this node, not only the VIP's arrival and departure.
  package var hasStates: Bool = false
  /// Nil: a run is never killed.
  package var timeout: TimeSpan? = .seconds(30)
  package var sandbox: Bool = true

  package init() {}
}

extension VIPConfiguration {
  package func label(of address: IPAddress) -> String? {
    zip(addresses, labels).first { $0.address == address && !$1.isEmpty }?.1
  }
}
