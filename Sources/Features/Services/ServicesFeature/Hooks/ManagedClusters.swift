// The PostgreSQL clusters whose hooks an agent has run since the machine's start. Their last hook may have to run without that agent.

internal import Glibc
internal import Kernel
internal import Services

enum ManagedClusters {
  private static let directory: String = "/run/afloat-postgresql.clusters"

  /// Such as `15/main`.
  static var all: [String] { ((try? Files.names(in: directory)) ?? []).sorted().map { $0.replacing(":", with: "/") } }

  private static func path(_ cluster: String) -> String { "\(directory)/\(cluster.replacing("/", with: ":"))" }

  static func add(_ cluster: String) {
    try? Files.makeDirectories(directory, mode: 0o755)
    try? Files.replace(path(cluster), with: [], mode: 0o644, temporary: "\(directory).\(getpid())")
  }

  static func remove(_ cluster: String) { unlink(path(cluster)) }

  /// The environment of `release`, `halt` and `review`, which reach no other member.
  static func environment(of cluster: String) -> [String] {
    [
      "AFLOAT_NODE=local", "AFLOAT_MEMBERS=local=127.0.0.1", "AFLOAT_CLUSTER=\(cluster)",
      "AFLOAT_SECRET=thishookneverconnects",
    ]
  }
}
