// The hooks of PostgreSQL run as the user postgres. Without access to their settings, a node can neither lead nor follow.

internal import Control
internal import DebianPostgreSQL

enum PostgreSQLLook {
  static func look(_ services: [ServiceConfiguration]) -> [Finding] {
    let wanted: Set<String> = Set(services.filter { $0.kind == .postgresql }.map(\.cluster))
    if wanted.isEmpty { return [] }
    return InstalledCluster.all.filter { wanted.contains($0.title) && $0.refusesSettings }.map {
      Finding(
        .permissions, .failure, "the user postgres cannot write Afloat's settings to \($0.configuration)",
        "chown -R postgres: \($0.configuration)")
    }
  }
}
