// A handover keeps connections only where the members know each other's addresses.

internal import Control

extension Configuration {
  package var handoverWarnings: [String] {
    guard let cluster, cluster.members.count > 1 else { return [] }
    return vips.filter { vip in !cluster.interfaces.contains(vip.interface) && !services.contains { $0.vip == vip.name }
    }.map {
      "VIP \($0.name): a move, a drain or a restart ends its connections, because \($0.interface) is not in cluster.interface "
        + "(add it there, with each member's address on it)"
    }
  }
}
