// Questions to a server over libpq.

internal import CPostgreSQL
internal import Glibc
internal import Kernel
internal import Primitives

final class Connection {
  /// Our writes wait for no copy, and limits that an operator has set for applications do not end our statements.
  private static let options = "-c synchronous_commit=local -c statement_timeout=0 -c default_transaction_read_only=off"
  private let raw: OpaquePointer

  /// `settings`: libpq's keywords. The server sees the user that asks: locally it trusts `postgres` by that alone.
  init(_ settings: [(String, String)], as user: Account) throws(HookEnd) {
    seteuid(user.id)
    defer { seteuid(0) }
    let all =
      settings + [
        ("application_name", "afloat"), ("connect_timeout", "2"), ("client_encoding", "UTF8"),
        ("options", Self.options),
      ]
    let text = all.map { "\($0.0)='\($0.1)'" }.joined(separator: " ")
    if let fault = afloat_pq_load() { throw .notHere("libpq cannot be loaded: \(String(cString: fault))") }
    guard let raw = afloat_pq_connect(text) else { throw .tryAgain("no memory for a connection") }
    guard afloat_pq_is_connected(raw) == 1 else {
      let message = Self.line(afloat_pq_error(raw))
      afloat_pq_finish(raw)
      throw .tryAgain(message)
    }
    self.raw = raw
  }

  deinit { afloat_pq_finish(raw) }

  /// The rows, as text. Several statements give the last one's.
  @discardableResult
  func ask(_ statement: String) throws(HookEnd) -> [[String?]] {
    let result = afloat_pq_exec(raw, statement)
    defer { afloat_pq_clear(result) }
    guard afloat_pq_is_good(result) == 1 else { throw .tryAgain(Self.line(afloat_pq_result_error(result))) }
    return (0..<afloat_pq_rows(result)).map { row in
      (0..<afloat_pq_columns(result)).map { column in afloat_pq_value(result, row, column).map { String(cString: $0) } }
    }
  }

  /// Whether the condition is true.
  func holds(_ condition: String) throws(HookEnd) -> Bool { try ask("select \(condition)").first?[0] == "t" }

  /// Asks again and again; false if the condition is not true in time.
  func wait(until condition: String, within limit: TimeSpan) throws(HookEnd) -> Bool {
    let deadline = Clock.monotonic + limit
    while try !holds(condition) {
      guard Clock.monotonic < deadline else { return false }
      Threads.sleep(.milliseconds(2))
    }
    return true
  }

  /// As a server stores it, so that no log shows the password itself.
  func encrypted(_ password: String, of user: String) throws(HookEnd) -> String {
    guard let text = afloat_pq_encrypt(raw, password, user) else {
      throw .tryAgain("encrypt the password: \(Self.line(afloat_pq_error(raw)))")
    }
    defer { free(text) }
    return String(cString: text)
  }

  private static func line(_ text: UnsafePointer<CChar>?) -> String {
    let words = text.map { String(cString: $0) } ?? "no answer"
    return words.split(separator: "\n").joined(separator: " ")
  }
}

/// A user of the system.
struct Account: Sendable {
  var id: uid_t
  var group: gid_t

  init(_ name: String) throws(HookEnd) {
    guard let entry = getpwnam(name) else { throw .notHere("there is no user \(name): install postgresql") }
    id = entry.pointee.pw_uid
    group = entry.pointee.pw_gid
  }
}
