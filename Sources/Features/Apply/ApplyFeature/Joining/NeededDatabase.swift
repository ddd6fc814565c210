// A PostgreSQL service that a joining voter will run. The machine checks its database before the service closes the port.

internal import Control
internal import DebianPostgreSQL
internal import Settings

struct NeededDatabase: Codable, Sendable {
  var cluster: String
  var ports: [UInt16]
  /// The `wal_level` of the service's `settings`.
  var logLevel: String?
  /// The `trust` rules of the service's `hba` and `hba_last`. Nil if the inviting member is too old to tell.
  var trustRules: [String]?

  /// `text` is that of the configuration. The service that `afloat init` writes stays a comment there until the third voter joins.
  static func all(in configuration: Configuration, text: [UInt8]) -> [NeededDatabase] {
    let active: [NeededDatabase] = configuration.services.filter { $0.kind == .postgresql }.map { service in
      let logLevel: String? = service.postgresql.settings.last { $0.hasPrefix("wal_level=") }
      return NeededDatabase(
        cluster: service.cluster, ports: service.ports,
        logLevel: logLevel.map { String($0.trimmingPrefix("wal_level=")) },
        trustRules: trusting(service.postgresql.hba + (service.postgresql.hbaLast ?? [])))
    }
    var editor = ConfigurationEditor(text)
    editor.activateWaitingLines()
    guard active.isEmpty, let cluster = editor.value(of: "cluster", in: ["services", "db", "postgresql"]) else {
      return active
    }
    let ports: String = editor.value(of: "ports", in: ["services", "db"]) ?? ""
    // `afloat init` writes each rule as an item in single quotes.
    let items: [String] = text.split(separator: 10).compactMap { line in
      let parts: [ArraySlice<UInt8>] = line.split(separator: UInt8(ascii: "'"), omittingEmptySubsequences: false)
      return parts.count == 3 && parts[0].suffix(2).elementsEqual("- ".utf8)
        ? String(decoding: parts[1], as: UTF8.self) : nil
    }
    return [
      NeededDatabase(
        cluster: cluster.filter { !" \"'".contains($0) }, ports: ports.split { !$0.isNumber }.compactMap { UInt16($0) },
        trustRules: trusting(items))
    ]
  }

  private static func trusting(_ lines: [String]) -> [String] {
    AccessRule.all(in: lines).filter { $0.authentication.first == "trust" }.map(\.text)
  }

  /// A rule for this machine's own data would admit its clients to the cluster's data.
  private func foreignTrustError(in own: InstalledCluster) -> String? {
    own.remoteTrustRules.first { trustRules?.contains($0.text) == false }.map {
      "the rule '\($0.text)' in pg_hba.conf would admit remote clients to the cluster's data without a password "
        + "(remove it, or change trust to scram-sha-256; to keep it, first add it to `postgresql.hba_last`)"
    }
  }

  /// Nil on a machine without PostgreSQL, which may get it after the join.
  func obstacle(among installed: [InstalledCluster]) -> String? {
    if let own = installed.first(where: { $0.title == cluster }) {
      return own.obstacle(logLevel: logLevel) ?? foreignTrustError(in: own) ?? own.dormantTrustError
    }
    return installed.first { ports.contains($0.port) }.map {
      "the service needs the PostgreSQL cluster \(cluster), but \($0.title) has its port \($0.port) on this machine "
        + "(install the same major version as on the members, and give its cluster that port)"
    }
  }
}
