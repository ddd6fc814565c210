// Pools of replicas follow the roles: a member that is not a streaming replica, or lags too far, gets no new clients.

internal import API
internal import Control
internal import Intents
internal import Primitives

enum ServicePools {
  enum Exclusion { case outOfRole, dead }

  /// The servers that are out of their pool's role now.
  static func excluded(from pools: [PoolConfiguration], _ views: ServiceViews, dead: Set<NodeName>) -> [ServerName:
    Exclusion]
  {
    var all: [ServerName: Exclusion] = [:]
    for pool in pools {
      guard let wanted = pool.ofService, wanted.role == .replica else { continue }
      for server in pool.servers {
        guard let node = server.member, !views.isReplica(node, as: wanted) else { continue }
        all[ServerName(pool: pool.name, server: server.name)] =
          dead.contains(node) && views[node, wanted.service] == nil ? .dead : .outOfRole
      }
    }
    return all
  }

  /// A dead member counts as down, which resets its clients. An operator's own order for a server stays.
  static func orders(besides given: [ServerOrder], excluding excluded: [ServerName: Exclusion]) -> [ServerOrder] {
    let named = Set(given.map { ServerName(pool: $0.pool, server: $0.server) })
    let added = excluded.keys.filter { !named.contains($0) }.sorted().map {
      ServerOrder(pool: $0.pool, server: $0.server, administration: .ready)
    }
    return (given + added).map { order in
      var order = order
      switch excluded[ServerName(pool: order.pool, server: order.server)] {
      case .dead: order.isSilent = true
      case .outOfRole: if order.administration == .ready { order.administration = .maint }
      case nil: break
      }
      return order
    }
  }
}
