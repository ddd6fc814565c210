// The hooks of PostgreSQL run as the user postgres. Without access to their settings, a node can neither lead nor follow.
// They also turn TLS on, which can change the effect of pg_hba.conf.

internal import Control
internal import DebianPostgreSQL

enum PostgreSQLLook {
  static func look(_ services: [ServiceConfiguration]) -> [Finding] {
    let wanted: Set<String> = Set(services.filter { $0.kind == .postgresql }.map(\.cluster))
    if wanted.isEmpty { return [] }
    let clusters: [InstalledCluster] = InstalledCluster.all.filter { wanted.contains($0.title) }
    return clusters.filter(\.refusesSettings).map {
      Finding(
        .permissions, .failure, "the user postgres cannot write Afloat's settings to \($0.configuration)",
        "chown -R postgres: \($0.configuration)")
    }
      + clusters.compactMap(\.ruleChangedByTLS).map {
        Finding(
          .configuration, .warning,
          "PostgreSQL has ssl = off, and Afloat turns TLS on, which changes the clients that a `\($0.type)` rule matches",
          "review the hostssl and hostnossl rules of pg_hba.conf, and then remove them or set ssl = on yourself")
      }
  }
}
