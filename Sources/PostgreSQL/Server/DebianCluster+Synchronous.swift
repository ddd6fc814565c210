// The list of synchronous replicas, and everything that would let a leader acknowledge writes without them.

internal import Kernel
internal import Primitives

extension DebianCluster {
  private var syncFile: String { "\(configuration)/conf.d/afloat-sync.conf" }
  private static let waitsMark = "# Commits wait for copies.\n"

  /// Whether the server's checkpointer is sure to know that commits wait. Sessions wait for no copy until it does.
  var commitsWait: Bool { (try? Files.read(syncFile))?.starts(with: Self.waitsMark.utf8) ?? false }

  /// - Parameters:
  ///   - replicas: a consumer of a slot with `failover` gets a change only after these have it.
  ///   - isKnown: the checkpointer has a list of copies already, or reads this one at its start.
  func setAcknowledging(_ names: String, replicas: [String] = [], isKnown: Bool) throws(HookEnd) {
    var text =
      (isKnown && !names.isEmpty ? Self.waitsMark : "") + ServerSettings.line("synchronous_standby_names", names)
    if terms.version >= 17, settings["wal_level"] == "logical" {
      text += ServerSettings.line("synchronized_standby_slots", replicas.map(Self.slot).joined(separator: ","))
    }
    try write(syncFile, text, mode: 0o644)
  }

  /// A setting that lets a leader acknowledge writes alone, in words. A list of copies from `ALTER SYSTEM` is removed.
  func settingAgainstCopies(_ connection: Connection) throws(HookEnd) -> String? {
    guard commitsWait else { return nil }
    if let stranger = try foreignSynchronousReceiver(connection) { return stranger }
    let rows = try connection.ask(
      """
      select name, setting, sourcefile from pg_file_settings where applied and (
        name = 'synchronous_standby_names' and sourcefile not like '%/afloat-sync.conf'
        or name = 'synchronous_commit' and lower(setting) in ('off', 'local', 'false', 'no', '0'))
      order by name desc
      """)
    guard let row = rows.first?.map({ $0 ?? "" }) else {
      let isEmpty = try connection.holds("current_setting('synchronous_standby_names') = ''")
      return isEmpty ? "synchronous_standby_names is empty" : nil
    }
    if row[0] == "synchronous_standby_names", row[2].hasSuffix("/postgresql.auto.conf") {
      _ = try? connection.ask("alter system reset synchronous_standby_names")
      reload()
    }
    return "\(row[2]) sets \(row[0]) = '\(row[1])'"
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
        "a receiver at \(row[1]) calls itself \(row[0]), and would count as synchronous: change its application_name"
      session.stranger = (message, Clock.monotonic + Self.strangerReportTime)
    }
    return session.stranger.flatMap { Clock.monotonic < $0.until ? $0.message : nil }
  }
}
