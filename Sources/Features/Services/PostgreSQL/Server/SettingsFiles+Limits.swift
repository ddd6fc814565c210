// Settings that would keep a server from running as a standby: limits below the leader's, and the leftovers of a restore.

internal import Kernel
internal import Primitives

extension SettingsFiles {
  /// A standby needs at least the leader's values. `label` is the line of `pg_controldata`.
  static let limits: [(name: String, label: String, usual: Int)] = [
    ("max_connections", "max_connections", 100), ("max_worker_processes", "max_worker_processes", 8),
    ("max_wal_senders", "max_wal_senders", 10), ("max_prepared_transactions", "max_prepared_xacts", 0),
    ("max_locks_per_transaction", "max_locks_per_xact", 64),
  ]

  /// The last word of each line of `pg_controldata`, by its label.
  var controlData: [String: String] {
    let output = try? DebianCluster.run(
      "/usr/bin/env", ["LC_ALL=C", "\(cluster.programs)/pg_controldata", cluster.data], within: .seconds(5))
    return (output ?? "").split(separator: "\n").reduce(into: [:]) { all, line in
      all[String(line.prefix { $0 != ":" })] = line.split(separator: " ").last.map(String.init)
    }
  }

  /// The values of the leader that wrote the data.
  var leadersLimits: [String: Int] {
    let control = controlData
    return Self.limits.reduce(into: [:]) { $0[$1.name] = control["\($1.label) setting"].flatMap { Int($0) } }
  }

  var automaticFile: String { "\(cluster.data)/postgresql.auto.conf" }
  /// The limits that Afloat has raised in it. A comment would not survive `ALTER SYSTEM`.
  private var raisedFile: String { "\(cluster.configuration)/afloat.temporary" }
  /// It names its author, because a backup may carry it to another node.
  private static let noRestore = "false # set by Afloat"

  private var raisedLimits: [(name: String, value: String)] {
    cluster.lines(of: raisedFile).compactMap { ServerSettings.setting(in: Array($0.utf8)[...]) }
  }
  var hidesRestoreCommand: Bool { cluster.settings["restore_command"] == Self.noRestore }
  var hasTemporarySettings: Bool { Files.exists(raisedFile) || hidesRestoreCommand }

  func isTemporary(_ name: String) -> Bool {
    if name == "wal_keep_size" { return cluster.settings[name] == WALArchive.keepAll }
    return name == "restore_command" ? hidesRestoreCommand : raisedLimits.contains { $0.name == name }
  }

  /// The operator's own.
  var restoreCommand: String? {
    let value = cluster.settings.entries.last { $0.name == "restore_command" && $0.value != Self.noRestore }?.value
    return value == "" ? nil : value
  }

  /// Before a start as a standby. The raised limits stay until it streams or is promoted, and then show as a pending restart.
  func addTemporarySettings() throws(HookEnd) {
    try cleanAutomaticSettings()
    let fresh = try DebianCluster(cluster.terms, cluster.session)
    let leaders = leadersLimits
    let raised = Self.limits.compactMap { limit in
      let own = fresh.settings[limit.name].flatMap { Int($0) } ?? limit.usual
      return leaders[limit.name].flatMap { $0 > own ? ServerSettings.line(limit.name, "\($0)") : nil }
    }.joined()
    if !raised.isEmpty {
      try cluster.write(raisedFile, raised, mode: 0o644)
      try appendAutomatic(raised)
    }
    // A backup that an operator has restored may need the archive before it can open.
    let isRestored = Files.exists("\(cluster.data)/backup_label") && cluster.settings["primary_slot_name"] ?? "" == ""
    if !isRestored { try fresh.settingsFiles.hideRestoreCommand() }
  }

  /// A failover would wait for an archive that hangs, and the command cannot be interrupted. A deposed leader would also take the
  /// newest timeline from the archive, and then could neither start nor be compared.
  func hideRestoreCommand() throws(HookEnd) {
    guard restoreCommand != nil, !hidesRestoreCommand else { return }
    try appendAutomatic(ServerSettings.line("restore_command", Self.noRestore))
    reload()
  }

  /// A later file of the operator may win over Afloat's `wal_keep_size`, and a checkpoint would then remove owed files. True if the
  /// setting has changed.
  func overrideKeptWAL() -> Bool {
    let line = ServerSettings.line("wal_keep_size", WALArchive.keepAll)
    guard cluster.archive.owedSegments.isEmpty else {
      guard (try? DebianCluster(cluster.terms, cluster.session))?.settings["wal_keep_size"] != WALArchive.keepAll else {
        return false
      }
      return (try? appendAutomatic(line)) != nil
    }
    guard
      cluster.settings.entries.contains(.init(name: "wal_keep_size", value: WALArchive.keepAll, file: automaticFile))
    else {
      return false
    }
    let kept = (cluster.read(automaticFile) ?? []).split(separator: UInt8(ascii: "\n")).filter {
      !$0.elementsEqual(line.utf8.dropLast())
    }
    return (try? cluster.write(automaticFile, kept.flatMap { Array($0) + [10] }, mode: 0o600, isTheirs: true)) == true
  }

  private func appendAutomatic(_ lines: String) throws(HookEnd) {
    try cluster.write(
      automaticFile, (cluster.read(automaticFile) ?? []) + Array("\n\(lines)".utf8), mode: 0o600, isTheirs: true)
  }

  /// Removes the temporary lines and recovery targets from postgresql.auto.conf, which wins over all other files.
  func cleanAutomaticSettings(keepsArchiveHidden: Bool = false) throws(HookEnd) {
    let lines = (cluster.read(automaticFile) ?? []).split(separator: UInt8(ascii: "\n"))
    var kept = lines.filter { !(ServerSettings.setting(in: $0)?.name.hasPrefix("recovery_target") ?? false) }
    if kept.count < lines.count {
      cluster.session.notify("removed the recovery target of an earlier restore from \(automaticFile)")
    }
    if !keepsArchiveHidden { kept.removeAll { ServerSettings.setting(in: $0)?.value == Self.noRestore } }
    for added in raisedLimits {
      if let index = kept.lastIndex(where: { ServerSettings.setting(in: $0).map { $0 == added } ?? false }) {
        kept.remove(at: index)
      }
    }
    if kept.count < lines.count {
      try cluster.write(automaticFile, kept.flatMap { Array($0) + [10] }, mode: 0o600, isTheirs: true)
      reload()
    }
    try? Files.remove(raisedFile)
  }

  /// A promotion does not wait longer for the archive. After an accepted loss a later timeline is likely, and nobody is in a hurry.
  private var archiveTimeout: TimeSpan { .seconds(cluster.terms.lossAccepted == cluster.terms.term ? 6 : 1) }

  /// Whether a promotion that no replica saw has left the next timeline in the archive. PostgreSQL then has to skip that number.
  var archiveHasNextTimeline: Bool {
    guard hidesRestoreCommand, let command = restoreCommand, let postmaster = cluster.postmaster else { return false }
    let (name, path) = (WALDirectory.historyFile(of: cluster.wal.history.timeline + 1), "pg_wal/RECOVERYHISTORY")
    defer { cluster.discard("\(cluster.data)/\(path)") }
    let shell = ArchiveShell(data: cluster.data, postmaster: postmaster)
    return (try? shell.run(ArchiveShell.expand(command, name: name, path: path), within: archiveTimeout)) != nil
  }
}
