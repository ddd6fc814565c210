// The settings that replication needs, in files of their own beside the operator's: `conf.d/afloat*.conf`, a block in pg_hba.conf,
// and the password in a file that only PostgreSQL reads. The operator's settings win, except the required ones.

internal import Control
internal import DebianPostgreSQL
internal import Glibc
internal import Kernel
internal import Primitives

struct SettingsFiles {
  let cluster: DebianCluster

  /// Safety and replication need these. A server that restarts by itself would show writes that no replica has.
  static let required = [
    ("listen_addresses", "*"), ("hot_standby", "on"), ("wal_log_hints", "on"), ("restart_after_crash", "off"),
  ]
  /// These hold where the operator sets nothing.
  private static let defaults = [
    ("recovery_init_sync_method", "syncfs"),
    ("wal_receiver_status_interval", "1s"), ("max_standby_streaming_delay", "1s"), ("max_standby_archive_delay", "1s"),
  ]

  /// A large database writes much WAL while a new copy replays, so a large disk keeps more. Powers of two keep the value steady.
  private var slotLimitInGibibytes: UInt64 {
    let room =
      (Files.freeBytes(in: cluster.wal.path) ?? 0) + UInt64(cluster.wal.segments.count) * cluster.wal.segmentSize
    return 1 << (63 - max(4, (room / 4) >> 30).leadingZeroBitCount)
  }

  private var directory: String { "\(cluster.configuration)/conf.d" }
  var accessFile: String {
    let named = cluster.settings["hba_file"] ?? "\(cluster.configuration)/pg_hba.conf"
    return (try? Files.resolved(named)) ?? named
  }

  /// Writes everything but who leads, and tells a running server. Debian must not start the server at boot: it may be an old leader.
  func prepare() throws(HookEnd) {
    try cluster.dataCopy.putBackOwnFiles()
    if !cluster.isManaged {
      guard !Files.exists("\(cluster.data)/patroni.dynamic.json") || Processes.find(["patroni"]).isEmpty else {
        throw .notHere("Patroni still manages PostgreSQL here: run systemctl disable --now for its unit")
      }
      try cluster.slots.noteFormerSlot()
    }
    try cluster.write("\(cluster.configuration)/start.conf", "manual\n", mode: 0o644)
    try PermitFile.writeLasting(for: cluster, secret: cluster.terms.secret)
    cluster.roleAccess.noteHolders()
    var changes: [Bool] = try [includeDirectory(), cluster.starts.settleStandby(), writeConfiguredSettings()]
    // These changes may have turned TLS on or off.
    let fresh: DebianCluster = try changes.contains(true) ? cluster.reread : cluster
    let tls: [(String, String)] = try fresh.tls.prepare()
    // No reload may turn TLS on before the rules that keep `hostssl … trust` dormant are there.
    if !tls.isEmpty { changes.append(try fresh.settingsFiles.writeAccess()) }
    changes += try [
      writeOwnSettings(tls: tls), cluster.roles.restoreAcknowledging(), enforce(), fresh.settingsFiles.writeAccess(),
    ]
    guard changes.contains(true), cluster.postmaster != nil else { return }
    reload()
    // The sessions learn of it a moment later.
    Threads.sleep(.milliseconds(50))
  }

  /// A replaced postgresql.conf may lack Debian's line.
  private func includeDirectory() throws(HookEnd) -> Bool {
    let resolved = try? Files.resolved(directory)
    if resolved != nil, cluster.settings.directories.contains(where: { (try? Files.resolved($0)) == resolved }) {
      return false
    }
    do {
      try Files.makeDirectories(directory, mode: 0o755)
      var again = ServerSettings()
      again.read("\(cluster.configuration)/postgresql.conf")
      if again.directories.contains(directory) { return true }
      try Files.openToAppend("\(cluster.configuration)/postgresql.conf").writeAll(
        Array("\ninclude_dir = 'conf.d'\n".utf8))
    } catch { throw .tryAgain("postgresql.conf needs the line include_dir = 'conf.d': \(error)") }
    cluster.session.notify("added include_dir = 'conf.d' to \(cluster.configuration)/postgresql.conf")
    return true
  }

  /// An address list that admits everybody already serves the members and the VIP.
  static func satisfies(_ name: String, _ value: String, _ required: String) -> Bool {
    guard name == "listen_addresses" else { return ServerSettings.isSame(value, required) }
    return value.split { $0 == "," || $0 == " " }.contains { $0 == "*" || $0 == "0.0.0.0" || $0 == "::" }
  }

