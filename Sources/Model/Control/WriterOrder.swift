// The agent's decision about a pool with `balance: one`.

package import Primitives

package struct WriterOrder: Codable, Equatable, Sendable {
  package static let maximumPoolCount: Int = 32
  package static let maximumServerCount: Int = 16

  package var pool: String
  /// The writer's `ServerConfiguration.authority`.
  package var server: String
  /// On the boot clock. Then the writer's connections are reset, and new clients wait.
  package var until: Instant

  package init(pool: String, server: String, until: Instant) {
    (self.pool, self.server, self.until) = (pool, server, until)
  }
}

extension PoolConfiguration {
  /// The way to another master, if Sentinels choose it.
  package var sentinelRemedy: String? {
    check.login?.sentinels.map {
      "only the Sentinels can move the master, so send one of them `SENTINEL FAILOVER \($0.master)`"
    }
  }
}

extension BalancerStatus {
  /// A pool with a writer has only that server here, because no other one would help this node's clients.
  package var servingPools: [PoolStatus] {
    guard !writers.isEmpty else { return pools }
    return pools.map { pool in
      guard let writer: String = writers[pool.name] else { return pool }
      return PoolStatus(name: pool.name, servers: pool.servers.filter { $0.name == writer })
    }
  }
}
