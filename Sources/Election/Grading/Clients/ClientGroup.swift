// The clients that are judged together, and the news about them that members share.

package import Primitives

package struct ClientGroup: Codable, Hashable, Sendable {
  package let vip: String
  /// The destination of the clients, before any translation by a cloud.
  package let address: IPAddress
  /// Nil for a VIP that names no port.
  package let port: UInt16?
  /// Clients on the link would hide a fault of the way through the router.
  package let isRouted: Bool

  package init(vip: String, address: IPAddress, port: UInt16?, isRouted: Bool) {
    (self.vip, self.address, self.port, self.isRouted) = (vip, address, port, isRouted)
  }

  /// The subject is the member that fails these clients.
  package var failure: String {
    "handshakes of clients \(isRouted ? "behind its router" : "on its link") fail at "
      + (port.map { Endpoint(address: address, port: $0).description } ?? address.description)
  }

  /// One client behind a router may use a whole /64, whereas the hosts of a link share theirs.
  func identity(of client: IPAddress) -> IPAddress {
    isRouted && client.family == .v6 ? IPAddress(v6High: client.high, low: 0) : client
  }

  /// The /24 or /48.
  static func network(of client: IPAddress) -> IPAddress {
    client.v4Value.map { IPAddress(v4: $0 & ~0xff) } ?? IPAddress(v6High: client.high & ~0xffff, low: 0)
  }
}

/// A successor judges its first clients by these reports.
package struct ClientReport: Codable, Equatable, Sendable {
  package let group: ClientGroup
  /// Nil if the sender only passes on its knowledge.
  let isFailing: Bool?
  /// These have been served lately, and their networks are known.
  let clients: [IPAddress]
  let banned: [IPAddress]
  let ports: [UInt16]
  /// No program of the sender listens on these, so NAT forwards them.
  let forwardedPorts: [UInt16]
  /// The usual time between handshakes.
  let gap: TimeSpan
}
