// An override belongs to the names of a pool and a server. So a rename would send clients to a server that is out of service,
// or return an enabled server to the file's `maintenance`.

internal import APIModel
package import AgentKit
package import Control
internal import Primitives
package import Settings

package struct RenamedServers {
  package private(set) var risks: [Risk] = []

  package init(from before: Configuration, to after: Configuration, orders: [ServerOrder]) {
    if orders.isEmpty { return }
    let (earlier, later) = (before.serversByName, after.serversByName)
    let ordered: [[String]: [ServerOrder]] = Dictionary(grouping: orders) { [$0.pool, $0.server] }
    let added = Dictionary(
      grouping: after.pools.flatMap { pool in
        pool.servers.filter { earlier[[pool.name, $0.name]] == nil }.map { (pool: pool.name, server: $0) }
      }, by: \.server.endpoint)
    func serves(_ server: ServerConfiguration, in pool: String) -> Bool {
      let order: ServerOrder? = ordered[[pool, server.name]]?.first
      return server.administration(under: order) == .ready && order?.weight != 0
    }
    for order in orders where later[[order.pool, order.server]] == nil {
      guard let old = earlier[[order.pool, order.server]] else { continue }
      let (name, served) = ("\(order.pool)/\(order.server)", serves(old, in: order.pool))
      for (pool, new) in added[old.endpoint] ?? [] where new.hostName == old.hostName && new.weight > 0 {
        guard serves(new, in: pool) != served else { continue }
        if !served {
          risks.append(
            Risk(
              .overrideLost,
              "server \(name) is out of service, but would get clients again as \(pool)/\(new.name)",
              remedy: "rename it after its maintenance"))
        } else if old.startsInMaintenance, new.startsInMaintenance {
          risks.append(
            Risk(
              .overrideLost,
              "server \(name) is enabled, but would be in maintenance again as \(pool)/\(new.name)",
              remedy: "remove its key maintenance"))
        }
      }
    }
  }
}

extension Configuration {
  /// By the names of the pool and the server.
  var serversByName: [[String]: ServerConfiguration] {
    pools.reduce(into: [:]) { table, pool in
      for server in pool.servers { table[[pool.name, server.name]] = server }
    }
  }
}
