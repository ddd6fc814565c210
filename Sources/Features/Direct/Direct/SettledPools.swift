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
  /// A status that is no newer may show the pool's previous servers.
  private var changedAt: [String: Instant] = [:]

  package init() {}

  func awaitsChecks(of pool: String) -> Bool { servers[pool] == nil || outdated.contains(pool) }

  /// The balancer already has the new pools. `now` is on the clock of `follow`'s `statusAt`.
  package mutating func noteReload(from before: [PoolConfiguration], to after: [PoolConfiguration], now: Instant) {
    for pool in after where !before.contains(pool) { changedAt[pool.name] = now }
  }

  /// `pools` is nil while the balancer is down.
  package mutating func follow(_ pools: [PoolStatus]?, statusAt: Instant?, named names: Set<String>, now: Instant) {
    servers = servers.filter { names.contains($0.key) }
    let waited = exchange(&waitingSince, with: [:])
    changedAt = changedAt.filter { change in statusAt.map { $0 <= change.value } ?? true }
    outdated = Set(changedAt.keys)
    for pool in pools ?? [] where names.contains(pool.name) {
      // A pool in use follows every status, because an added server may bring pins from another pool.
      if servers[pool.name] == nil, changedAt[pool.name] != nil { continue }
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
