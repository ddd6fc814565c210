// The listeners and tables that the kernel should have, and their entries in the maps of CGate/kernel/direct.bpf.h.

package import Control
package import Primitives

package struct DirectLayout: Equatable, Sendable {
  package typealias Entries = [[UInt64]: [UInt64]]

  struct Bind: Equatable, Sendable {
    let table: DirectTable.Key
    let session: TimeSpan
    let isBySource: Bool
  }

  private static let pageRowCount = 256

  private let seed: UInt64
  private(set) var binds: [DirectPort: Bind] = [:]
  package private(set) var tables: [DirectTable.Key: DirectTable] = [:]
  /// A starting node may get packets of flows that exist. Later, a bind without a table belongs to a new listener.
  package var isStarting: Bool = true

  /// The name seeds the tables. A seed from the cluster's key would move flows with each rotation.
  package init(cluster: String) { seed = StableHash.hash(cluster) }

  package var isComplete: Bool { binds.values.allSatisfy { tables[$0.table] != nil } }

  /// `tunnelled` has the addresses of the VIPs that are on every voter.
  package mutating func update(
    _ listeners: [DirectListener], pools: [PoolConfiguration], tunnelled: Set<IPAddress>, states: SettledPools,
    paths: ServerPaths
  ) {
    let before = (binds: exchange(&binds, with: [:]), tables: exchange(&tables, with: [:]))
    var kept: [DirectTable.Key] = []
    for listener in listeners {
      guard let pool = pools.first(where: { $0.name == listener.pool }) else { continue }
      let isBySource = pool.affinity == .source || pool.balance == .hash(.source)
      let chain = pools.standIns(behind: pool.name)
      for bind in listener.bind {
        let (port, address) = (DirectPort(bind), bind.endpoint.address)
        let key = DirectTable.Key(pool: listener.pool, family: address.family, hasTunnel: tunnelled.contains(address))
        binds[port] = Bind(table: key, session: listener.session ?? .zero, isBySource: isBySource)
        if tables[key] == nil, states.servers[pool.name] != nil {
          let table = DirectTable(key, chain, states, paths, seed: seed, before: before.tables[key])
          // Failed checks end sooner than passed ones, so a pool may be down before its fallback pool is up.
          if !table.weights.isEmpty || !chain.contains(where: { states.awaitsChecks(of: $0.name) }) {
            tables[key] = table
          }
        }
        if tables[key] == nil, let old = before.binds[port] {
          // A listener keeps its previous pool until the new one has been checked.
          binds[port] = old
          kept.append(old.table)
        }
      }
    }
    for key in kept where tables[key] == nil { tables[key] = before.tables[key] }
  }

  package var serverEntries: Entries {
    tables.reduce(into: [:]) { entries, table in
      let word = table.key.word
      for (id, server) in table.value.servers { entries[[word, id.word]] = server.words }
      for (alias, id) in table.value.aliases { entries[[word, alias.word]] = table.value.servers[id]?.words }
    }
  }

  package var pageEntries: Entries {
    tables.reduce(into: [:]) { entries, table in
      let (word, rows) = (table.key.word, table.value.rows)
      for page in 0..<rows.count / Self.pageRowCount {
        entries[[word, UInt64(page)]] = rows[(page * Self.pageRowCount)...].prefix(Self.pageRowCount).map { $0.word }
      }
    }
  }

  /// A bind without a table drops its packets, which keeps this node's kernel from resetting them. Nobody repeats a datagram,
  /// so a new UDP listener leaves its clients to this node's own program until it has a table.
  package var bindEntries: Entries {
    var entries: Entries = [:]
    for (port, bind) in binds where isStarting || !port.isUDP || tables[bind.table] != nil {
      entries[port.words] = [bind.table.word, UInt64(bind.session.nanoseconds), bind.isBySource ? 1 : 0, port.id]
      entries[port.withoutNumber.words] = [0, 0, 0, 0]
    }
    return entries
  }
}
