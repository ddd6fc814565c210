// Asks the kernel for the ways to the routers and to the members, and probes the VIPs. All of these calls block.

internal import AgentKit
internal import BGP
internal import Control
internal import Kernel
internal import Primitives

extension BGPPlan {
  private static let distant: [IPAddress] = DefaultRoute.targets(.v4) + DefaultRoute.targets(.v6)

  /// The interfaces of the default routes and of the sessions, including bridges and tunnels.
  func uplinks(of sessions: [Session], among links: [NetworkLink]) -> Set<String> {
    guard let netlink = try? NetlinkConnection() else { return [] }
    let ends = sessions.filter(\.isEstablished).compactMap { $0.neighbour?.split(separator: "%").last.map(String.init) }
    let distant = Self.distant.filter { far in vips.flatMap(\.addresses).contains { $0.address.family == far.family } }
    var indices: [UInt32] = []
    for address in distant + ends.compactMap({ IPAddress($0) }) where !address.isLinkLocal {
      indices += netlink.interfaces(towards: address)
    }
    return Set(links.filter { indices.contains($0.index) || ends.contains($0.name) }.map(\.name))
  }

  /// Unlike netlink, a socket does not wait for the kernel's rtnl lock.
  static func familiesWithDefaultRoute() -> Set<IPAddress.Family> {
    Set(distant.compactMap(source).map(\.family))
  }

  /// Linux 5.10 cannot set the tunnel's source, so the routes choose it. With several paths, that may be any uplink's address.
  func tunnelSources(among links: [NetworkLink]) -> [IPAddress] {
    guard vips.contains(where: { $0.handover == .offers }) else { return [] }
    let uplinks = Set(links.filter { $0.isUplink || $0.isAddressOnly }.map(\.index))
    let possible = ((try? NetlinkConnection().addresses()) ?? []).filter {
      !$0.isOurs && uplinks.contains($0.interface)
    }
    var seen = Set(members + vips.flatMap(\.addresses).map(\.address))
    let sources = (members.compactMap(Self.source) + possible.map(\.prefix.address)).filter {
      $0.family == members.first?.family && !$0.isLoopback && !$0.isLinkLocal && seen.insert($0).inserted
    }
    return sources.prefix(MemberReport.maximumAddressCount).sorted()
  }

  private static func source(towards target: IPAddress) -> IPAddress? {
    let raw = DatagramSocket.connect(to: SocketAddress(Endpoint(address: target, port: SteeringTunnel.port)))
    guard raw >= 0 else { return nil }
    defer { StreamSocket.close(raw) }
    return StreamSocket.localAddress(raw)?.address
  }

  /// A refusal proves the route too. An address that this host has gets no result, since its probe may not leave the host.
  static func probe(_ targets: [Endpoint]) -> [IPAddress: Bool] {
    let own = NetlinkConnection.ownAddresses()
    let remote = targets.filter { !own.contains($0.address) }
    let outcomes = PortProbe.run(remote, timeout: ListenerProbe.timeout)
    return remote.reduce(into: [:]) { $0[$1.address] = [.open, .refused].contains(outcomes[$1]) }
  }
}
