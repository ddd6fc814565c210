// The parts of the configuration that a member's checks go by, and the lists that follow from them.

package import Control
package import Primitives

package struct CheckPlan: Sendable {
  package let cluster: ElectorConfiguration
  let balancer: BalancerConfiguration?
  let services: [ServiceConfiguration]
  let paths: PathsMode
  let cloud: CloudConfiguration?
  let directBinds: [DirectListener.Bind]
  /// The listeners' addresses that get the clients of VIPs; nil while this node could hold none.
  package let binds: [Endpoint]?
  /// A service's VIP follows its leader instead.
  let electedVIPs: [VIPConfiguration]
  /// The cluster's first interface, unless the clients of all VIPs come by others.
  let probedInterface: String?
  /// The VIPs whose clients go to the user's own programs.
  let plainVIPs: [VIPConfiguration]
  package let plainAddresses: Set<IPAddress>
  /// Clients may reach these VIPs' required ports at the VIP's own address.
  package let vipsWithPorts: [VIPConfiguration]
  /// By address: the ports that its VIP requires.
  let namedPorts: [IPAddress: Set<UInt16>]
  let hookedVIPs: Set<String>
  let served: ServedPools

  package init(
    cluster: ElectorConfiguration, balancer: BalancerConfiguration? = nil, binds: [Endpoint]? = [],
    services: [ServiceConfiguration] = [], paths: PathsMode = .act, cloud: CloudConfiguration? = nil,
    directBinds: [DirectListener.Bind] = []
  ) {
    (self.cluster, self.balancer, self.binds, self.services) = (cluster, balancer, binds, services)
    (self.paths, self.cloud, self.directBinds) = (paths, cloud, directBinds)
    served = ServedPools(balancer, vips: cluster.vips, binds: Set(binds ?? []))
    let elected: [VIPConfiguration] = cluster.vips.filter { vip in !services.contains { $0.vip == vip.name } }
    let used: [String] = elected.map(\.interface)
    let probed: String? = used.first { $0 == cluster.interfaces.first } ?? used.first ?? cluster.interfaces.first
    (electedVIPs, probedInterface, hookedVIPs) = (elected, probed, cluster.vips.hooked)
    plainVIPs = elected.filter { vip in
      guard paths != .off, let binds else { return false }
      return !vip.needsBalancer && vip.announcement == .arp && !vip.servers.areSteered && vip.interface == probed
        && !vip.addresses.contains { prefix in binds.contains { $0.address.receives(at: prefix.address) } }
    }
    plainAddresses = Set(plainVIPs.flatMap(\.addresses).map(\.address))
    vipsWithPorts = cluster.vips.filter {
      !$0.requiredPorts.isEmpty && !$0.needsBalancer && !$0.isTranslated(by: cloud)
    }
    namedPorts = cluster.vips.filter { !$0.requiredPorts.isEmpty }.reduce(into: [:]) { all, vip in
      for prefix in vip.addresses { all[prefix.address] = Set(vip.requiredPorts.map(\.number)) }
    }
  }

  var node: NodeName { cluster.node }
  var ownAddresses: [IPAddress] { cluster.members.first { $0.name == node }?.addresses ?? [] }
  package var checksPaths: Bool { paths != .off && cluster.isVoter && !cluster.vips.isEmpty }

  func isService(_ vip: VIPConfiguration) -> Bool { services.contains { $0.vip == vip.name } }

  /// Packets from these are no clients.
  package func memberAddresses(_ view: CheckView) -> [IPAddress] {
    cluster.members.flatMap(\.addresses) + view.otherAddresses.values.joined().sorted()
  }

  /// The living members with this node's file, and this node.
  func alikeMembers(_ view: CheckView) -> Set<NodeName> {
    let seen: [MemberStatus] = view.elector?.members ?? []
    return Set(seen.filter { $0.state == .alive && $0.configurationDigest == cluster.digest }.map(\.name) + [node])
  }

  /// The other voters, at their addresses on `probedInterface`. `networks` gives this host's networks on an interface.
  func probedMembers(_ view: CheckView, networks: (String) -> [AddressPrefix]) -> [ProbeRound.Member] {
    let peers: [MemberConfiguration] = cluster.members.filter { $0.role == .voter && $0.name != node }
    guard let interface: String = probedInterface, interface != cluster.interfaces.first else {
      return peers.map { ProbeRound.Member(name: $0.name, address: $0.address) }
    }
    let own: [AddressPrefix] = networks(interface)
    return peers.compactMap { member in
      view.otherAddresses[member.name]?.first { address in own.contains { $0.contains(address) } }
        .map { ProbeRound.Member(name: member.name, address: $0) }
    }
  }
}
