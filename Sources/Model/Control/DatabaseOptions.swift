// Options of a PostgreSQL service beyond its cluster, and pools whose servers follow a service's roles.

package import Primitives

/// It is stored with `ServiceConfiguration`.
package struct DatabaseOptions: Codable, Hashable, Sendable {
  /// Of `settings`, and of `hba` and `hba_last` together. With the length they keep a call of a hook within one pipe buffer.
  package static let maximumLineCount = 64
  package static let maximumLineLength = 256

  /// Commits wait rather than go on with one copy. Nil: see `ServiceConfiguration.keepsReplica`.
  package var strict: Bool?
  /// `name=value`, sorted.
  package var settings: [String] = []
  /// Lines for the top of pg_hba.conf, and for its end.
  package var hba: [String] = []
  package var hbaLast: [String]?
  /// Members with `promote: no`.
  package var neverPromoted: [NodeName] = []

  package init() {}
}

/// `servers: {service: db, role: replica}`.
package struct ServiceServers: Codable, Equatable, Sendable {
  package enum Role: String, Codable, Sendable { case leader, replica }

  package var service: String
  package var role: Role
  /// A replica whose replay is more bytes behind the leader gets no new clients.
  package var maxLag: UInt64?

  package init(service: String, role: Role, maxLag: UInt64?) {
    self.service = service
    self.role = role
    self.maxLag = maxLag
  }
}

extension ServiceConfiguration {
  /// How many replicas acknowledge each write, where `databases` members have the data.
  package func synchronousCount(of databases: Int) -> Int {
    synchronous ?? (databases - postgresql.neverPromoted.count) / 2
  }

  /// Whether a leader keeps its last synchronous replica, and so lets commits wait for it.
  /// With only two possible leaders, that would turn the failure of either into an outage.
  package func keepsReplica(of databases: Int) -> Bool {
    postgresql.strict
      ?? (hasCopies && databases - postgresql.neverPromoted.count >= 3 && synchronousCount(of: databases) > 0)
  }
}
