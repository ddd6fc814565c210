// Settings that would keep a server from running as a standby: limits below the leader's, and the leftovers of a restore.

internal import Kernel
internal import Primitives

extension DebianCluster {
  /// A standby needs at least the leader's values. `label` is the line of `pg_controldata`.
  static let limits: [(name: String, label: String, usual: Int)] = [
    ("max_connections", "max_connections", 100), ("max_worker_processes", "max_worker_processes", 8),
    ("max_wal_senders", "max_wal_senders", 10), ("max_prepared_transactions", "max_prepared_xacts", 0),
    ("max_locks_per_transaction", "max_locks_per_xact", 64),
  ]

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

  var automaticFile: String { "\(data)/postgresql.auto.conf" }
  /// The lines that Afloat has added to it. A comment would not survive `ALTER SYSTEM`.
  private var temporaryFile: String { "\(configuration)/afloat.temporary" }
  var hasTemporarySettings: Bool { Files.exists(temporaryFile) }

  /// Before a start as a standby. The lines stay until the replica streams or is promoted; a lower limit then shows as pending.
  func addTemporarySettings() throws(HookEnd) {
    try cleanAutomaticSettings()
    let own = try DebianCluster(terms, session).settings
    let leaders = leadersLimits
    var added = Self.limits.compactMap { limit in
      leaders[limit.name].flatMap {
        $0 > own[limit.name].flatMap { Int($0) } ?? limit.usual ? ServerSettings.line(limit.name, "\($0)") : nil
      }
    }
    // A deposed leader would take the newest timeline from the archive, and then could neither start nor be compared.
    if own["restore_command"] ?? "" != "" { added.append(ServerSettings.line("restore_command", "")) }
    guard !added.isEmpty else { return }
    try write(temporaryFile, added.joined(), mode: 0o644)
    try write(
      automaticFile, (read(automaticFile) ?? []) + Array("\n\(added.joined())".utf8), mode: 0o600, isTheirs: true)
  }

  /// Removes the temporary lines and recovery targets from postgresql.auto.conf, which wins over all other files.
  func cleanAutomaticSettings() throws(HookEnd) {
    let lines = (read(automaticFile) ?? []).split(separator: UInt8(ascii: "\n"))
    var kept = lines.filter { !(ServerSettings.setting(in: $0)?.name.hasPrefix("recovery_target") ?? false) }
    if kept.count < lines.count {
      session.notify("removed the recovery target of an earlier restore from \(automaticFile)")
    }
    for added in self.lines(of: temporaryFile).compactMap({ ServerSettings.setting(in: Array($0.utf8)[...]) }) {
      if let index = kept.lastIndex(where: { ServerSettings.setting(in: $0).map { $0 == added } ?? false }) {
        kept.remove(at: index)
      }
    }
    if kept.count < lines.count {
      try write(automaticFile, kept.flatMap { Array($0) + [10] }, mode: 0o600, isTheirs: true)
      reload()
    }
    if hasTemporarySettings { try? Files.remove(temporaryFile) }
  }
}
