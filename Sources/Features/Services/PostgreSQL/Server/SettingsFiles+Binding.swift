// Afloat's binding settings win over every file of the operator, because postgresql.auto.conf repeats them where necessary. That file
// also gets the leader's limits while a standby needs them.

internal import Glibc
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
  /// It names its author, because a backup may carry it to another node.
  private static let noRestore = "false # set by Afloat"

  /// It sorts behind the operator's files. In postgresql.auto.conf, every backup would carry the line.
  private var hidingFile: String { "\(cluster.configuration)/conf.d/zz-afloat.conf" }
  var hidesRestoreCommand: Bool { cluster.settings["restore_command"] == Self.noRestore }
  var hasRaisedLimits: Bool { Self.limits.contains { cluster.state.temporarySettings[$0.name] != nil } }

  /// Afloat has put this setting into postgresql.auto.conf, or may have.
  func isEnforced(_ name: String) -> Bool { Self.isPermanent(name) || cluster.state.temporarySettings[name] != nil }

  /// The operator's own.
  var restoreCommand: String? {
    let value = cluster.settings.entries.last { $0.name == "restore_command" && $0.value != Self.noRestore }?.value
    return value == "" ? nil : value
  }

  /// Before a start as a standby. The raised limits stay until it streams or is promoted, and then show as a pending restart.
  func addTemporarySettings() throws(HookEnd) {
    // A backup that an operator has restored may need the archive before it can open.
    let isRestored: Bool = cluster.isNewBackup && cluster.settings["primary_slot_name"] ?? "" == ""
    try enforce(limits: leadersLimits, hidesArchive: !isRestored)
  }

  /// A line with such a name is removed from postgresql.auto.conf, unless it has Afloat's value. Other lines are only overridden.
  private static func isPermanent(_ name: String) -> Bool {
    required.contains { $0.0 == name } || sourceNames.contains(name) || name.hasPrefix("recovery_target")
      || [RoleHooks.listName, "synchronized_standby_slots"].contains(name)
  }

  private static func isBinding(_ entry: ServerSettings.Entry) -> Bool {
    guard entry.isAfloats, !entry.file.hasSuffix("-settings.conf") else { return false }
    return isPermanent(entry.name) || entry.file.hasSuffix("-slots.conf") || ServerTLS.isOwn(entry)
      || [WALArchive.keepAll, noRestore].contains(entry.value)
  }

  /// Rewrites postgresql.auto.conf. True if it has changed; the server has then been told.
  /// - Parameters:
  ///   - only: the names of the settings to change, or nil for all.
  ///   - limits: the least values of the limits. Nil keeps those that are raised now.
  ///   - hidesArchive: nil keeps that as it is. A failover would wait for a `restore_command` that hangs. A deposed leader would
  ///     also take the newest timeline from the archive, and then could neither start nor be compared.
  @discardableResult
  func enforce(only: Set<String>? = nil, limits: [String: Int]? = nil, hidesArchive: Bool? = nil) throws(HookEnd)
    -> Bool
  {
    guard cluster.hasData, !cluster.dataCopy.isSwapping, cluster.state.phase != .torn else { return false }
    var hasChanged: Bool = false
    // Older releases hid the archive in postgresql.auto.conf alone.
    if hidesArchive ?? (hidesRestoreCommand && !cluster.session.hasEnforced), restoreCommand != nil {
      hasChanged = try cluster.write(hidingFile, ServerSettings.line("restore_command", Self.noRestore), mode: 0o644)
    } else if hidesArchive != nil {
      hasChanged = unlink(hidingFile) == 0
    }
    cluster.session.hasEnforced = true
    func isMeant(_ name: String) -> Bool { only?.contains(name) ?? true }
    var files: ServerSettings = ServerSettings()
    files.read("\(cluster.configuration)/postgresql.conf")
    var wanted: [String: String] = files.entries.filter(Self.isBinding).reduce(into: [:]) { $0[$1.name] = $1.value }
    let before: [ArraySlice<UInt8>] = try retriable { try Files.readIfThere(automaticFile) ?? [] }.split(separator: 10)
    var lines = before.map { (bytes: $0, setting: ServerSettings.setting(in: $0)) }

    if only == nil {
      for index in ServerTLS.repeatedLines(among: lines.map(\.setting)).sorted(by: >) { lines.remove(at: index) }
    }
    let earlier: [String: String] = cluster.state.temporarySettings
    for (name, value) in earlier where isMeant(name) && !name.hasPrefix("ssl") {
      guard let index = lines.lastIndex(where: { $0.setting.map { $0 == (name, value) } ?? false }) else { continue }
      lines.remove(at: index)
      if limits == nil, Self.limits.contains(where: { $0.name == name }) { wanted[name] = value }
    }
    var leftovers: Set<String> = []
    lines.removeAll { line in
      guard let (name, value) = line.setting, isMeant(name) else { return false }
      if [Self.noRestore, WALArchive.keepAll].contains(value) { return true }
      let isLeftover: Bool = wanted[name].map { !Self.satisfies(name, value, $0) } ?? name.hasPrefix("recovery_target")
      if Self.isPermanent(name), isLeftover, only == nil, name != RoleHooks.listName { leftovers.insert(name) }
      return Self.isPermanent(name) && isLeftover
    }
    func pinned(_ name: String) -> String? { lines.last { $0.setting?.name == name }?.setting?.value }
    for (name, _, usual) in Self.limits {
      let own: Int = (pinned(name) ?? files[name]).flatMap { Int($0) } ?? usual
      if let least: Int = limits?[name], least > own { wanted[name] = "\(least)" }
    }

    // The lines for TLS are repeated together, so that the key's path marks all of them.
    let repeatsTLS: Bool = wanted.contains { $0.hasPrefix("ssl") && pinned($0) ?? files[$0] != $1 }
    let added: [(key: String, value: String)] = wanted.filter { name, value in
      guard isMeant(name) else { return false }
      if name.hasPrefix("ssl") { return repeatsTLS }
      if name == RoleHooks.listName, !value.isEmpty { return pinned(name) == nil }
      guard let present: String = pinned(name) ?? files[name] else { return true }
      return !Self.satisfies(name, present, value)
        && !(name == "listen_addresses" && mayServeClients(listeningOn: present))
    }
    .sorted { (Self.isPermanent($0.key) ? 0 : 1, $0.key) < (Self.isPermanent($1.key) ? 0 : 1, $1.key) }
    let after: [ArraySlice<UInt8>] =
      lines.map(\.bytes) + added.map { Array(ServerSettings.line($0, $1).utf8).dropLast() }
    var temporary: [String: String] = earlier.filter { !isMeant($0.key) }
    for (name, value) in added where !Self.isPermanent(name) { temporary[name] = value }
    // After a crash in between, the state must name every temporary line.
    try cluster.stateFile.update { $0.temporarySettings.merge(temporary) { earlier, _ in earlier } }
    if after != before { try Files.update(automaticFile, with: after.flatMap { $0 + [10] }, mode: 0o600) }
    try cluster.stateFile.update { $0.temporarySettings = temporary }
    if !leftovers.isEmpty {
      cluster.session.notify(
        "removed \(leftovers.sorted().joined(separator: ", ")) from \(automaticFile), to keep replication and failover working"
      )
    }
    if hasChanged || after != before { reload() }
    return hasChanged || after != before
  }

  /// A promotion does not wait longer for the archive. After an accepted loss a later timeline is likely, and nobody is in a hurry.
  private var archiveTimeout: TimeSpan { .seconds(cluster.terms.lossAccepted == cluster.terms.term ? 6 : 1) }

  /// Whether a promotion that no replica saw has left the next timeline in the archive. PostgreSQL then has to skip that number.
  var archiveHasNextTimeline: Bool {
    guard hidesRestoreCommand, let command = restoreCommand, let postmaster = cluster.postmaster else { return false }
    let (name, path) = (WALDirectory.historyFile(of: cluster.wal.history.timeline + 1), "pg_wal/RECOVERYHISTORY")
    defer { unlink("\(cluster.data)/\(path)") }
    let shell = ArchiveShell(data: cluster.data, postmaster: postmaster)
    return (try? shell.run(ArchiveShell.expand(command, name: name, path: path), within: archiveTimeout)) != nil
  }
}
