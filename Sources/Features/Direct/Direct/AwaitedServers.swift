// A server without its label stays in a pool only for its flows. A restarted voter learns of such servers from the other voters.

internal import Control
package import Primitives

package struct AwaitedServers: Sendable {
  /// By then the server's pins keep it in the pool, or this node cannot have the server.
  private static let timeout = TimeSpan.seconds(10)

  private var heardAt: [String: [String: Instant]] = [:]

  package init() {}

  /// By pool.
  package var names: [String: Set<String>] { heardAt.mapValues { Set($0.keys) } }

  package mutating func advance(heard: [String: Set<String>], now: Instant) {
    for (pool, names) in heard {
      for name in names { heardAt[pool, default: [:]][name] = now }
    }
    heardAt = heardAt.mapValues { $0.filter { now - $0.value < Self.timeout } }.filter { !$0.value.isEmpty }
  }

  package func areAll(in states: SettledPools) -> Bool {
    names.allSatisfy { pool, names in names.isSubset(of: (states.servers[pool] ?? []).map(\.name)) }
  }
}
