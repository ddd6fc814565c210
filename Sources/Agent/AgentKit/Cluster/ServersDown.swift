// Words for the operator who gives a node work again: the servers of that node that are down.

internal import Control
internal import Drains
internal import Intents
internal import Kernel
package import Primitives

package struct ServersDown {
  package var words: [String] = []
  /// The balancer has not followed the end of the drain yet, or its first checks since then have no verdict.
  package var isPassing = false
}

extension ClusterReading {
  package func serversDown(of node: NodeName) -> ServersDown {
    var down = ServersDown()
    let ordered = intents.servers(in: plan.balancer?.pools ?? [])
    // The roles of a service decide about the servers of its pools.
    for pool in plan.balancer?.pools ?? [] where pool.ofService == nil {
      guard let status: PoolStatus = controls.view.balancer?.pools.first(where: { $0.name == pool.name }) else {
        continue
      }
      for server in pool.servers where server.member == node {
        guard let state = status.servers.first(where: { $0.name == server.name }) else { continue }
        switch state.state {
        case .down where pool.excuses(server.name, in: status): break
        case .down:
          let cause = state.lastCheck.isEmpty ? "" : " (\(state.lastCheck))"
          down.words.append("\(pool.name)/\(server.name) is down\(cause)")
        case .drain, .maint:
          if ordered[ServerName(pool: pool.name, server: server.name)] == nil { down.isPassing = true }
        case .starting:
          down.words.append("\(pool.name)/\(server.name) has not passed a check yet")
          down.isPassing = true
        case .up, .backup: break
        }
      }
    }
    return down
  }
}
