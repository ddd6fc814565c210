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
  /// The limits that Afloat has raised in it. A comment would not survive `ALTER SYSTEM`.
  private var raisedFile: String { "\(configuration)/afloat.temporary" }
  /// It names its author, because a backup may carry it to another node.
  private static let noRestore = "false # set by Afloat"

  private var raisedLimits: [(name: String, value: String)] {
    lines(of: raisedFile).compactMap { ServerSettings.setting(in: Array($0.utf8)[...]) }
  }
  var hidesRestoreCommand: Bool { settings["restore_command"] == Self.noRestore }
  var hasTemporarySettings: Bool { Files.exists(raisedFile) || hidesRestoreCommand }

  func isTemporary(_ name: String) -> Bool {
    name == "restore_command" ? hidesRestoreCommand : raisedLimits.contains { $0.name == name }
  }

  /// The operator's own.
  var restoreCommand: String? {
    let value = settings.entries.last { $0.name == "restore_command" && $0.value != Self.noRestore }?.value
    return value == "" ? nil : value
  }

  /// Before a start as a standby. The raised limits stay until it streams or is promoted, and then show as a pending restart.
  func addTemporarySettings() throws(HookEnd) {
    try cleanAutomaticSettings()
    let fresh = try DebianCluster(terms, session)
    let leaders = leadersLimits
    let raised = Self.limits.compactMap { limit in
      let own = fresh.settings[limit.name].flatMap { Int($0) } ?? limit.usual
      return leaders[limit.name].flatMap { $0 > own ? ServerSettings.line(limit.name, "\($0)") : nil }
    }.joined()
    if !raised.isEmpty {
      try write(raisedFile, raised, mode: 0o644)
      try appendAutomatic(raised)
    }
    // A backup that an operator has restored may need the archive before it can open.
    let isRestored = Files.exists("\(data)/backup_label") && settings["primary_slot_name"] ?? "" == ""
    if !isRestored { try fresh.hideRestoreCommand() }
  }

  /// A failover would wait for an archive that hangs, and the command cannot be interrupted. A deposed leader would also take the
  /// newest timeline from the archive, and then could neither start nor be compared.
  func hideRestoreCommand() throws(HookEnd) {
    guard restoreCommand != nil, !hidesRestoreCommand else { return }
    try appendAutomatic(ServerSettings.line("restore_command", Self.noRestore))
    reload()
  }

  private func appendAutomatic(_ lines: String) throws(HookEnd) {
    try write(automaticFile, (read(automaticFile) ?? []) + Array("\n\(lines)".utf8), mode: 0o600, isTheirs: true)
  }

  /// Removes the temporary lines and recovery targets from postgresql.auto.conf, which wins over all other files.
  func cleanAutomaticSettings(keepsArchiveHidden: Bool = false) throws(HookEnd) {
    let lines = (read(automaticFile) ?? []).split(separator: UInt8(ascii: "\n"))
    var kept = lines.filter { !(ServerSettings.setting(in: $0)?.name.hasPrefix("recovery_target") ?? false) }
    if kept.count < lines.count {
      session.notify("removed the recovery target of an earlier restore from \(automaticFile)")
    }
    if !keepsArchiveHidden { kept.removeAll { ServerSettings.setting(in: $0)?.value == Self.noRestore } }
    for added in raisedLimits {
      if let index = kept.lastIndex(where: { ServerSettings.setting(in: $0).map { $0 == added } ?? false }) {
        kept.remove(at: index)
      }
    }
    if kept.count < lines.count {
      try write(automaticFile, kept.flatMap { Array($0) + [10] }, mode: 0o600, isTheirs: true)
      reload()
    }
    try? Files.remove(raisedFile)
  }

  /// A promotion does not wait longer for the archive.
  private static let archiveTimeout = TimeSpan.seconds(1)

  /// Whether a promotion that no replica saw has left the next timeline in the archive. PostgreSQL then has to skip that number.
  var archiveHasNextTimeline: Bool {
    guard hidesRestoreCommand, let command = restoreCommand, let postmaster else { return false }
    let job = Archiver.Job(
      name: WALDirectory.historyFile(of: wal.history.timeline + 1), path: "pg_wal/RECOVERYHISTORY", marker: "",
      mayBeDuplicate: false)
    defer { discard("\(data)/\(job.path)") }
    return (try? Archiver.run(command, job, data: data, postmaster: postmaster, within: Self.archiveTimeout)) != nil
  }
}
