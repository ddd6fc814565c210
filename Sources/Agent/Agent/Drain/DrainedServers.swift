// Finds the drained servers whose connections have outlasted `timeouts.drain`. Watches and pooled connections never end by
// themselves, so a drain would always wait for its deadline.

package import Control
package import Primitives

package struct DrainedServers: Sendable {
  package struct Server: Hashable, Sendable {
    package let pool: String
    package let name: String
  }

  /// Between two resets of one server. Clients with affinity may still arrive after the first.
  private static let repeatInterval: TimeSpan = .seconds(1)

  private var drained: [Server: (since: Instant, resetAt: Instant?)] = [:]

  package init() {}

  /// Returns the servers to reset now. A reset knows no listeners, so a pool waits for the most patient of its listeners.
  package mutating func overdue(
    in pools: [PoolStatus], of balancer: BalancerConfiguration, switches: [RouteSwitch], now: Instant
  ) -> [Server] {
    let before = exchange(&drained, with: [:])
    guard balancer.listeners.contains(where: { $0.timeouts.drain != nil }) else { return [] }
    var overdue: [Server] = []
    for pool in pools {
      for status in pool.servers where status.state == .drain || status.state == .maint {
        let server: Server = Server(pool: pool.name, name: status.name)
        let (since, resetAt): (Instant, Instant?) = before[server] ?? (now, nil)
        drained[server] = (since, resetAt)
        guard status.connections > 0, now - (resetAt ?? now - Self.repeatInterval) >= Self.repeatInterval,
          let limit: TimeSpan = Self.limit(of: pool.name, balancer, switches), now - since >= limit
        else { continue }
        drained[server]?.resetAt = now
        overdue.append(server)
      }
    }
    return overdue
  }

  private static func limit(of pool: String, _ balancer: BalancerConfiguration, _ switches: [RouteSwitch]) -> TimeSpan?
  {
    // Connections from before a switch may still be open.
    let limits: [TimeSpan?] = (balancer.listeners + switches.applied(to: balancer.listeners, balancer.pools)).filter {
      $0.pools.contains { balancer.pools.standIns(behind: $0).contains { $0.name == pool } }
    }.map(\.timeouts.drain)
    return limits.contains(nil) ? nil : limits.compactMap { $0 }.max()
  }
}