  /// False if a value of `listen_addresses` surely leaves out the members or the service's VIP.
  func mayServeClients(listeningOn value: String) -> Bool {
    let own: [String?] = [
      "localhost", "127.0.0.1", "::1", cluster.terms.hasVIP ? cluster.terms.members[cluster.terms.node] : nil,
    ]
    return value.split { $0 == "," || $0 == " " }.contains { !own.contains(String($0)) }
  }

  private func writeOwnSettings(tls: [(String, String)]) throws(HookEnd) -> Bool {
    var all = Self.required.map { name, value in
      let own = cluster.settings.operatorsEntry(name)?.value
      return (
        name, name == "listen_addresses" && own.map { Self.satisfies(name, $0, value) } ?? false ? own ?? value : value
      )
    }
    let limit = "\(slotLimitInGibibytes)GB"
    // A replica that receives nothing still reports, so commits wait until it gives up. A leader's subscriptions need more time.
    let ofReplica = cluster.runsAsPrimary ? [] : [("wal_receiver_timeout", "10s")]
    let fixed = Self.defaults + ofReplica
    all +=
      (fixed + [
        ("max_slot_wal_keep_size", limit), ("wal_keep_size", cluster.state.keepsWALForRewind ? limit : "512MB"),
      ])
      .filter { name, _ in
        cluster.settings.operatorsEntry(name) == nil && !configuredSettings.contains { $0.name == name }
      }
    // Checkpoints must not remove segments that wait for the archive.
    if !cluster.archive.owedSegments.isEmpty { all.append(("wal_keep_size", WALArchive.keepAll)) }
    // A standby would stop at the target of an earlier restore, and promote itself.
    let targets = cluster.settings.entries.filter {
      $0.name.hasPrefix("recovery_target") && !$0.isAfloats && $0.file != automaticFile
    }
    let usual = [
      "recovery_target_timeline": "latest", "recovery_target_action": "pause", "recovery_target_inclusive": "on",
    ]
    all += Set(targets.map(\.name)).sorted().map { ($0, usual[$0] ?? "") }
    return try cluster.write("\(directory)/afloat.conf", Self.ownFile(with: all + tls), mode: 0o644)
  }

  /// The text of afloat.conf.
  static func ownFile(with settings: [(String, String)]) -> String {
    var all = settings
    // Without it, a replica under release 0.3.0 streams under its member's name, and commits would wait for it in vain.
    if ProtocolLevel.floor < .numbered { all.append(("afloat.generated_names", "on")) }
    return "# Written by Afloat.\n" + all.map(ServerSettings.line).joined()
  }

  private var settingsFile: String { "\(directory)/afloat-settings.conf" }

  /// A hook that an operator runs by hand does not know the configuration, and keeps the file.
  var configuredSettings: [(name: String, value: String)] {
    cluster.terms.settings ?? cluster.settings.entries.filter { $0.file == settingsFile }.map { ($0.name, $0.value) }
  }

  /// A wrong setting would keep every node from starting, so PostgreSQL judges the list first, and the last good one stays.
  private func writeConfiguredSettings() throws(HookEnd) -> Bool {
    guard let wanted = cluster.terms.settings else { return false }
    let text = wanted.map { ServerSettings.line($0.name, $0.value) }.joined()
    if text != cluster.session.refusedSettings?.text || text.isEmpty { cluster.session.refusedSettings = nil }
    guard cluster.session.refusedSettings == nil, Array(text.utf8) != (try? Files.read(settingsFile)) ?? [] else {
      return false
    }
    // No text is remembered for a library, so the list applies as soon as the library is there.
    cluster.session.refusedSettings =
      missingLibrary(in: wanted).map { ("", $0) } ?? error(in: wanted).map { (text, $0) }
    guard cluster.session.refusedSettings == nil else { return false }
    return try cluster.write(settingsFile, text, mode: 0o640)
  }

  func missingLibrary(in wanted: [(name: String, value: String)]) -> String? {
    wanted.filter { $0.name.hasSuffix("_preload_libraries") }
      .flatMap { cluster.process.missingLibraries(in: $0.value, inPlugins: $0.name == "local_preload_libraries") }.first
  }

  func error(in wanted: [(name: String, value: String)], within limit: TimeSpan = DebianCluster.longestTool) -> String?
  {
    if let obstacle = cluster.process.obstacles(among: { name in wanted.last { $0.name == name }?.value }).first {
      return obstacle
    }
    let file = ["--config-file=/dev/null", "-D", cluster.configuration]
    do {
      try cluster.runTool(
        "postgres", ["-C", "port"] + file + wanted.flatMap { ["-c", "\($0.name)=\($0.value)"] }, within: limit)
    } catch { return error.reason }
    return nil
  }

