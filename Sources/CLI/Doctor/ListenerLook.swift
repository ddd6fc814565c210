// The flows of clients to listeners, VIPs and servers, also on a standby that has no clients yet.

internal import Control
internal import FirewallRules
internal import Primitives

enum ListenerLook {
  /// Further closed ports of programs that no VIP follows are not named.
  private static let namedPorts: Int = 4
  private static let toVIPs: String = "to the VIPs"

  /// The other members' balancers connect to the servers on this member.
  static func flows(toServersIn pools: [PoolConfiguration], _ cluster: ElectorConfiguration) -> [FirewallFlow] {
    guard let own: IPAddress = cluster.ownAddresses.first else { return [] }
    let peer: IPAddress? = cluster.members.first { $0.name != cluster.node && $0.role == .voter }?.address
    let ports: Set<UInt16> = Set(pools.flatMap(\.servers).filter { $0.endpoint.address == own }.map(\.endpoint.port))
    return ports.subtracting([0]).sorted().map {
      FirewallFlow(
        "other members' connections to the server", TransportPort($0), at: own, on: cluster.interfaces[0], from: peer,
        level: .warning, way: "from the members")
    }
  }

  static func flows(
    of listeners: [ListenerConfiguration], _ cluster: ElectorConfiguration, interface: (IPAddress) -> String?
  ) -> [FirewallFlow] {
    flows(of: listeners, vips: cluster.vips, own: cluster.ownAddresses, interface: interface)
  }

  /// A bind that no VIP serves is judged at the host's own address, where it may be closed on purpose.
  static func flows(
    of listeners: [ListenerConfiguration], vips: [VIPConfiguration], own: [IPAddress], interface: (IPAddress) -> String?
  ) -> [FirewallFlow] {
    var flows: [FirewallFlow] = []
    for listener in listeners {
      let subject: String = "client connections to listener \(listener.name)"
      for bind in listener.bind {
        let port: TransportPort = TransportPort(bind.port)
        func serves(_ address: IPAddress) -> Bool {
          address == bind.address || bind.address.isUnspecified && address.family == bind.address.family
        }
        let atVIPs: [FirewallFlow] = vips.flatMap { vip in
          vip.addresses.map(\.address).filter(serves).map {
            FirewallFlow(subject, port, at: $0, on: vip.interface, level: .failure, way: toVIPs)
          }
        }
        flows += atVIPs
        guard atVIPs.isEmpty else { continue }
        for address in bind.address.isUnspecified ? own.filter(serves) : [bind.address] {
          guard let name: String = interface(address) else { continue }
          flows.append(FirewallFlow(subject, port, at: address, on: name, level: .warning, way: "to \(address)"))
        }
      }
    }
    return flows
  }

  /// One warning for each listener whose clients NAT takes elsewhere, as for a container's published port.
  static func redirected(_ flows: [FirewallFlow], by firewall: Firewall) -> [Finding] {
    var named: Set<String> = []
    return flows.compactMap { (flow: FirewallFlow) -> Finding? in
      guard let rule: String = firewall.rule(translating: flow.packet), named.insert(flow.subject).inserted else {
        return nil
      }
      return Finding(
        .firewall, .warning, "\(rule) redirects \(flow.what)",
        "remove that rule or exempt this address, unless these clients should bypass the listener")
    }
  }

  /// A VIP has the ports of its services and requirements, or else those of the program that it follows.
  static func flows(ofVIPs cluster: ElectorConfiguration, _ sockets: [ProgramSocket]) -> [FirewallFlow] {
    cluster.vips.flatMap { (vip: VIPConfiguration) -> [FirewallFlow] in
      var flows: [FirewallFlow] = []
      if let port: UInt16 = vip.reach?.probePort {
        var probe: FirewallFlow = FirewallFlow(
          "the cloud's probes of VIP \(vip.name)", TransportPort(port), at: vip.addresses[0].address, on: vip.interface,
          level: .failure, way: toVIPs)
        // The probes come from the provider's networks.
        probe.levelInDoubt = .note
        flows.append(probe)
      }
      // These ports may be closed on purpose.
      for port in ports(of: vip, cluster, sockets) {
        flows += vip.addresses.map {
          FirewallFlow(
            "the clients of VIP \(vip.name)", port, at: $0.address, on: vip.interface, level: .warning, way: toVIPs)
        }
      }
      return flows
    }
  }

