// A check that logs in to a database, and may ask for the server's role.

package import Primitives

package struct DatabaseLogin: Codable, Equatable, Sendable {
  package enum Role: String, Codable, Sendable {
    /// The one server that takes writes.
    case primary
    /// A writable Galera node that is synced, and in the primary component.
    case synced
  }

  package struct Password: Codable, Equatable, Sendable {
    package var path: String
    /// Nil until the file has been read.
    package var text: String?

    package init(path: String) { self.path = path }
  }

  /// A majority of them must name the server as the master.
  package struct Sentinels: Codable, Equatable, Sendable {
    package static let maximumCount: Int = 9

    package var master: String
    package var endpoints: [Endpoint]
    package var password: Password?

    package init(master: String, endpoints: [Endpoint]) { (self.master, self.endpoints) = (master, endpoints) }
  }

  package var database: HealthCheckConfiguration.Database
  /// Nil: every server that accepts the login passes.
  package var role: Role?
  package var user: String?
  package var password: Password?
  /// Of PostgreSQL.
  package var databaseName: String?
  package var sentinels: Sentinels?

  package init(_ database: HealthCheckConfiguration.Database) { self.database = database }

  /// The database's client library makes the check. A line of text is enough for Redis.
  package var needsLibrary: Bool { database != .redis }
  package var passwords: [Password] { [password, sentinels?.password].compactMap { $0 } }
}

extension HealthCheckConfiguration {
  package var login: DatabaseLogin? { if case .login(let login) = kind { login } else { nil } }

  /// `texts` are by path.
  package mutating func setPasswords(_ texts: [String: String]) {
    guard var login: DatabaseLogin = login else { return }
    if let path: String = login.password?.path { login.password?.text = texts[path] }
    if let path: String = login.sentinels?.password?.path { login.sentinels?.password?.text = texts[path] }
    kind = .login(login)
  }
}

extension PoolConfiguration {
  /// The check selects a role, so no more servers than this should pass it.
  package var mostPassing: Int? { expectUp ?? (check.login?.role == .primary ? 1 : nil) }
}
