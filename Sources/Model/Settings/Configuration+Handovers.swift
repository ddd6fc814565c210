// A handover keeps connections only where the members reach each other beside the VIP.

internal import Control
package import Primitives

extension Configuration {
  /// - Parameter own: as for `networkWarnings`.
  package func handoverWarnings(_ own: [String: [AddressPrefix]]) -> [String] {
    guard let cluster, cluster.members.count > 1 else { return [] }
    return carrierWarnings
      + vips.compactMap { vip in
        guard vip.announcement == .arp, !cluster.interfaces.contains(vip.interface),
          !services.contains(where: { $0.vip == vip.name }),
          let there = own[vip.interface], !vip.keepsConnectionsWithoutHeartbeats(members: cluster.members, own: there)
        else { return nil }
        return
          "VIP \(vip.name): a move, a drain or a restart drops its connections "
          + "(to keep them, add \(vip.interface) to cluster.interface, "
          + "and give each member an address on it, all in one subnet)"
      }
  }

  /// On a direct cable between two nodes, each loses its carrier when the other is switched off.
  private var carrierWarnings: [String] {
    guard let cluster, cluster.members.count == 2, let first = cluster.interfaces.first, cluster.interfaces.count == 1,
      let vip = vips.first(where: { $0.interface != first && $0.announcement != .arp })
        ?? vips.first(where: { $0.interface != first })
    else { return [] }
    let isProbed: Bool = vip.announcement == .arp && cluster.aloneAfter > .zero
    let harm: String = isProbed ? "a failover takes 3 to 4 s" : "no node can hold it"
    return [
      "VIP \(vip.name): \(harm) while \(first) has no carrier, and a direct cable loses its carrier when the other node is powered off "
        + "(add \(vip.interface) to cluster.interface)"
    ]
  }
}
