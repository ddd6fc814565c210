// Members probe each other's listeners, so that a standby behind a closed firewall is found before a failover.

internal import Control
internal import API
internal import Dispatch
internal import Kernel
package import Primitives

/// One member's result for one port at another member's own address, or at a VIP that the other holds.
package struct ListenerProbe: Codable, Hashable, Sendable {
  /// A round probes only the first members and the lowest ports.
  static let maximumMemberCount = 8
  static let maximumPortCount = 16
  static let interval = TimeSpan.seconds(3)
  static let timeout = TimeSpan.seconds(2)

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
    _ members: [MemberConfiguration], binds: [Endpoint], vips: Set<IPAddress>, held: [NodeName: AddressPrefix]
  ) -> [ListenerProbe] {
    let ofClients = binds.filter { $0.address.isUnspecified || vips.contains($0.address) }
    let ports = Set(ofClients.map(\.port)).sorted().prefix(maximumPortCount)
    let targets = members.prefix(maximumMemberCount).flatMap { member in
      ports.map { (member.name, Endpoint(address: member.address, port: $0)) }
    }
    // A VIP of another network may have no route from here.
    let atVIPs = members.prefix(maximumMemberCount).flatMap { member -> [(NodeName, Endpoint)] in
      guard let vip = held[member.name], vip.contains(member.address) else { return [] }
      let served = ports.filter { port in binds.contains { $0.port == port && $0.address.receives(at: vip.address) } }
      return served.map { (member.name, Endpoint(address: vip.address, port: $0)) }
    }
    let outcomes = PortProbe.run((targets + atVIPs).map(\.1), timeout: timeout)
    let ofVIPs = atVIPs.compactMap { member, endpoint in
      outcomes[endpoint].map {
        ListenerProbe(member: member, port: endpoint.port, isOpen: $0 == .open, vip: endpoint.address)
      }
    }
    return ofVIPs
      + targets.compactMap { member, endpoint in
        let listens = ofClients.contains(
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
  /// and then hides the port on all members alike. At a VIP the holder's own address is the comparison.
  package static func closed(among probes: [ListenerProbe]) -> [ListenerProbe] {
    let open = probes.filter(\.isOpen)
    return probes.filter { probe in
      let reached = open.filter { $0.port == probe.port }
      let there = reached.filter { $0.member == probe.member }
      if probe.vip != nil { return !there.isEmpty && !there.contains { $0.vip == probe.vip } }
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
      let members = plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node && alike.contains($0.name) }
      let vips = Set(plan.cluster.vips.flatMap { $0.addresses.map(\.address) })
      let binds =
        vips.isEmpty || controls.view.adoption?.phase ?? .adopted != .adopted
        ? [] : plan.balancer?.listeners.flatMap(\.bind) ?? []
      guard !members.isEmpty, !binds.isEmpty else {
        listenerProbes = []
        continue
      }
      let held = heldAddresses
      let (results, continuation) = AsyncStream.makeStream(of: [ListenerProbe].self)
      probing.async {
        continuation.yield(ListenerProbe.run(members, binds: binds, vips: vips, held: held))
        continuation.finish()
      }
      for await probes in results { listenerProbes = probes }
    }
  }

  /// One address of a VIP for each holder. A VIP whose connections this node keeps would lead back here.
  private var heldAddresses: [NodeName: AddressPrefix] {
    let view = controls.view
    return (view.elector?.vips ?? []).reduce(into: [:]) { held, status in
      guard let holder = status.holder, held[holder] == nil, !view.keptVIPs.contains(status.name),
        !plan.services.contains(where: { $0.vip == status.name })
      else { return }
      held[holder] = plan.cluster.vips.first { $0.name == status.name }?.addresses.first
    }
  }
}
