// The questions for the role of an SQL database, and the verdict on their results. No question needs a privilege.

package enum DatabaseRole: Sendable {
  /// Any server that accepts the login.
  case any
  case postgresqlPrimary
  case mysqlPrimary
  case galeraNode

  /// Each statement returns rows of a name and a value. Galera refuses most other statements outside the primary component.
  package var statements: [String] {
    let readOnly: String = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('read_only', 'wsrep_reject_queries')"
    return switch self {
    case .any: []
    case .postgresqlPrimary: ["SELECT 'recovery', pg_catalog.pg_is_in_recovery()"]
    case .mysqlPrimary: [readOnly]
    case .galeraNode:
      ["SHOW GLOBAL STATUS WHERE Variable_name IN ('wsrep_cluster_status', 'wsrep_local_state_comment')", readOnly]
    }
  }

  /// `rows` has a line `name:value` for each row.
  package func outcome(of rows: ArraySlice<UInt8>, took: String) -> CheckOutcome {
    let unexpected: CheckOutcome = .failure("unexpected response: \(Excerpt.of(rows))")
    switch self {
    case .any: return .success("logged in after \(took)")
    case .postgresqlPrimary:
      let value: String? = rows.value(of: "recovery")
      return value == "f" ? .success("primary in \(took)") : value == "t" ? .replica("it is a standby") : unexpected
    case .mysqlPrimary, .galeraNode:
      guard let readOnly: String = rows.value(of: "read_only") else { return unexpected }
      if self == .galeraNode, let fault: CheckOutcome = Self.galeraFault(rows) { return fault }
      if readOnly != "OFF" { return .replica("it is read-only") }
      return .success("\(self == .galeraNode ? "synced" : "writable") in \(took)")
    }
  }

  private static func galeraFault(_ rows: ArraySlice<UInt8>) -> CheckOutcome? {
    guard let component: String = rows.value(of: "wsrep_cluster_status"),
      let state: String = rows.value(of: "wsrep_local_state_comment")
    else { return .failure("it does not run Galera") }
    if component != "Primary" { return .deposed("it is outside the primary component (\(component))") }
    if let rejected: String = rows.value(of: "wsrep_reject_queries"), rejected != "NONE" {
      return .deposed("it has wsrep_reject_queries=\(rejected)")
    }
    // A donor of a few transactions is synced again before `fall` checks have failed.
    return state == "Synced" ? nil : .failure("its state is \(state), not Synced")
  }
}

extension ArraySlice<UInt8> {
  /// From the first line of the form `name:value`.
  func value(of name: String) -> String? {
    let start: [UInt8] = Array(name.utf8) + [UInt8(ascii: ":")]
    return split(separator: 10).first { $0.starts(with: start) }.map { Excerpt.of($0.dropFirst(start.count)) }
  }
}
