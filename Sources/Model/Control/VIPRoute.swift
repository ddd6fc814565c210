// An entry of a VIP's `routes`: an IP route that only the VIP's holder has.

package import Primitives

package struct VIPRoute: Codable, Hashable, Sendable {
  package var destination: AddressPrefix
  package var gateway: IPAddress?
  package var source: IPAddress?
  /// Nil: the kernel chooses it by the gateway.
  package var interface: String?
  package var metric: UInt32?
  /// Nil: the main table.
  package var table: UInt32?

  package init(to destination: AddressPrefix) { self.destination = destination }
}
