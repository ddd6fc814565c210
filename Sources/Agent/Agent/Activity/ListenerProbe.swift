// Members probe each other's listeners, so that a standby behind a closed firewall is found before a failover.

internal import API
internal import APIModel
internal import Control
internal import Dispatch
internal import Kernel
package import Primitives

/// One member's result for one port at another member's own address, or at a VIP that the other holds.
package struct ListenerProbe: Codable, Hashable, Sendable {
  /// A round probes only the first members and the lowest ports.
  static let maximumMemberCount = 8
  static let maximumPortCount = 16
  /// Of one holder's VIPs.
  static let maximumAddressCount = 2
  static let interval = TimeSpan.seconds(3)
  static let timeout = TimeSpan.seconds(2)
  /// A member that has just started is probed, and has probed the others, within this time.
  static let firstVerdict = TimeSpan.seconds(7)

  package var member: NodeName
  package var port: UInt16
  package var isOpen: Bool
  /// Nil at the member's own address.
  package var vip: IPAddress?

  package init(member: NodeName, port: UInt16, isOpen: Bool, vip: IPAddress? = nil) {
    self.vip = vip
    self.member = member
    self.port = port
    self.isOpen = isOpen
  }

  /// Blocks. A listener that is bound to a VIP alone refuses at the member's address, which proves that the firewall lets it pass.
  static func run(
    _ members: [(name: NodeName, address: IPAddress)], binds: [Endpoint], held: [NodeName: [IPAddress]]
  ) -> [ListenerProbe] {
    let ports = Set(binds.map(\.port)).sorted().prefix(maximumPortCount)
    let targets = members.prefix(maximumMemberCount).flatMap { member in
      ports.map { (member.name, Endpoint(address: member.address, port: $0)) }
    }
    // A probe of a VIP in another network would leave by a router.
    let networks = NetlinkConnection.ownNetworks().values.joined()
    let atVIPs = members.prefix(maximumMemberCount).flatMap { member in
      let near = (held[member.name] ?? []).filter { vip in networks.contains { $0.contains(vip) } }
      return near.prefix(maximumAddressCount).flatMap { vip in
        ports.filter { port in binds.contains { $0.port == port && $0.address.receives(at: vip) } }
          .map { (member.name, Endpoint(address: vip, port: $0)) }
      }
    }
    let outcomes = PortProbe.run((targets + atVIPs).map(\.1), timeout: timeout)
    let ofVIPs = atVIPs.compactMap { member, endpoint in
      outcomes[endpoint].map {
        ListenerProbe(member: member, port: endpoint.port, isOpen: $0 == .open, vip: endpoint.address)
      }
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

  static func cause(_ ports: Set<UInt16>) -> String {
    "its peers do not reach TCP port \(ports.sorted().map(String.init).shortList)"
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

extension ClusterRequests {
  /// Until the task is cancelled. A member with another file may have other listeners, so it is left out.
  func probeListeners() async {
    while (try? await Task.sleep(for: .milliseconds(ListenerProbe.interval.milliseconds))) != nil {
      let seen = controls.view.elector?.members ?? []
      let alike = seen.filter { $0.state == .alive && $0.configurationDigest == plan.cluster.digest }.map(\.name)
      let members = probedAddresses(
        of: plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node && alike.contains($0.name) })
      let binds = bindsOfVIPs ?? []
      guard !members.isEmpty, !binds.isEmpty else {
        listenerProbes = []
        continue
      }
      let held = heldAddresses
      let (results, continuation) = AsyncStream.makeStream(of: [ListenerProbe].self)
      probing.async {
        continuation.yield(ListenerProbe.run(members, binds: binds, held: held))
        continuation.finish()
      }
      for await probes in results { listenerProbes = probes }
    }
  }

  /// The cluster's first interface, unless the clients of all VIPs come by others.
  var probedInterface: String? {
    let used = plan.cluster.vips.filter { vip in !plan.services.contains { $0.vip == vip.name } }.map(\.interface)
    return used.first { $0 == plan.cluster.interfaces.first } ?? used.first ?? plan.cluster.interfaces.first
  }

  private func probedAddresses(of members: [MemberConfiguration]) -> [(name: NodeName, address: IPAddress)] {
    guard let interface = probedInterface, interface != plan.cluster.interfaces.first else {
      return members.map { ($0.name, $0.address) }
    }
    let networks = NetlinkConnection.ownNetworks()[interface] ?? []
    return members.compactMap { member in
      otherAddresses.byMember[member.name]?.first { address in networks.contains { $0.contains(address) } }
        .map { (member.name, $0) }
    }
  }

  /// The listeners' addresses that get the clients of VIPs; nil while this node could hold none.
  var bindsOfVIPs: [Endpoint]? {
    let vips = Set(plan.cluster.vips.flatMap { $0.addresses.map(\.address) })
    guard !vips.isEmpty, controls.view.adoption?.phase ?? .adopted == .adopted else { return nil }
    return (plan.balancer?.listeners ?? []).flatMap(\.bind).filter {
      $0.address.isUnspecified || vips.contains($0.address)
    }
  }

  /// By holder. A VIP whose connections this node keeps would lead back here.
  private var heldAddresses: [NodeName: [IPAddress]] {
    let view = controls.view
    return (view.elector?.vips ?? []).reduce(into: [:]) { held, status in
      guard let holder = status.holder, !view.keptVIPs.contains(status.name),
        !plan.services.contains(where: { $0.vip == status.name })
      else { return }
      held[holder, default: []] += plan.cluster.vips.first { $0.name == status.name }?.addresses.map(\.address) ?? []
    }
  }
}