  private static func ports(of vip: VIPConfiguration, _ cluster: ElectorConfiguration, _ sockets: [ProgramSocket])
    -> [TransportPort]
  {
    var named: [TransportPort] = cluster.services.filter { $0.vip == vip.name }.flatMap(\.ports).map {
      TransportPort($0)
    }
    named += vip.requiredPorts
    guard named.isEmpty else { return named }
    let followed: [ProgramSocket] = sockets.filter { $0.isFollowed(by: vip) && !$0.endpoint.address.isLoopback }
    let atVIP: [ProgramSocket] = followed.filter { serves($0, vip) }
    // Name servers bind each address singly, so they have no socket for the VIP on a standby.
    return ports(of: atVIP.isEmpty ? followed : atVIP, cluster)
  }

  private static func serves(_ socket: ProgramSocket, _ vip: VIPConfiguration) -> Bool {
    socket.endpoint.address.isUnspecified || vip.addresses.contains { $0.address == socket.endpoint.address }
  }

  /// Leaves out DHCP clients, the cluster's own port, and the ports that the kernel picks for outgoing datagrams.
  private static func ports(of sockets: [ProgramSocket], _ cluster: ElectorConfiguration) -> [TransportPort] {
    let unserved: [UInt16] = [68, 546, cluster.group.port]
    let all: [TransportPort] = Set(sockets.map(\.port)).sorted {
      $0.number == $1.number ? $1.isUDP && !$0.isUDP : $0.number < $1.number
    }
    return all.filter { !unserved.contains($0.number) && (!$0.isUDP || $0.number < 32_768) }
  }

  /// A note for each VIP whose clients' ports are unknown, unless the firewall would admit them at any port.
  static func unjudged(
    _ firewall: Firewall, _ cluster: ElectorConfiguration, _ listeners: [ListenerConfiguration],
    _ sockets: [ProgramSocket]
  )
    -> [Finding]
  {
    let bound: [IPAddress] = listeners.flatMap(\.bind).map(\.address)
    return cluster.vips.compactMap { (vip: VIPConfiguration) -> Finding? in
      let hasListener: Bool = vip.addresses.map(\.address).contains {
        bound.contains($0) || bound.contains($0.family == .v4 ? IPAddress.anyV4 : IPAddress.anyV6)
      }
      guard !hasListener, vip.steering?.hasDirectListeners != true, ports(of: vip, cluster, sockets).isEmpty else {
        return nil
      }
      func isClosed(_ port: TransportPort) -> Bool {
        let flow: FirewallFlow = FirewallFlow(
          "", port, at: vip.addresses[0].address, on: vip.interface, level: .note, way: toVIPs)
        return firewall.rule(against: flow.packet) != nil
      }
      let closed: [TransportPort] = ports(of: sockets.filter { serves($0, vip) }, cluster).filter(isClosed)
      // No rule opens port 0, so it stands for any port.
      guard !closed.isEmpty || isClosed(TransportPort(0)) else { return nil }
      let named: String = Spoken.list(closed.prefix(namedPorts).map(\.description))
      return Finding(
        .firewall, .note,
        "the clients of VIP \(vip.name) were not checked, because their ports are unknown; "
          + (closed.isEmpty
            ? "the firewall closes ports by default" : "programs listen at \(named), which the firewall closes"),
        "add {port: N} to the VIP's requires, and run afloat doctor again")
    }
  }
}
