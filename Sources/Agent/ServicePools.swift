// Pools of replicas follow the roles: a member that is not a streaming replica, or lags too far, gets no new clients.

internal import API
internal import Control
internal import Intents
internal import Primitives

enum ServicePools {
  /// The servers that are out of their pool's role now.
  static func excluded(from pools: [PoolConfiguration], _ views: ServiceViews) -> Set<ServerName> {
    Set(
      pools.flatMap { pool -> [ServerName] in
        guard let wanted = pool.ofService, wanted.role == .replica else { return [] }
        return pool.servers.filter { $0.member.map { !views.isReplica($0, as: wanted) } ?? true }
          .map { ServerName(pool: pool.name, server: $0.name) }
      })
  }

  /// An operator's own order for such a server stays.
  static func orders(besides given: [ServerOrder], excluding excluded: Set<ServerName>) -> [ServerOrder] {
    var left = excluded
    let changed = given.map { order in
      var order = order
      if left.remove(ServerName(pool: order.pool, server: order.server)) != nil, order.administration == .ready {
        order.administration = .drain
      }
      return order
    }
    let added = left.map { ServerOrder(pool: $0.pool, server: $0.server, administration: .drain) }
    return changed + added.sorted { ($0.pool, $0.server) < ($1.pool, $1.server) }
  }
}
