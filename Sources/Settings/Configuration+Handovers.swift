// A handover keeps connections only where the members reach each other beside the VIP.

internal import Control
package import Primitives

extension Configuration {
  /// - Parameter own: as for `networkWarnings`.
  package func handoverWarnings(_ own: [String: [AddressPrefix]]) -> [String] {
    guard let cluster, cluster.members.count > 1 else { return [] }
    return vips.compactMap { vip in
      guard !cluster.interfaces.contains(vip.interface), !services.contains(where: { $0.vip == vip.name }),
        let there = own[vip.interface], !vip.keepsConnectionsWithoutHeartbeats(members: cluster.members, own: there)
      else { return nil }
      return
        "VIP \(vip.name): a move, a drain or a restart ends its connections (add \(vip.interface) to cluster.interface, "
        + "with an address of each member in one network)"
    }
  }
}
