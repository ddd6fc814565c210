// If the heartbeats' network falls silent, a pair keeps a group on its earlier holder. Only a gateway on that network can tell the
// holder that its own port is the silent one.

package import Control
internal import Kernel
internal import Primitives

package enum GroupLook {
  /// - Parameter probesGateway: the agent probes a gateway on that VIP's interface, and acts on its silence.
  package static func judge(_ cluster: ElectorConfiguration, probesGateway: (VIPConfiguration) -> Bool) -> [Finding] {
    guard cluster.members.count == 2, cluster.members.allSatisfy({ $0.role == .voter }), cluster.aloneAfter > .zero,
      cluster.interfaces.count == 1, let interface: String = cluster.interfaces.first
    else { return [] }
    return Set(cluster.vips.compactMap(\.group)).sorted().compactMap { (group: String) -> Finding? in
      let vips: [VIPConfiguration] = cluster.vips.filter { $0.group == group }
      let inner: [VIPConfiguration] = vips.filter { $0.interface == interface }
      let hasOuter: Bool = vips.contains { $0.interface != interface && $0.announcement == .arp }
      guard hasOuter, !inner.isEmpty, !inner.contains(where: probesGateway) else { return nil }
      return Finding(
        .interfaces, .warning,
        "group \(group) stays on a holder whose \(interface) fails but keeps its carrier: "
          + "without the check of a gateway there, two members cannot tell which one is cut off",
        "add a third member on that network, such as a witness (afloat invite --member --witness)")
    }
  }

  /// `heedsPaths`: the checks of links and gateways may move a VIP.
  static func look(_ network: NetworkFacts, _ cluster: ElectorConfiguration, heedsPaths: Bool) -> [Finding] {
    let floating: Set<IPAddress> = Set(cluster.vips.flatMap(\.addresses).map(\.address))
    return judge(cluster) { (vip: VIPConfiguration) -> Bool in
      guard heedsPaths, let index: UInt32 = network[vip.interface]?.link.index else { return false }
      return vip.addresses.contains { (prefix: AddressPrefix) -> Bool in
        guard let route: DefaultRoute = defaultRoute(from: prefix.address), let gateway: IPAddress = route.gateway
        else { return false }
        return route.interface == index && !floating.contains(gateway)
      }
    }
  }

  private static func defaultRoute(from address: IPAddress) -> DefaultRoute? {
    do {
      let netlink: NetlinkConnection = try NetlinkConnection()
      return DefaultRoute(from: address, netlink)
    } catch {
      return nil
    }
  }
}
