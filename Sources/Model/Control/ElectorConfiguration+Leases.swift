// The leases that a configuration asks for.

package import Primitives

extension ElectorConfiguration {
  /// Nil if no VIP and no service needs a majority.
  package var longestLease: TimeSpan? { (vips.compactMap(\.lease) + services.map(\.lease)).max() }
}
