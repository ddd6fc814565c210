// The replicas' lag over time. Only a leader can measure it, so it becomes unknown soon after the leader's last report.

package import Control
package import Intents
package import Primitives

package struct ReplicaLags: Sendable {
  /// The last measurement holds this long, so an ordinary failover takes no replica out of its pools.
  package static let gracePeriod: TimeSpan = .seconds(5)
  /// A replica that exceeds `max_lag` for less than this time keeps its sessions.
  package static let staleTime: TimeSpan = .seconds(15)

  /// By service.
  private var measured: [String: (lags: [String: UInt64], at: Instant)] = [:]
  private var exceedsSince: [ServerName: Instant] = [:]

  package init() {}

  /// For `ServiceViews.recentLags`.
  package func recent(now: Instant) -> [String: [String: UInt64]] {
    measured.compactMapValues { now - $0.at <= Self.gracePeriod ? $0.lags : nil }
  }

  /// The servers that have stayed beyond their pool's `max_lag`. An unknown lag counts as beyond it.
  package func staleServers(now: Instant) -> Set<ServerName> {
    Set(exceedsSince.filter { now - $0.value >= Self.staleTime }.keys)
  }

  package mutating func update(_ views: ServiceViews, services: [String], pools: [PoolConfiguration], now: Instant) {
    measured = services.reduce(into: [:]) { all, name in
      all[name] = views.reportedLags(in: name).map { ($0, now) } ?? measured[name]
    }
    var views: ServiceViews = views
    views.recentLags = recent(now: now)
    let before: [ServerName: Instant] = exchange(&exceedsSince, with: [:])
    for pool in pools {
      guard let wanted: ServiceServers = pool.ofService, wanted.maxLag != nil else { continue }
      for server in pool.servers {
        // A promoted replica leaves the pool, but its sessions read the newest data.
        guard let node: NodeName = server.member, node != views.primary(of: wanted.service),
          !views.isReplica(node, as: wanted)
        else { continue }
        let name: ServerName = ServerName(pool: pool.name, server: server.name)
        exceedsSince[name] = before[name] ?? now
      }
    }
  }
}
