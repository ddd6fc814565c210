// A PostgreSQL service that a joining voter will run. The machine checks its database before the service closes the port.

internal import Control
internal import DebianPostgreSQL
internal import Settings

struct NeededDatabase: Codable, Sendable {
  var cluster: String
  var ports: [UInt16]
  /// The `wal_level` of the service's `settings`.
  var logLevel: String?

  /// `text` is that of the configuration. The service that `afloat init` writes stays a comment there until the third voter joins.
  static func all(in configuration: Configuration, text: [UInt8]) -> [NeededDatabase] {
    let active: [NeededDatabase] = configuration.services.filter { $0.kind == .postgresql }.map { service in
      let logLevel: String? = service.postgresql.settings.last { $0.hasPrefix("wal_level=") }
      return NeededDatabase(
        cluster: service.cluster, ports: service.ports,
        logLevel: logLevel.map { String($0.trimmingPrefix("wal_level=")) })
    }
    var editor = ConfigurationEditor(text)
    editor.activateWaitingLines()
    guard active.isEmpty, let cluster = editor.value(of: "cluster", in: ["services", "db", "postgresql"]) else {
      return active
    }
    let ports: String = editor.value(of: "ports", in: ["services", "db"]) ?? ""
    return [
      NeededDatabase(
        cluster: cluster.filter { !" \"'".contains($0) }, ports: ports.split { !$0.isNumber }.compactMap { UInt16($0) })
    ]
  }

  /// Nil on a machine without PostgreSQL, which may get it after the join.
  func obstacle(among installed: [InstalledCluster]) -> String? {
    if let own = installed.first(where: { $0.title == cluster }) {
      return own.obstacle(logLevel: logLevel) ?? own.dormantTrustError
    }
    return installed.first { ports.contains($0.port) }.map {
      "the service needs the PostgreSQL cluster \(cluster), but \($0.title) has its port \($0.port) on this machine "
        + "(install the same major version as on the members, and give its cluster that port)"
    }
  }
}
