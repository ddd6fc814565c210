// Members probe each other's listeners, so that a standby behind a closed firewall is found before a failover.

internal import APIModel
internal import Control
internal import Dispatch
internal import Kernel
package import Primitives

/// One member's result for one port at another member's own address, or at a VIP that the other holds.
package struct ListenerProbe: Codable, Hashable, Sendable {
  /// A round probes only the first members and the lowest ports.
  package static let maximumMemberCount = 8
  package static let maximumPortCount = 16
  /// Of one holder's VIPs.
  static let maximumAddressCount = 2
  package static let interval = TimeSpan.seconds(3)
  /// Rounds are this far apart while nothing changes, so they trip no rate limit.
  package static let usualInterval: TimeSpan = .seconds(20)
  package static let timeout = TimeSpan.seconds(2)
  /// A member that has just started is probed, and has probed the others, within this time.
  package static let firstVerdict = TimeSpan.seconds(7)

  package var member: NodeName
  package var port: UInt16
  package var isOpen: Bool
  /// Nil at the member's own address.
  package var vip: IPAddress?
  /// No response to ARP came for the VIP, although the member responds in the same network.
  package var isUnresolved: Bool?

  package init(member: NodeName, port: UInt16, isOpen: Bool, vip: IPAddress? = nil) {
    self.vip = vip
    self.member = member
    self.port = port
    self.isOpen = isOpen
  }

  /// Blocks. A listener that is bound to a VIP alone refuses at the member's address, which proves that the firewall lets it pass.
  /// At the `served` ports of other programs, only the firewall is in question, so a refusal passes at the VIP too.
  package static func run(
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

  package static func cause(_ ports: Set<UInt16>) -> String {
    "its peers cannot reach TCP port \(ports.sorted().map(String.init).shortList)"
  }

  /// Ports that nobody reaches on one member, and somebody on another. A firewall may admit only the VIP or only certain clients,
  /// and then hides the port on all members alike. So a VIP's port counts only if a probe has `reached` it before.
  package static func closed(among probes: [ListenerProbe], reached before: Set<Endpoint> = []) -> [ListenerProbe] {
    let open = probes.filter(\.isOpen)
    return probes.filter { probe in
      let reached = open.filter { $0.port == probe.port }
      let there = reached.filter { $0.member == probe.member }
      if let vip = probe.vip {
        return before.contains(Endpoint(address: vip, port: probe.port)) && !there.contains { $0.vip == vip }
      }
      return there.isEmpty && reached.contains { $0.vip == nil }
    }
  }
}
