// The settings that replication needs, in files of their own beside the operator's: `conf.d/afloat*.conf`, lines in pg_hba.conf between
// two marks, and the password in a file that only PostgreSQL reads.

internal import Glibc
internal import Kernel
internal import Primitives

extension DebianCluster {
  private static let begin = "# Afloat: replication between the members. These lines are rewritten."
  private static let end = "# Afloat: end"

  /// Defaults of PostgreSQL would cost up to a minute each when a leader is lost.
  private static let general = """
    # Written by Afloat. Settings in other files of this folder with a later name win.
    listen_addresses = '*'
    hot_standby = on
    wal_log_hints = on
    restart_after_crash = off
    recovery_init_sync_method = syncfs
    wal_keep_size = 512MB
    max_slot_wal_keep_size = 4GB
    wal_receiver_timeout = 2s
    wal_receiver_status_interval = 1s
    wal_sender_timeout = 5s
    max_standby_streaming_delay = 1s
    max_standby_archive_delay = 1s

    """

  /// Everything but who leads. Not started by Debian at boot any more: it would start an old leader as a leader.
  /// True if a server that runs has to be told.
  @discardableResult
  func prepare() throws(HookEnd) -> Bool {
    try write("\(configuration)/start.conf", "manual\n", mode: 0o644)
    try write(passwordFile, "*:*:*:\(Self.role):\(terms.secret)\n", mode: 0o600, isTheirs: true)
    let isNew = try write("\(configuration)/conf.d/afloat.conf", Self.general, mode: 0o644)
    return try writeAccess() || isNew
  }

  private func writeAccess() throws(HookEnd) -> Bool {
    let path = "\(configuration)/pg_hba.conf"
    guard let bytes = try? Files.read(path) else { throw .notHere("\(path) cannot be read") }
    var lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n", omittingEmptySubsequences: false).map(
      String.init)
    if let first = lines.firstIndex(of: Self.begin), let last = lines[first...].firstIndex(of: Self.end) {
      lines.removeSubrange(first...last)
    }
    let access = terms.members.sorted { $0.key < $1.key }.map { _, address in
      "host replication,postgres \(Self.role) \(address)/\(address.contains(":") ? 128 : 32) scram-sha-256"
    }
    lines = [Self.begin] + access + [Self.end] + lines
    return try write(path, lines.joined(separator: "\n"), mode: 0o640, isTheirs: true)
  }

  private var sourceFile: String { "\(configuration)/conf.d/afloat-source.conf" }

  func source(at address: String?) -> String { address.map { access(to: $0, as: terms.node.text) } ?? "" }

  /// Nil: follow nobody. True if that is new.
  func setSource(_ address: String?) throws(HookEnd) -> Bool {
    let slot = address == nil ? "" : Self.slot(of: terms.node.text)
    // A follower of nobody looks for new files, and logs that each time.
    let retry = address == nil ? "5s" : "100ms"
    let lines = [
      ("primary_conninfo", source(at: address)), ("primary_slot_name", slot), ("wal_retrieve_retry_interval", retry),
    ]
    return try write(sourceFile, lines.map { "\($0.0) = '\($0.1)'\n" }.joined(), mode: 0o644)
  }

  /// Slots have fewer letters than nodes: two names that fall together share one, and then only one of them can stream.
  static func slot(of node: String) -> String {
    "afloat_"
      + String(
        decoding: node.lowercased().utf8.map { byte in
          (byte >= 97 && byte < 123) || (byte >= 48 && byte < 58) ? byte : 95
        }.prefix(56), as: UTF8.self)
  }

  private var syncFile: String { "\(configuration)/conf.d/afloat-sync.conf" }
  private static let waitsMark = "# Commits wait for copies.\n"

  /// Whether the server's checkpointer is sure to know that commits wait. Sessions wait for no copy until it does.
  var commitsWait: Bool { (try? Files.read(syncFile))?.starts(with: Self.waitsMark.utf8) ?? false }

  /// - Parameter isKnown: the checkpointer has a list of copies already, or reads this one at its start.
  func setAcknowledging(_ names: String, isKnown: Bool) throws(HookEnd) {
    let mark = isKnown && !names.isEmpty ? Self.waitsMark : ""
    try write(syncFile, "\(mark)synchronous_standby_names = '\(names)'\n", mode: 0o644)
  }

  /// A setting that lets a leader acknowledge writes alone, in words. A list of copies from `ALTER SYSTEM` is removed.
  func settingAgainstCopies(_ connection: Connection) throws(HookEnd) -> String? {
    guard commitsWait else { return nil }
    let rows = try connection.ask(
      """
      select name, setting, sourcefile from pg_file_settings where applied and (
        name = 'synchronous_standby_names' and sourcefile not like '%/afloat-sync.conf'
        or name = 'synchronous_commit' and lower(setting) in ('off', 'local', 'false', 'no', '0'))
      order by name desc
      """)
    guard let row = rows.first?.map({ $0 ?? "" }) else { return nil }
    if row[0] == "synchronous_standby_names", row[2].hasSuffix("/postgresql.auto.conf") {
      _ = try? connection.ask("alter system reset synchronous_standby_names")
      reload()
    }
    return "\(row[2]) sets \(row[0]) = '\(row[1])'"
  }

  /// Has the server read its files, and returns when it goes by this value of the setting.
  func apply(_ name: String, _ value: String, _ connection: Connection) throws(HookEnd) {
    let isSet = "current_setting('\(name)') = '\(value)'"
    reload()
    if try connection.wait(until: isSet, within: .milliseconds(200)) { return }
    // Settings of the server's own file win over Afloat's; a copy brings them along.
    for name in ["primary_conninfo", "primary_slot_name", "synchronous_standby_names"] {
      try connection.ask("alter system reset \(name)")
    }
    reload()
    if try connection.wait(until: isSet, within: .seconds(2)) { return }
    throw .tryAgain(
      "PostgreSQL does not take \(name) from \(configuration)/conf.d: another file sets it, or has an error")
  }

  func reload() {
    if let pid = postmaster { kill(pid, SIGHUP) }
  }
}
