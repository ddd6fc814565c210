// One login to MySQL, MariaDB or PostgreSQL by the database's client library, with the questions for the server's role.
// It blocks its thread, but never beyond its timeout.

internal import CMariaDB
internal import CPostgreSQL
internal import Control
internal import Glibc
internal import Health
internal import Kernel
package import Primitives

package struct LibraryLogin: Codable, Sendable {
  /// The library's side of a login. It may come from another process, so only its excerpts are shown.
  package enum Response: Codable, Sendable {
    /// A line `name:value` for each row.
    case rows([UInt8])
    case error([UInt8])
    /// This node lacks something for the login.
    case notMade([UInt8])
  }

  /// A server that sends more rows fails.
  private static let largestRowCount: Int = 8

  let login: DatabaseLogin
  let endpoint: Endpoint
  package let timeout: TimeSpan

  private var user: String { login.user ?? "afloat" }

  private var role: DatabaseRole {
    switch login.role {
    case nil: .any
    case .synced: .galeraNode
    case .primary: login.database == .mysql ? .mysqlPrimary : .postgresqlPrimary
    }
  }

  /// `ask` is `ask()`, in this process or another one.
  func run(_ ask: (LibraryLogin) -> Response) -> CheckOutcome {
    let started: Instant = Clock.monotonic
    let response: Response = ask(self)
    let took: TimeSpan = Clock.monotonic - started
    switch response {
    case .rows(let rows): return role.outcome(of: rows[...], took: HealthProbe.words(took))
    case .notMade(let cause): return .notMade(Excerpt.of(cause[...]))
    // The libraries' deadlines are rounded to milliseconds.
    case .error where took >= timeout - .milliseconds(2):
      return .silence("no response within \(HealthProbe.words(timeout))")
    // libpq adds lines with advice, and with its attempt without TLS.
    case .error(let error): return .failure(Excerpt.of(error.prefix { $0 != 10 }))
    }
  }

  /// The library parses the server's bytes, so a privileged process must not call this.
  package func ask() -> Response {
    let isMySQL: Bool = login.database == .mysql
    if let error = isMySQL ? afloat_mariadb_load() : afloat_pq_load() {
      return .notMade(Self.bytes(error) + " (install the package \(isMySQL ? "libmariadb3" : "libpq5"))".utf8)
    }
    var rows: [UInt8] = []
    let error: [UInt8]? = isMySQL ? askMySQL(&rows) : askPostgreSQL(&rows, by: Clock.monotonic + timeout)
    return error.map(Response.error) ?? .rows(rows)
  }

  /// Returns the error.
  private func askMySQL(_ rows: inout [UInt8]) -> [UInt8]? {
    guard let session = afloat_mariadb_open(Int32(clamping: timeout.milliseconds)) else {
      return Array("out of memory".utf8)
    }
    defer { afloat_mariadb_close(session) }
    func error() -> [UInt8] { afloat_mariadb_error(session).map(Self.bytes) ?? Array("unexpected response".utf8) }
    guard
      afloat_mariadb_connect(session, "\(endpoint.address)", UInt32(endpoint.port), user, login.password?.text ?? "")
    else { return error() }
    var count: Int = 0
    for statement in role.statements {
      guard afloat_mariadb_ask(session, statement) else { return error() }
      while let row = afloat_mariadb_row(session) {
        count += 1
        if count > Self.largestRowCount { return error() }
        rows += Self.line(row[0], row[1])
      }
      if afloat_mariadb_error(session) != nil { return error() }
    }
    return nil
  }

  /// Returns the error.
  private func askPostgreSQL(_ rows: inout [UInt8], by deadline: Instant) -> [UInt8]? {
    func left() -> Int32 { Int32(clamping: (deadline - Clock.monotonic).milliseconds + 1) }
    // The credentials of the process's own user must not reach the server, and a search for Kerberos tickets may block.
    let settings: KeyValuePairs<String, String> = [
      "host": "\(endpoint.address)", "hostaddr": "\(endpoint.address)", "port": "\(endpoint.port)", "user": user,
      "password": login.password?.text ?? "", "dbname": login.databaseName ?? "postgres",
      "application_name": "afloat-check",
      "sslmode": "prefer", "gssencmode": "disable", "passfile": "/dev/null/none", "sslcert": "/dev/null/none",
      "sslrootcert": "/dev/null/none",
    ]
    let keywords: [UnsafePointer<CChar>?] = settings.map { UnsafePointer(strdup($0.key)) } + [nil]
    let values: [UnsafePointer<CChar>?] = settings.map { UnsafePointer(strdup($0.value)) } + [nil]
    defer { for text in keywords + values { free(UnsafeMutablePointer(mutating: text)) } }
    guard let connection = afloat_pq_connect_within(keywords, values, left()) else {
      return Array("out of memory".utf8)
    }
    defer { afloat_pq_finish(connection) }
    guard afloat_pq_is_connected(connection) == 1 else { return Self.bytes(afloat_pq_error(connection)) }
    for statement in role.statements {
      let result: OpaquePointer? = afloat_pq_exec_within(connection, statement, left())
      defer { afloat_pq_clear(result) }
      guard afloat_pq_is_good(result) == 1 else { return Self.bytes(afloat_pq_error(connection)) }
      if afloat_pq_rows(result) == 1, afloat_pq_columns(result) == 2 {
        rows += Self.line(afloat_pq_value(result, 0, 0), afloat_pq_value(result, 0, 1))
      }
    }
    return nil
  }

  private static func line(_ name: UnsafePointer<CChar>?, _ value: UnsafePointer<CChar>?) -> [UInt8] {
    bytes(name) + [UInt8(ascii: ":")] + bytes(value) + [10]
  }

  private static func bytes(_ text: UnsafePointer<CChar>?) -> [UInt8] {
    text.map { Array(UnsafeRawBufferPointer(start: $0, count: strnlen($0, 1024))) } ?? []
  }
}
