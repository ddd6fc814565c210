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
    func server(_ pool: String, _ name: String, in one: Configuration) -> ServerConfiguration? {
      one.pools.first { $0.name == pool }?.servers.first { $0.name == name }
    }
    func serves(_ server: ServerConfiguration, in pool: String) -> Bool {
      let order: ServerOrder? = orders.first { $0.pool == pool && $0.server == server.name }
      return server.administration(under: order) == .ready && order?.weight != 0
    }
    for order in orders where server(order.pool, order.server, in: after) == nil {
      guard let old = server(order.pool, order.server, in: before) else { continue }
      let (name, served) = ("\(order.pool)/\(order.server)", serves(old, in: order.pool))
      for pool in after.pools {
        for new in pool.servers where new.endpoint == old.endpoint && new.hostName == old.hostName && new.weight > 0 {
          guard server(pool.name, new.name, in: before) == nil, serves(new, in: pool.name) != served else { continue }
          if !served {
            risks.append(
              Risk(
                .overrideLost,
                "server \(name) is out of service, but would get clients again as \(pool.name)/\(new.name)",
                remedy: "rename it after its maintenance"))
          } else if old.startsInMaintenance, new.startsInMaintenance {
            risks.append(
              Risk(
                .overrideLost,
                "server \(name) is enabled, but would be in maintenance again as \(pool.name)/\(new.name)",
                remedy: "remove its key maintenance"))
          }
        }
      }
    }
  }
}
