// Questions to a server over libpq, in sessions that depend on no setting of the operator.

internal import CPostgreSQL
internal import Glibc
internal import Primitives

final class Connection {
  /// Options of a connection win over files, roles and databases. The empty path keeps users' functions from a superuser's session.
  private static let fixed = [
    "search_path=", "role=none", "synchronous_commit=local", "statement_timeout=0", "lock_timeout=1s",
    "idle_session_timeout=0", "idle_in_transaction_session_timeout=0", "default_transaction_read_only=off",
    "default_transaction_isolation=read\\ committed", "standard_conforming_strings=on", "bytea_output=hex",
    "client_min_messages=error", "exit_on_error=off", "jit=off", "local_preload_libraries=",
  ]
  /// Otherwise a server keeps the session of a dead member for hours, and with it one of its few WAL senders.
  /// `wal_sender_timeout` only ends streams. Unix sockets ignore these options.
  static let serverKeepalives =
    "-c tcp_keepalives_idle=5 -c tcp_keepalives_interval=1 -c tcp_keepalives_count=5 -c tcp_user_timeout=10000"
  private let raw: OpaquePointer
  /// The server's process is a WAL sender.
  let isReplication: Bool

  /// libpq's keywords for a session of Afloat on a server of this major version.
  static func session(version: Int, database: String = "postgres", isSuperuser: Bool = false) -> [(String, String)] {
    let all =
      fixed + (version >= 17 ? ["transaction_timeout=0"] : []) + (isSuperuser ? ["session_preload_libraries="] : [])
    // SQL_ASCII turns conversions off, so that every encoding of the database works.
    return [
      ("dbname", database), ("client_encoding", "SQL_ASCII"),
      ("options", (all.map { "-c \($0)" } + [serverKeepalives]).joined(separator: " ")),
    ]
  }

  /// `settings`: libpq's keywords.
  init(_ settings: [(String, String)]) throws(HookEnd) {
    let all = [("application_name", "afloat"), ("connect_timeout", "2")] + settings
    let text = all.map { "\($0.0)='\($0.1.escaping(with: "\\"))'" }.joined(separator: " ")
    if let fault = afloat_pq_load() { throw .notHere("libpq cannot be loaded: \(String(cString: fault))") }
    guard let raw = afloat_pq_connect(text) else { throw .tryAgain("cannot connect to PostgreSQL: out of memory") }
    guard afloat_pq_is_connected(raw) == 1 else {
      // libpq tries with TLS and without, and reports both attempts.
      let message = Self.lines(afloat_pq_error(raw)).first ?? "no response"
      afloat_pq_finish(raw)
      throw .tryAgain(message)
    }
    self.raw = raw
    isReplication = settings.contains { $0.0 == "replication" }
  }

  deinit { afloat_pq_finish(raw) }

  /// The rows, as text. Several statements give the last one's.
  @discardableResult
  func ask(_ statement: String) throws(HookEnd) -> [[String?]] {
    let result = afloat_pq_exec(raw, statement)
    defer { afloat_pq_clear(result) }
    guard afloat_pq_is_good(result) == 1 else {
      var end = HookEnd.tryAgain(Self.lines(afloat_pq_error(raw)).first ?? "no response")
      end.sqlState = afloat_pq_sql_state(result).map { String(cString: $0) }
      throw end
    }
    return (0..<afloat_pq_rows(result)).map { row in
      (0..<afloat_pq_columns(result)).map { column in afloat_pq_value(result, row, column).map { String(cString: $0) } }
    }
  }

  /// The first column of each row, without nulls.
  func values(_ statement: String) throws(HookEnd) -> [String] { try ask(statement).compactMap { $0.first ?? nil } }

  /// The only row, with empty text for null.
  func row(_ statement: String) throws(HookEnd) -> [String] {
    guard let row = try ask(statement).first else { throw .tryAgain("PostgreSQL returned no row") }
    return row.map { $0 ?? "" }
  }

  /// Whether the condition is true.
  func holds(_ condition: String) throws(HookEnd) -> Bool { try ask("select \(condition)").first?[0] == "t" }

  /// Asks again and again; false if the condition is not true in time.
  func wait(until condition: String, within limit: TimeSpan) throws(HookEnd) -> Bool {
    try retry(limit, every: 2) { () throws(HookEnd) in try holds(condition) }
  }

  /// As a server stores it, so that no log shows the password itself.
  func encrypted(_ password: String, of user: String) throws(HookEnd) -> String {
    guard let text = afloat_pq_encrypt(raw, password, user) else {
      throw .tryAgain("cannot encrypt the password: \(Self.lines(afloat_pq_error(raw)).joined(separator: " "))")
    }
    defer { free(text) }
    return String(cString: text)
  }

  private static func lines(_ text: UnsafePointer<CChar>?) -> [String] {
    (text.map { String(cString: $0) } ?? "").split(separator: "\n").map(String.init)
  }
}

extension String {
  /// With `sign` before each quote, and backslashes doubled. libpq wants a backslash there, and postgresql.conf a second quote.
  func escaping(with sign: Unicode.Scalar) -> String {
    unicodeScalars.map { $0 == "'" ? "\(sign)'" : $0 == "\\" ? "\\\\" : String($0) }.joined()
  }
}
