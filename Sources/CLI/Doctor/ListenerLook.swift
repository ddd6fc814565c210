// Rules of this host's firewall that would stop the clients of a listener, also on a standby that has none yet.

package import Control
internal import Kernel
internal import Primitives

package enum ListenerLook {
  /// Further ports of one listener are not judged.
  private static let maximumPortCount = 64

  /// The ports of this host's programs that a VIP would serve, other than DHCP's and the cluster's own.
  static func listeningPorts(beside cluster: ElectorConfiguration) -> [TransportPort] {
    let all: [TransportPort] = [false, true].flatMap { isUDP in
      ((try? ConnectionTable.listeners(isUDP: isUDP)) ?? []).filter(\.address.isUnspecified).map {
        TransportPort($0.port, isUDP: isUDP)
      }
    }
    let served: Set<TransportPort> = Set(all).filter {
      ![68, 546, cluster.group.port].contains($0.number) && $0.number < 32_768
    }
    return Array(served.sorted { $0.number < $1.number }.prefix(maximumPortCount))
  }

  /// The other members' balancers connect to the servers on this member.
  static func judge(_ firewall: Firewall, serversIn pools: [PoolConfiguration], _ cluster: ElectorConfiguration)
    -> [Finding]
  {
    guard let own: IPAddress = cluster.members.first(where: { $0.name == cluster.node })?.address else { return [] }
    let peer: IPAddress? = cluster.members.first { $0.name != cluster.node && $0.role == .voter }?.address
    let ports: Set<UInt16> = Set(pools.flatMap(\.servers).filter { $0.endpoint.address == own }.map(\.endpoint.port))
      .subtracting([0])
    return ports.sorted().prefix(maximumPortCount).compactMap { port in
      firewall.finding(
        about: FirewallPacket(
          hook: .input, interface: cluster.interfaces[0], source: peer, destination: own, transport: .tcp(port: port)),
        "other members' connections to the server at port \(port)", level: .warning,
        remedy: "allow TCP port \(port) from the members")
    }
  }

  package static func judge(
    _ firewall: Firewall, _ listeners: [ListenerConfiguration], _ vips: [VIPConfiguration],
    services: [LeasedService] = [], listening: [TransportPort] = []
  ) -> [Finding] {
    func judge(
      _ port: TransportPort, _ address: IPAddress, _ vip: VIPConfiguration, _ what: String,
      _ level: Finding.Level = .failure
    ) -> Finding? {
      let packet: FirewallPacket = FirewallPacket(
        hook: .input, interface: vip.interface, source: nil, destination: address,
        transport: port.isUDP ? .udp(port: port.number) : .tcp(port: port.number))
      return firewall.finding(
        about: packet, "\(what) at \(Endpoint(address: address, port: port.number))", level: level,
        remedy: "allow \(port.isUDP ? "UDP" : "TCP") port \(port.number) to the VIPs")
    }
    var findings: [Finding?] = []
    for vip in vips {
      let address: IPAddress = vip.addresses[0].address
      findings.append(
        vip.reach?.probePort.flatMap { judge(TransportPort($0), address, vip, "the cloud's probes of VIP \(vip.name)") }
      )
      // These ports may be closed on purpose.
      var ports: [TransportPort] = services.filter { $0.vip == vip.name }.flatMap(\.ports).map { TransportPort($0) }
      for case .port(let port) in vip.requires.map(\.kind) { ports.append(port) }
      findings += ports.map { judge($0, address, vip, "the clients of VIP \(vip.name)", .warning) }
      guard ports.isEmpty, listeners.isEmpty, vip.steering == nil else { continue }
      findings += listening.compactMap { judge($0, address, vip, "the clients of a program", .note) }.prefix(4).map(
        Optional.some)
    }
    for listener in listeners {
      var all: [Finding] = []
      for bind in listener.bind.prefix(maximumPortCount) {
        for vip in vips {
          all += vip.addresses.map(\.address).filter {
            $0 == bind.address || bind.address.isUnspecified && $0.family == bind.address.family
          }
          .compactMap { judge(TransportPort(bind.port), $0, vip, "client connections to listener \(listener.name)") }
        }
      }
      guard var worst: Finding = all.max(by: { $0.level < $1.level }) else { continue }
      worst.closed = all.flatMap(\.closed)
      let ports: [String] = Set(worst.closed.compactMap(\.transport.port)).sorted().map(String.init)
      if ports.count > 1 { worst.remedy = "allow TCP port \(Spoken.list(ports)) to the VIPs" }
      findings.append(worst)
    }
    return findings.compactMap(\.self)
  }
}
