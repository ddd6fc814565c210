// The flows of direct listeners that pass this node. The balancer never sees them, so its statistics lack them.

package import Control

package struct DirectFigures: Equatable, Sendable {
  package var listeners: [ListenerFigures] = []
  /// Both by pool and server.
  package var live: [String: [String: Int]] = [:]
  package var totals: [String: [String: UInt64]] = [:]
  /// For drains, a server counts as used until a scan proves otherwise.
  package var flows: [String: [String: Int]] = [:]
  /// By pool: the servers that other voters keep for their flows.
  package var awaitedServers: [String: Set<String>] = [:]

  package init() {}
}

extension BalancerFigures {
  package func adding(_ direct: DirectFigures?) -> Self {
    guard let direct else { return self }
    var sum = self
    sum.listeners += direct.listeners.filter { one in !listeners.contains { $0.name == one.name } }
    for (index, pool) in pools.enumerated() where direct.totals[pool.name] != nil {
      for (place, server) in pool.servers.enumerated() {
        sum.pools[index].servers[place].connections += direct.live[pool.name]?[server.name] ?? 0
        sum.pools[index].servers[place].requests &+= direct.totals[pool.name]?[server.name] ?? 0
      }
    }
    return sum
  }
}
