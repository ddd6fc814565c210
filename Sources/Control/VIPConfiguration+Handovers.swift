// On an interface without heartbeats the members know no address of each other. They use link-local ones that follow from their
// first IPv4 addresses, so that a handover keeps connections there too.

package import Primitives

extension VIPConfiguration {
  /// - Parameter own: this node's addresses on the VIP's interface, without VIPs.
  package func keepsConnectionsWithoutHeartbeats(members: [MemberConfiguration], own: [AddressPrefix]) -> Bool {
    func has(_ family: IPAddress.Family, _ prefixes: [AddressPrefix]) -> Bool {
      prefixes.contains { $0.address.family == family }
    }
    return members.allSatisfy { $0.address.family == .v4 } && has(.v6, own) && (has(.v4, own) || !has(.v4, addresses))
  }
}
