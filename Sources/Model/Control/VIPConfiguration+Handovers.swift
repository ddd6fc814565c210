// A handover keeps connections on an interface without heartbeats too. The members tell each other their IPv4 addresses there,
// and IPv6 segments go to link-local addresses that follow from those of their heartbeats.

package import Primitives

extension VIPConfiguration {
  package func has(_ family: IPAddress.Family) -> Bool { addresses.contains { $0.address.family == family } }

  /// - Parameter own: this node's addresses on the VIP's interface, without VIPs.
  package func keepsConnectionsWithoutHeartbeats(members: [MemberConfiguration], own: [AddressPrefix]) -> Bool {
    (!has(.v4) || own.contains { $0.address.family == .v4 && $0.length < 32 })
      && (!has(.v6) || members.allSatisfy { $0.address.family == .v4 })
  }
}
