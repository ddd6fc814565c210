// Pins name a server by its address. The voters remember and exchange the names, so a pin follows its server to another address.

internal import Control
package import Primitives

package struct ServerNames: Sendable {
  /// The servers of one pool to which the sender has pins.
  package struct Report: Codable, Equatable, Sendable {
    let pool: String
    let names: [UInt64: String]
  }

  /// A name without pins stays this long, since the pins may still be on their way.
  private static let linger = TimeSpan.seconds(60)

  private var pools: [String: [ServerID: (name: String, usedAt: Instant)]] = [:]

  package init() {}

  package mutating func hear(_ report: Report, now: Instant) {
    for (word, name) in report.names { pools[report.pool, default: [:]][ServerID(word: word)] = (name, now) }
  }

  /// Call it after `hear`, because this node's own names have priority.
  package mutating func follow(_ states: SettledPools, now: Instant) {
    for (pool, servers) in states.servers {
      for server in servers { pools[pool, default: [:]][ServerID(server.endpoint.address)] = (server.name, now) }
    }
  }

  /// Forgets unused names, and returns the pinned ones.
  package mutating func keep(_ pinned: Set<ServerID>, now: Instant) -> [Report] {
    pools = pools.mapValues { $0.filter { pinned.contains($0.key) || now - $0.value.usedAt < Self.linger } }
      .filter { !$0.value.isEmpty }
    return pools.map { pool, servers in
      let used = servers.filter { pinned.contains($0.key) }.map { ($0.key.word, $0.value.name) }.sorted(by: <)
      return Report(
        pool: pool, names: Dictionary(uniqueKeysWithValues: used.prefix(DirectListener.maximumServersPerPool)))
    }
  }

  /// For each other address of one of these servers: the server's present id.
  func aliases(of servers: [ServerID: DirectTable.Server]) -> [ServerID: ServerID] {
    var aliases: [(ServerID, ServerID)] = []
    for pool in Set(servers.values.map(\.pool)).sorted() {
      for (old, known) in pools[pool] ?? [:] where servers[old] == nil {
        if let new = servers.first(where: { $0.value.name == known.name && $0.value.pool == pool }) {
          aliases.append((old, new.key))
        }
      }
    }
    let room = DirectListener.maximumServersPerPool - servers.count
    return Dictionary(aliases.sorted { $0.0.word < $1.0.word }.prefix(room)) { first, _ in first }
  }
}