  /// True if pg_hba.conf has changed.
  func writeAccess() throws(HookEnd) -> Bool {
    let path = accessFile
    let members = cluster.terms.members.sorted { $0.key < $1.key }.map(\.value)
    let remembered: [IPAddress] = cluster.state.knownAddresses.compactMap { IPAddress($0) }
    // A program that replaces the file in place may be half done.
    for _ in 0..<5 {
      guard let before = try? Files.read(path) else { throw .notHere("the user postgres cannot read \(path)") }
      let rules = AccessRules(before)
      let (configured, last): ([String], [String]) = (
        cluster.terms.accessRules ?? rules.configured, cluster.terms.lastAccessRules ?? rules.lastBlock
      )
      let withoutTLS: [AccessRule] =
        cluster.tls.operatorsSettings.isOn("ssl")
        ? []
        : AccessRule.all(in: configured + last)
          + InstalledCluster.operatorsRules(in: path, read: { (try? Files.read($0)) ?? [] }, list: Files.entries)
      let wanted = rules.file(
        members: members, remembered: remembered + cluster.terms.witnesses.filter { !remembered.contains($0) },
        configured: configured, last: last, isClosed: cluster.roleAccess.mustRejectRole, withoutTLS: withoutTLS)
      try? cluster.stateFile.update { $0.knownAddresses = AccessRules(wanted).knownAddresses.map { "\($0)" } }
      if wanted == before { return false }
      Threads.sleep(.milliseconds(before.isEmpty ? 500 : 50))
      if (try? Files.read(path)) == before { return try Files.update(path, with: wanted, mode: 0o640) }
    }
    throw .tryAgain("cannot update \(path): another program keeps changing it")
  }

  // MARK: The source

  static let sourceNames: [String] = ["primary_conninfo", "primary_slot_name", "wal_retrieve_retry_interval"]
  private var sourceFile: String { "\(directory)/afloat-source.conf" }

  /// The time-out holds for this connection alone, so logical consumers keep the operator's. Slot synchronisation needs the database.
  func source(_ peer: Peer?) -> (connection: String, slot: String) {
    guard let peer else { return ("", "") }
    let node = cluster.terms.node
    let access = cluster.access(to: peer, as: ReplicaNames.generated(node), passwords: PermitFile.relativePath)
    return (access + " dbname=postgres options=-cwal_sender_timeout=5s", cluster.names.slot(of: node))
  }

  /// False if an operator has pointed the replica somewhere else.
  var ownsSource: Bool {
    cluster.settings["primary_conninfo"]
      == cluster.settings.entries.last { $0.name == "primary_conninfo" && $0.file == sourceFile }?.value
  }

  /// Nil: follow nobody. True if that is new; the server has then been told. The receiver also needs a `StreamPermit`.
  @discardableResult
  func setSource(_ peer: Peer?) throws(HookEnd) -> Bool {
    // A follower of nobody looks for new files, and logs that each time.
    let values: [String] = [source(peer).connection, source(peer).slot, peer == nil ? "5s" : "100ms"]
    let isNew: Bool = try cluster.write(
      sourceFile, zip(Self.sourceNames, values).map(ServerSettings.line).joined(), mode: 0o644)
    if ownsSource || !cluster.terms.isPaused, try enforce(only: Set(Self.sourceNames)) { return true }
    if isNew { reload() }
    return isNew
  }

  /// Feedback holds back vacuum on the leader, so a replica synchronises slots only while the leader has some with `failover`.
  func setSlotSynchronisation(_ isOn: Bool) throws(HookEnd) {
    let path = "\(directory)/afloat-slots.conf"
    guard isOn || Files.exists(path) else { return }
    let text = isOn ? "sync_replication_slots = on\nhot_standby_feedback = on\n" : ""
    if try cluster.write(path, text, mode: 0o644) { reload() }
  }

  // MARK: Applying

  /// Has the server read its files, and returns when it goes by this value of the setting.
  func apply(_ name: String, _ value: String, _ connection: Connection) throws(HookEnd) {
    let isSet = "current_setting('\(name)') = '\(value)'"
    reload()
    if try connection.wait(until: isSet, within: .seconds(2)) { return }
    let errors = try cluster.process.configurationErrors(connection)
    throw .tryAgain(
      "PostgreSQL has not applied \(name) from \(directory): "
        + "\(errors.first ?? "the reload has not taken effect after 2 s")"
    )
  }

  func reload() {
    if let pid = cluster.postmaster { kill(pid, SIGHUP) }
  }
}
