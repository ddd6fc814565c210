// A port at which clients reach one address of a VIP.

package import Control
package import Primitives

package struct VIPPort: Codable, Hashable, Sendable, CustomStringConvertible {
  /// The firewall's rules are not evaluated for further ports of a member.
  package static let maximumCount: Int = 64

  package let vip: String
  package let address: IPAddress
  package let port: TransportPort

  package init(_ vip: String, _ address: IPAddress, _ port: TransportPort) {
    (self.vip, self.address, self.port) = (vip, address, port)
  }

  package var description: String { "\(port.isUDP ? "UDP" : "TCP") port \(port.number) at \(address)" }
}

extension Collection<VIPPort> {
  package var dropCause: String { "its firewall drops \(map(\.description).sorted().shortList)" }
}
