// The servers' states by which tables are built. A new balancer learns them one by one, and such a partial view would move flows.

package import Control
package import Primitives

package struct SettledPools: Sendable {
  /// After this time, servers without a first result count as unavailable.
  private static let timeout = TimeSpan.seconds(10)
  /// After a reload, the balancer's status may show a pool's previous servers for so long.
  private static let statusLag: TimeSpan = .seconds(1)

  /// By pool.
  package private(set) var servers: [String: [ServerStatus]] = [:]
  private var waitingSince: [String: Instant] = [:]
  private var outdated: Set<String> = []
  private var changedAt: [String: Instant] = [:]

  package init() {}

  func awaitsChecks(of pool: String) -> Bool { servers[pool] == nil || outdated.contains(pool) }

  package mutating func noteChange(of pool: String, now: Instant) { changedAt[pool] = now }

  /// `pools` is nil while the balancer is down.
  package mutating func follow(_ pools: [PoolStatus]?, named names: Set<String>, now: Instant) {
    servers = servers.filter { names.contains($0.key) }
    let waited = exchange(&waitingSince, with: [:])
    changedAt = changedAt.filter { now - $0.value < Self.statusLag }
    outdated = Set(changedAt.keys)
    for pool in pools ?? [] where names.contains(pool.name) {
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
