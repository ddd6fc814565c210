// The list of synchronous replicas, and everything that would let a leader acknowledge writes without them.

internal import Glibc
internal import Kernel
internal import Primitives

extension RoleHooks {
  private var syncFile: String { "\(cluster.configuration)/conf.d/afloat-sync.conf" }
  private static let waitsMark = "# Commits wait for copies.\n"

  /// Whether the server's checkpointer is sure to know that commits wait. Sessions wait for no copy until it does.
  var commitsWait: Bool { (try? Files.read(syncFile))?.starts(with: Self.waitsMark.utf8) ?? false }

  /// - Parameters:
  ///   - replicas: a consumer of a slot with `failover` gets a change only after these have it.
  ///   - isKnown: the checkpointer has a list of copies already, or reads this one at its start.
  func setAcknowledging(_ names: String, replicas: [String] = [], isKnown: Bool) throws(HookEnd) {
    var text =
      (isKnown && !names.isEmpty ? Self.waitsMark : "") + ServerSettings.line("synchronous_standby_names", names)
    if cluster.terms.version >= 17, cluster.settings["wal_level"] == "logical" {
      text += ServerSettings.line(
        "synchronized_standby_slots", replicas.map(ReplicationSlots.slot).joined(separator: ","))
    }
    try cluster.write(syncFile, text, mode: 0o644)
    cluster.session.acknowledging = names
    pin(names)
  }

  private static let listName = "synchronous_standby_names"

  private func lists(in path: String) -> [String] {
    cluster.lines(of: path).compactMap { ServerSettings.setting(in: Array($0.utf8)[...]) }.filter {
      $0.name == Self.listName
    }
    .map(\.value)
  }

  /// The list stands in two files, so it outlasts a purge of conf.d as well as `ALTER SYSTEM RESET`. True if one had to be restored.
  func restoreAcknowledging() throws(HookEnd) -> Bool {
    guard cluster.hasData, !cluster.dataCopy.isSwapping, Files.exists(cluster.passwordFile) else { return false }
    let pinned = lists(in: cluster.settingsFiles.automaticFile).last
    // A restore of the configuration directory brings back an earlier list. Afloat itself would have changed both files.
    if let names = lists(in: syncFile).last, names == pinned || pinned == nil || pinned != cluster.session.acknowledging
    {
      return pin(names)
    }
    guard let names = cluster.session.acknowledging ?? pinned, Files.exists(pinMark) else {
      return false
    }
    do { try Files.makeDirectories(Files.parent(of: syncFile), mode: 0o755) } catch { throw .tryAgain("\(error)") }
    try setAcknowledging(
      names, replicas: names.split(separator: "\"").map(String.init).filter { NodeName($0) != nil }, isKnown: true)
    return true
  }

  /// Somebody has removed or overridden the list that Afloat had set. Ask before `restoreAcknowledging`.
  var isListLifted: Bool {
    cluster.settings[Self.listName] ?? "" == "" && Files.exists(pinMark) && lists(in: syncFile).last != ""
  }

  /// Until it exists, a list in postgresql.auto.conf is the operator's.
  private var pinMark: String { "\(cluster.configuration)/afloat.synchronous" }

  /// postgresql.auto.conf wins over every file of the operator. True if it had another list.
  @discardableResult
  private func pin(_ names: String) -> Bool {
    _ = try? cluster.write(pinMark, "", mode: 0o644)
    guard cluster.hasData, lists(in: cluster.settingsFiles.automaticFile) != (names.isEmpty ? [] : [names]) else {
      return false
    }
    let all = (cluster.read(cluster.settingsFiles.automaticFile) ?? []).split(separator: UInt8(ascii: "\n"))
    func isList(_ line: ArraySlice<UInt8>) -> Bool { ServerSettings.setting(in: line)?.name == Self.listName }
    let own = names.isEmpty ? [] : Array(ServerSettings.line(Self.listName, names).utf8)
    if (try? cluster.write(
      cluster.settingsFiles.automaticFile, all.filter { !isList($0) }.flatMap { Array($0) + [10] } + own, mode: 0o600,
      isTheirs: true)) != nil
    {
      return true
    }
    // A full disk has no room for a new file, so the earlier list becomes a comment.
    let file = cluster.account.acting { open(cluster.settingsFiles.automaticFile, O_WRONLY | O_CLOEXEC) }
    guard file >= 0 else { return false }
    defer { close(file) }
    return all.filter(isList).count { pwrite(file, "#", 1, off_t($0.startIndex)) == 1 } > 0
  }

  /// A setting that lets a leader acknowledge writes alone, in words. A changed list of replicas is restored, also during a pause.
  func settingAgainstCopies(_ connection: Connection) throws(HookEnd) -> String? {
    if (try? restoreAcknowledging()) == true { cluster.settingsFiles.reload() }
    guard commitsWait else { return nil }
    if let stranger = try foreignSynchronousReceiver(connection) { return stranger }
    let rows = try connection.ask(
      """
      select sourcefile, setting from pg_file_settings
      where applied and name = 'synchronous_commit' and lower(setting) in ('off', 'local', 'false', 'no', '0')
      """)
    if let row = rows.first?.map({ $0 ?? "" }) { return "\(row[0]) sets synchronous_commit = '\(row[1])'" }
    let running = try connection.row("select current_setting('\(Self.listName)')")[0]
    return running == lists(in: syncFile).last
      ? nil : "\(Self.listName) is '\(running)', which overrides Afloat's list of synchronous replicas"
  }

  /// The report of such a receiver stays this long, since it reconnects within seconds.
  private static let strangerReportTime = TimeSpan.seconds(15)

  /// PostgreSQL counts any receiver with a member's name, such as a standby at another site. Each check disconnects it.
  private func foreignSynchronousReceiver(_ connection: Connection) throws(HookEnd) -> String? {
    let found = try connection.ask(
      """
      select application_name, coalesce(host(client_addr), 'this host'), pg_terminate_backend(pid) from (
        select * from pg_stat_replication where sync_priority > 0 and state = 'streaming'
          and current_setting('synchronous_standby_names') !~ '\\*' and not exists(
            select from pg_replication_slots where active_pid = pid and slot_name ~ '^afloat_') offset 0) strangers
      """)
    if let row = found.first?.map({ $0 ?? "" }) {
      let message =
        "a WAL receiver at \(row[1]) uses the member name \(row[0]), and would count as synchronous: change its application_name"
      cluster.session.stranger = (message, Clock.monotonic + Self.strangerReportTime)
    }
    return cluster.session.stranger.flatMap { Clock.monotonic < $0.until ? $0.message : nil }
  }
}
