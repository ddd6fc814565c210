// Finds the servers that pools lose by the drain of a node, in the states that this node's balancer reports.

package import Control
package import Drains
package import Intents
package import Primitives

extension PoolLoss {
  /// By pool in the order of the configuration; only pools in use that the node has a working server of.
  /// `isDrained`: the node has its drain already, so its servers work if their checks pass.
  package static func losses(
    of node: NodeName, _ balancer: BalancerConfiguration, _ status: BalancerStatus, intents: Intents,
    drains: [NodeName: DrainIntent]? = nil, isDrained: Bool = false
  ) -> [PoolLoss] {
    let drains = drains ?? intents.drains
    let listeners = DrainOrders.switches(intents).applied(to: balancer.listeners, balancer.pools)
    let used = Set(listeners.flatMap(\.pools) + balancer.directPools)
    let seen = Dictionary(status.pools.map { ($0.name, $0.byName) }, uniquingKeysWith: { first, _ in first })
    /// Nil while it takes new clients, else why not. One of a node that is drained takes none soon.
    func obstacle(_ server: ServerConfiguration, in pool: String) -> String? {
      if let member = server.member, drains[member] != nil { return "\(server.name) is drained" }
      guard let known = seen[pool]?[server.name] else {
        return "\(server.name) has no health status yet"
      }
      if known.state.takesNewClients(weight: known.weight) {
        return known.exclusion == .ejected ? "\(server.name) is \(known.lastCheck)" : nil
      }
      switch known.state {
      case .down: return "\(server.name) is down" + (known.lastCheck.isEmpty ? "" : " (\(known.lastCheck))")
      case .drain: return "\(server.name) is drained"
      case .maint: return "\(server.name) is in maintenance"
      case .starting: return "\(server.name) has not passed a check yet"
      case .up, .backup: return "\(server.name) has weight 0"
      }
    }
    let ordered: [ServerName: ServerIntent] = intents.servers(in: balancer.pools)
    func wouldWork(_ server: ServerConfiguration, in pool: String) -> Bool {
      guard let known = seen[pool]?[server.name], known.passedAt != nil, known.weight > 0 else { return false }
      return ordered[ServerName(pool: pool, server: server.name)] ?? .ready == .ready
    }
    return balancer.pools.filter { used.contains($0.name) }.compactMap { pool in
      let own = pool.servers.filter { $0.member == node }
      guard
        own.contains(where: {
          isDrained ? wouldWork($0, in: pool.name) : obstacle($0, in: pool.name) == nil
        })
      else { return nil }
      let others = pool.servers.filter { $0.member != node }
      let missing = others.compactMap { obstacle($0, in: pool.name) }
      let standIn = listeners.fallbacks(of: pool.name, among: balancer.pools).first { standIn in
        standIn.servers.contains { $0.member != node && obstacle($0, in: standIn.name) == nil }
      }
      return PoolLoss(
        pool: pool.name, total: pool.servers.count, left: others.count - missing.count, missing: missing,
        standIn: standIn?.name, remedy: pool.sentinelRemedy)
    }
  }
}
