// Recognises health checks that ask a database for its role, so that some healthy servers fail them by design.

enum RoleCheck {
  /// At least one server passes.
  case one
  case allButPrimary

  /// Patroni's, which other managers of databases imitate, and Vault's.
  private static let singlePaths: String =
    "/primary /master /leader /read-write /standby-leader /standby_leader /sync /synchronous /async /asynchronous /v1/sys/health"

  init?(_ check: Mapping) {
    let path: String = check["http"]?.string ?? ""
    var expected: [String] = []
    if case .list(let steps)? = check["tcp"] { expected = steps.compactMap { $0.mapping?["expect"]?.string } }
    // Vault's standbys respond with 429, and a check may accept that too.
    if path == "/v1/sys/health", let accepted: YAML = check["expect"]?.mapping?["status"], accepted != .text("200") {
      return nil
    }
    if path.isOne(of: Self.singlePaths) || path == "/" && check["port"]?.integer == 8008
      || expected.contains(where: { $0.contains("role:master") })
    {
      self = .one
    } else if path.hasPrefix("/replica?") || path.isOne(of: "/replica /slave")
      || expected.contains(where: { $0.contains("role:slave") })
    {
      self = .allButPrimary
    } else {
      return nil
    }
  }

  /// Nil if every server has to pass.
  func expectedCount(of servers: Int) -> Int? { servers < 2 ? nil : self == .one ? 1 : servers - 1 }
}
