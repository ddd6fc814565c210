// Sends one round of probes to the other members' ports.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

extension ListenerProbe {
  /// Blocks. A listener that is bound to a VIP alone refuses at the member's address, which proves that the firewall lets it pass.
  /// At the `served` ports of other programs, only the firewall is in question, so a refusal passes at the VIP too.
  static func run(
    _ members: [(name: NodeName, address: IPAddress)], binds: [Endpoint], served: [Endpoint],
    held: [NodeName: [IPAddress]], skipped: [NodeName: Set<UInt16>]
  ) -> [ListenerProbe] {
    let binds: [Endpoint] = binds + served
    let ports = Set(binds.map(\.port)).sorted().prefix(maximumPortCount)
    let targets = members.prefix(maximumMemberCount).flatMap { member in
      ports.filter { skipped[member.name]?.contains($0) != true }
        .map { (member.name, Endpoint(address: member.address, port: $0)) }
    }
    // A probe of a VIP in another network would leave by a router.
    let networks = NetlinkConnection.ownNetworks().values.joined()
    let atVIPs = members.prefix(maximumMemberCount).flatMap { member in
      let near = (held[member.name] ?? []).filter { vip in networks.contains { $0.contains(vip) } }
      return near.prefix(maximumAddressCount).flatMap { vip in
        ports.filter { skipped[member.name]?.contains($0) != true }
          .filter { port in binds.contains { $0.port == port && $0.address.receives(at: vip) } }
          .map { (member.name, Endpoint(address: vip, port: $0)) }
      }
    }
    let outcomes = PortProbe.run((targets + atVIPs).map(\.1), timeout: timeout)
    let unresolved: [IPAddress] = outcomes.values.contains(.unreachable) ? Neighbours.addresses(of: 0) : []
    let ofVIPs: [ListenerProbe] = atVIPs.compactMap { member, endpoint in
      guard let outcome: PortProbe.Outcome = outcomes[endpoint] else { return nil }
      let isOpen: Bool = outcome == .open || outcome == .refused && served.contains(endpoint)
      var probe: ListenerProbe = ListenerProbe(
        member: member, port: endpoint.port, isOpen: isOpen, vip: endpoint.address)
      let link: AddressPrefix? = networks.first { $0.contains(endpoint.address) }
      let beside: [Endpoint] = targets.filter { $0 == member && link?.contains($1.address) == true }.map(\.1)
      if !isOpen, unresolved.contains(endpoint.address),
        beside.contains(where: { outcomes[$0] ?? .unreachable != .unreachable })
      {
        probe.isUnresolved = true
      }
      return probe
    }
    return ofVIPs
      + targets.compactMap { member, endpoint in
        let listens = binds.contains(
          Endpoint(address: endpoint.address.family == .v4 ? .anyV4 : .anyV6, port: endpoint.port))
        return outcomes[endpoint].map {
          ListenerProbe(member: member, port: endpoint.port, isOpen: $0 == .open || $0 == .refused && !listens)
        }
      }
  }
}
