// Settings that would keep a server from running as a standby: limits below the leader's, and the targets of an earlier restore.

internal import Kernel
internal import Primitives

extension DebianCluster {
  /// A standby needs at least the leader's values. `label` is the line of `pg_controldata`.
  static let limits: [(name: String, label: String, usual: Int)] = [
    ("max_connections", "max_connections", 100), ("max_worker_processes", "max_worker_processes", 8),
    ("max_wal_senders", "max_wal_senders", 10), ("max_prepared_transactions", "max_prepared_xacts", 0),
    ("max_locks_per_transaction", "max_locks_per_xact", 64),
  ]
  private static let temporary = Array("# by Afloat, for one start".utf8)

  /// The values of the leader that wrote the data.
  var leadersLimits: [String: Int] {
    let output = try? Self.run("\(programs)/pg_controldata", [data], within: .seconds(5))
    let lines = (output ?? "").split(separator: "\n")
    return Self.limits.reduce(into: [:]) { all, limit in
      all[limit.name] = lines.first { $0.hasPrefix("\(limit.label) setting:") }?.split(separator: " ").last.flatMap {
        Int($0)
      }
    }
  }

  /// The leader's values where the files set less. The lower value then shows as a pending restart.
  var limitsBelowLeaders: [(name: String, value: Int)] {
    let leaders = leadersLimits
    return Self.limits.compactMap { limit in
      let own = settings[limit.name].flatMap { Int($0) } ?? limit.usual
      // The line of an earlier attempt is about to be removed.
      let isTemporary = hasTemporarySettings && settings.entry(limit.name)?.file == automaticFile
      return leaders[limit.name].flatMap { $0 > own || ($0 == own && isTemporary) ? (limit.name, $0) : nil }
    }
  }

  var automaticFile: String { "\(data)/postgresql.auto.conf" }
  var hasTemporarySettings: Bool { read(automaticFile)?.contains(Self.temporary) ?? false }

  /// Removes recovery targets and the lines of an earlier start from postgresql.auto.conf, which wins over all other files.
  func cleanAutomaticSettings(adding limits: [(name: String, value: Int)] = []) throws(HookEnd) {
    let before = read(automaticFile) ?? []
    let lines = before.split(separator: UInt8(ascii: "\n"))
    let kept = lines.filter {
      !$0.contains(Self.temporary) && !(ServerSettings.setting(in: $0)?.name.hasPrefix("recovery_target") ?? false)
    }
    guard kept.count < lines.count || !limits.isEmpty else { return }
    let added = limits.map { Array("\($0.name) = \($0.value) ".utf8) + Self.temporary }
    try write(automaticFile, (kept.map(Array.init) + added).flatMap { $0 + [10] }, mode: 0o600, isTheirs: true)
    let targets = settings.entries.filter { $0.file == automaticFile && $0.name.hasPrefix("recovery_target") }
    if !targets.isEmpty {
      session.notify(
        "removed \(targets.map(\.name).joined(separator: ", ")) of an earlier restore from \(automaticFile)")
    }
  }
}
