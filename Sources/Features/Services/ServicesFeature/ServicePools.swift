// Pools of replicas follow the roles: a member that is not a streaming replica, or lags too far, gets no new clients.

internal import AgentKit
internal import Control
internal import Intents
internal import Primitives

enum ServicePools {
  /// The servers that are out of their pool's role now.
  /// - Parameter stale: see `ReplicaLags.staleServers`.
  static func excluded(
    from pools: [PoolConfiguration], _ views: ServiceViews, dead: Set<NodeName>, stale: Set<ServerName>
  )
    -> [ServerName: RoleExclusion]
  {
    var all: [ServerName: RoleExclusion] = [:]
    for pool in pools {
      guard let wanted = pool.ofService, wanted.role == .replica else { continue }
      for server in pool.servers {
        guard let node = server.member, !views.isReplica(node, as: wanted) else { continue }
        let name: ServerName = ServerName(pool: pool.name, server: server.name)
        let isDead: Bool = dead.contains(node) && views[node, wanted.service] == nil
        all[name] = stale.contains(name) ? .stale(isDead: isDead) : isDead ? .dead : .outOfRole
      }
    }
    return all
  }

  /// Why `node` would get no clients as the leader. A replica shows as `maint` anyway, which hides an operator's override.
  static func override(on node: NodeName, of service: String, in pools: [PoolConfiguration], _ intents: Intents)
    -> String?
  {
    let ofLeader = pools.filter { pool in
      pool.ofService?.service == service && pool.ofService?.role == .leader
        && pool.servers.contains { $0.name == node.text }
    }
    return ofLeader.first { intents.servers[ServerName(pool: $0.name, server: node.text)] != nil }.map {
      "\(node) gets no clients as the leader until you run `afloat server \($0.name)/\(node) ready`"
    }
  }

  /// Across sites there is no VIP, so the leader's pool lists every database, and all but the leader are excluded.
  /// A member that is cut off resets its sessions, which would read stale data and wait for commits.
  static func nonLeaders(in pools: [PoolConfiguration], _ views: ServiceViews, dead: Set<NodeName>, isCutOff: Bool)
    -> [ServerName: RoleExclusion]
  {
    var all: [ServerName: RoleExclusion] = [:]
    for pool in pools {
      guard let wanted = pool.ofService, wanted.role == .leader else { continue }
      let leader = views.leader(of: wanted.service)
      for node in pool.servers.compactMap({ NodeName($0.name) }) where node != leader {
        all[ServerName(pool: pool.name, server: node.text)] = isCutOff || dead.contains(node) ? .dead : .outOfRole
      }
    }
    return all
  }
}
