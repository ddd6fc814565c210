// Hides failed checks that do not prove a server's failure. A flow that has moved to another server never returns.

package import Control
package import Primitives

package struct CheckFilter: Sendable {
  private typealias Servers = [String: ServerStatus]

  /// The balancer's status is up to this old.
  private static let statusAge = TimeSpan.milliseconds(500)

  /// By pool and server: the last passed check, and when a status last showed it.
  private var passes: [String: [String: (passedAt: Instant, seenAt: Instant)]] = [:]
  /// Both by pool. `assumed` has the earlier states of the servers that failed while this node seemed to be cut off.
  private var beforeIsolation: [String: Servers] = [:]
  private var assumed: [String: Servers] = [:]
  private var aloneAt = Instant(nanoseconds: 0)

  package init() {}

  /// `isAlone` says that there are other voters, and that this node hears none of them.
  package mutating func filter(_ statuses: [PoolStatus], of pools: [PoolConfiguration], isAlone: Bool, now: Instant)
    -> [PoolStatus]
  {
    let working = Set(statuses.filter { $0.servers.contains { $0.state == .up || $0.state == .backup } }.map(\.name))
    let before = exchange(&self, with: Self())
    aloneAt = isAlone ? now : before.aloneAt
    var filtered: [PoolStatus] = []
    for var status in statuses {
      let (name, chain) = (status.name, pools.standIns(behind: status.name))
      guard let check = chain.first?.check else { continue }
      let retry = check.fast + check.timeout
      // A draining server shows only its last check, so it gets the time that `fall` checks would take.
      keepPasses(in: &status, from: before, for: retry * Int64(check.fall - 1), now: now)
      // A check that began in isolation may fail after the return.
      let wasAlone = isAlone || before.beforeIsolation[name] != nil && now - aloneAt < check.timeout + Self.statusAge
      if wasAlone, !chain.contains(where: { working.contains($0.name) }) {
        assume(before.beforeIsolation[name], in: &status)
      } else if !isAlone, now - aloneAt < check.down + retry * Int64(check.rise) + Self.statusAge {
        // A node that returns may get the VIP at once, but its checks find the servers later, and one by one.
        assume(before.assumed[name], in: &status)
      }
      beforeIsolation[name] = wasAlone ? before.beforeIsolation[name] : status.byName
      filtered.append(status)
    }
    return filtered
  }

  private mutating func keepPasses(in pool: inout PoolStatus, from before: Self, for span: TimeSpan, now: Instant) {
    for (index, server) in pool.servers.enumerated() {
      if let passedAt = server.passedAt {
        passes[pool.name, default: [:]][server.name] = (passedAt, now)
      } else if let last = before.passes[pool.name]?[server.name], now - last.seenAt < span {
        passes[pool.name, default: [:]][server.name] = last
        pool.servers[index].passedAt = last.passedAt
      }
    }
  }

  private mutating func assume(_ earlier: Servers?, in pool: inout PoolStatus) {
    for (index, server) in pool.servers.enumerated() {
      guard let old = earlier?[server.name], old.endpoint == server.endpoint else { continue }
      if server.state == .drain {
        pool.servers[index].passedAt = server.passedAt ?? old.passedAt
      } else if server.state == .down, old.state == .up || old.state == .backup {
        pool.servers[index].state = old.state
      } else {
        continue
      }
      assumed[pool.name, default: [:]][server.name] = old
    }
  }
}
