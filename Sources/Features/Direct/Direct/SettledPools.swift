// The servers' states by which tables are built. A new balancer learns them one by one, and such a partial view would move flows.

package import Control
package import Primitives

package struct SettledPools: Sendable {
  /// After this time, servers without a first result count as unavailable.
  private static let timeout = TimeSpan.seconds(10)

  /// By pool.
  package private(set) var servers: [String: [ServerStatus]] = [:]
  private var waitingSince: [String: Instant] = [:]
  private var outdated: Set<String> = []
  /// By pool. A status that is no newer than the change may show the previous servers.
  private var changes: [String: (at: Instant, endpoints: [Endpoint])] = [:]

  package init() {}

  func awaitsChecks(of pool: String) -> Bool { servers[pool] == nil || outdated.contains(pool) }

  /// The balancer already has the new pools. `now` is on the clock of `follow`'s `statusAt`.
  package mutating func noteReload(from before: [PoolConfiguration], to after: [PoolConfiguration], now: Instant) {
    for pool in after where !before.contains(pool) { changes[pool.name] = (now, pool.servers.map(\.endpoint)) }
  }

  /// `pools` is nil while the balancer is down.
  package mutating func follow(_ pools: [PoolStatus]?, statusAt: Instant?, named names: Set<String>, now: Instant) {
    servers = servers.filter { names.contains($0.key) }
    let waited = exchange(&waitingSince, with: [:])
    if let statusAt { changes = changes.filter { statusAt <= $0.value.at } }
    outdated = Set(changes.keys)
    for pool in pools ?? [] where names.contains(pool.name) {
      // A pool's first table must not have former servers. A pool in use keeps them until the new ones are checked.
      if servers[pool.name] == nil, let configured: [Endpoint] = changes[pool.name]?.endpoints,
        pool.servers.contains(where: { !configured.contains($0.endpoint) })
      {
        continue
      }
      let serving = servers[pool.name].map { Set($0.filter { $0.state == .up }.map(\.endpoint.address)) }
      // Without a usable server, the previous table is better than an empty one.
      let isEmpty = !pool.servers.contains { $0.state.takesNewClients(weight: $0.weight) }
      let isPartial = pool.servers.contains {
        $0.state == .starting && (isEmpty || serving?.contains($0.endpoint.address) != false)
      }
      if isPartial || pool.isBeingLookedUp {
        let since = waited[pool.name] ?? now
        waitingSince[pool.name] = since
        if now - since < Self.timeout {
          outdated.insert(pool.name)
          continue
        }
      }
      servers[pool.name] = pool.servers
    }
  }
}
