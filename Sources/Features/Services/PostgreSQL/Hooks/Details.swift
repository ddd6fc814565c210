// The part of `check` that tells operators about the server: pending restarts, slots, the archive, and everything that would keep
// a failover from working.

internal import Control
internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension CheckHook {
  func details(_ report: CopyReport, _ connection: Connection, problems: [String]) -> DatabaseDetails {
    var details = DatabaseDetails()
    details.problems = problems + [cluster.process.diskProblem, cluster.stateFile.error].compactMap(\.self)
    details.extensions = installedExtensions
    details.access.passwordKey = RolePassword.keyID(of: cluster.terms.secret)
    cluster.roleAccess.describeHolders(&details.access)
    details.timeline = cluster.wal.history.timeline
    details.oldestPosition = cluster.wal.segments.first?.start(size: cluster.wal.segmentSize)
    describeOverrides(&details)
    cluster.archive.describeArchive(&details)
    for member in cluster.peers.map(\.name) {
      details.signInErrors[member.text] = cluster.session.probes.lastingError(of: member)
      if cluster.session.probes.isPortClosed(at: member) {
        details.closedPorts = ((details.closedPorts ?? []) + [member.text]).sorted()
      }
    }
    do throws(HookEnd) {
      try describeSettings(connection, isLeader: report.role == .leader, &details)
      details.slots = try slots(connection)
      try cluster.roleAccess.describe(connection, &details)
      try describeRisks(connection, &details)
      try describeUnit(report, connection, &details)
      if let missing = try cluster.process.missingWAL(report, connection) { details.problems.append(missing) }
      if report.role == .leader {
        try describeLeader(connection, &details)
      } else {
        try describeReplica(report, connection, &details)
      }
    } catch { details.problems.append(error.reason) }
    return details
  }

  private func describeOverrides(_ details: inout DatabaseDetails) {
    for (name, required) in SettingsFiles.required {
      let own = cluster.settings.entries.last {
        $0.name == name && !$0.isAfloats && !($0.file == cluster.settingsFiles.automaticFile && $0.value == required)
      }
      guard let own, !SettingsFiles.satisfies(name, own.value, required) else { continue }
      if cluster.settings.entry(name) != own {
        details.notes.append("Afloat overrides \(name) = '\(own.value)' in \(own.file) with '\(required)'")
      } else if name == "listen_addresses", cluster.settingsFiles.mayServeClients(listeningOn: own.value) {
        details.notes.append(
          "\(own.file) sets \(name) = '\(own.value)'; make sure that this includes the node's address and the VIP")
      } else {
        details.problems.append("\(own.file) sets \(name) = '\(own.value)', but Afloat needs '\(required)'")
      }
    }
    for (name, value) in cluster.settingsFiles.configuredSettings where !cluster.settingsFiles.isEnforced(name) {
      guard let winner = cluster.settings.entry(name.lowercased()), !winner.isAfloats, winner.value != value else {
        continue
      }
      details.notes.append("\(winner.file) overrides the configured \(name) with '\(winner.value)'")
    }
    if let refused = cluster.session.refusedSettings {
      details.problems.append(
        "PostgreSQL rejected `postgresql.settings`, so the previous settings stay in effect: \(refused.error)")
    }
    if cluster.accessRules.block.contains(AccessRules.localRule) {
      details.notes.append(
        "Afloat added the rule '\(AccessRules.localRule)' to \(cluster.settingsFiles.accessFile) "
          + "so that it can connect to PostgreSQL"
      )
    }
    // The first write may be the one in a failover.
    if access("\(cluster.configuration)/conf.d", W_OK) != 0, errno == EACCES {
      details.problems.append("a failover would fail, because " + Files.refusal(of: "\(cluster.configuration)/conf.d"))
    }
    if !cluster.terms.ports.isEmpty, !cluster.terms.ports.contains(cluster.port) {
      details.problems.append("PostgreSQL uses port \(cluster.port), which is not listed in the service's `ports`")
    }
  }

  private func describeSettings(_ connection: Connection, isLeader: Bool, _ details: inout DatabaseDetails)
    throws(HookEnd)
  {
    let errors = try cluster.process.configurationErrors(connection)
    details.startError = errors.first
    details.problems += errors.map { "PostgreSQL would not start again: \($0)" }
    let offersTLS: Bool = try connection.holds("current_setting('ssl') = 'on'")
    details.hasTLS = offersTLS && cluster.tls.operatorsSettings.isOn("ssl")
    if !offersTLS, cluster.terms.isPaused {
      if cluster.accessRules.requiresTLS {
        details.problems.append("replication needs TLS: set ssl = on, or resume the service")
      } else {
        details.access.awaitsTLS = true
      }
    }
    describeLocalSettings(&details)
    details.walLevel = cluster.settings["wal_level"]?.lowercased() == "logical" ? "logical" : "replica"
    for row in try connection.ask(
      "select name, setting from pg_settings where pending_restart and name !~ '^recovery_target' order by 1")
    {
      guard let name = row[0] else { continue }
      details.pendingRestart.append(name)
      guard isLeader, let limit = SettingsFiles.limits.first(where: { $0.name == name }),
        let running = row[1].flatMap({ Int($0) })
      else { continue }
      if cluster.settings[name].flatMap({ Int($0) }) ?? limit.usual < running { details.restartsFirst = true }
    }
    // A running server cannot see a locale that was generated after its start.
    if errors.isEmpty {
      details.pendingRestart += try connection.values(
        "select distinct lower(name) from pg_file_settings where error is not null and name ~* '^lc_' order by 1")
    }
    if let pid = cluster.postmaster, Files.linkTarget(of: "/proc/\(pid)/exe")?.hasSuffix(" (deleted)") ?? false {
      details.pendingRestart.append("program")
    }
  }

  /// Settings do not replicate, so the verdict compares these.
  private func describeLocalSettings(_ details: inout DatabaseDetails) {
    details.hasArchiveCommand = ["archive_command", "archive_library"].contains { cluster.settings[$0] ?? "" != "" }
    details.preloadedLibraries = ServerSettings.libraries(in: cluster.settings["shared_preload_libraries"])
      .compactMap { $0.split(separator: "/").last?.replacing(".so", with: "") }
      .prefix(DatabaseDetails.maximumNameCount).map { String($0) }
    // Afloat, a restore or an earlier life as a standby sets the others.
    let altered = cluster.settings.entries.filter { $0.file == cluster.settingsFiles.automaticFile }.map(\.name).filter
    { name in
      !cluster.settingsFiles.isEnforced(name) && name != "restore_command" && !name.hasPrefix("recovery_")
    }
    details.alteredSettings = Array(Set(altered).sorted().prefix(DatabaseDetails.maximumNameCount))
  }

  private func slots(_ connection: Connection) throws(HookEnd) -> [DatabaseDetails.Slot] {
    try connection.ask(
      """
      select slot_name, slot_type, active, case when wal_status <> 'lost' then pg_wal_lsn_diff(restart_lsn, '0/0') end
      from pg_replication_slots where not temporary order by 2, 1 limit \(DatabaseDetails.maximumSlotCount)
      """
    ).map {
      .init(name: $0[0] ?? "", kind: $0[1] ?? "", active: $0[2] == "t", restartPosition: $0[3].flatMap { UInt64($0) })
    }
  }

  private func describeLeader(_ connection: Connection, _ details: inout DatabaseDetails) throws(HookEnd) {
    let copies = try connection.ask(
      """
      select host(client_addr), least(99, coalesce(100 * backup_streamed / nullif(backup_total, 0), 0))
      from pg_stat_progress_basebackup join pg_stat_activity using (pid) where usename = '\(DebianCluster.role)'
      """)
    for row in copies {
      let member = cluster.terms.members.first { IPAddress($0.value) == row[0].flatMap { IPAddress($0) } }
      if let member { details.copyProgress[member.key.text] = row[1].flatMap { Int($0) } }
    }
    details.problems += cluster.session.streams.foreign.nodes.map {
      "another server than that of \($0) streams with its name and slot, so \($0) cannot replicate "
        + "(stop that server, which may be a restored backup: pg_stat_replication has its address)"
    }
    let missing = cluster.slots.lostSlots.filter { name in !details.slots.contains { $0.name == name } }
    details.notes += missing.map { ReplicationSlots.loss(of: $0) }
    for slot in details.slots where slot.isLogical && slot.restartPosition == nil {
      details.notes.append("PostgreSQL has invalidated the logical slot \(slot.name): see max_slot_wal_keep_size")
    }
    for slot in try PhysicalSlot.all(on: connection) where !slot.isActive && slot.holdsRows {
      details.notes.append("the replication slot \(slot.name) is not in use, and keeps vacuum from removing dead rows")
    }
    let waiting = try connection.values(
      "select backend_xid from pg_stat_activity where wait_event = 'SyncRep' order by xact_start limit 1"
    ).first
    if cluster.session.waitingCommit.time(of: waiting) >= Self.stallTime {
      details.problems.append(
        "commits are stalled waiting for the synchronous replicas "
          + "(check the replicas; with synchronous_commit = remote_apply, slow WAL replay also blocks commits)")
    }
  }

  private func describeRisks(_ connection: Connection, _ details: inout DatabaseDetails) throws(HookEnd) {
    if try connection.holds("current_setting('fsync') = 'off'") {
      details.notes.append("fsync is off, so a power cut can corrupt the data")
    }
    if let file = fileThatForbidsWrites {
      details.problems.append(
        "\(file) sets default_transaction_read_only, so clients cannot write while this server leads")
    }
    let preloaded = try connection.values(
      """
      select distinct split_part(entry, '=', 2) from pg_db_role_setting, unnest(setconfig) entry
      where entry like 'session\\_preload\\_libraries=%' limit 16
      """)
    details.problems += (preloaded + [cluster.settings["session_preload_libraries"]]).flatMap {
      cluster.process.missingLibraries(in: $0)
    }
    .prefix(1)
    .map { "sessions that use session_preload_libraries would be refused: \($0)" }
    details.problems += try cluster.process.missingLocales(connection).map {
      "a database needs the locale \($0), which this machine lacks"
    }
    details.notes += [obstacleToRewinds].compactMap(\.self)
    if cluster.settings["archive_library"] ?? "" != "", cluster.settings.isOn("archive_mode") {
      details.notes.append(
        "with archive_library, a change of leader can leave a gap in the WAL archive: set archive_mode = always")
    }
    // Rules for this machine alone do not matter to the clients of another.
    details.accessRulesDigest = try connection.row(
      """
      select left(encode(sha256(textsend(coalesce(string_agg(concat_ws(' ', type, database, user_name, address, netmask,
        auth_method), ',' order by line_number), ''))), 'hex'), 12)
      from pg_hba_file_rules where type <> 'local' and address !~ '^(127\\.|::1$|localhost$)'
        and user_name <> '{\(DebianCluster.role)}' and database <> '{replication}'
      """)[0]
    if try cluster.process.isFull(connection) {
      details.notes.append("all non-superuser connection slots are in use, so new clients are refused")
    }
  }

  /// A part of the list would make the rest look missing.
  private var installedExtensions: [String]? {
    let names: [String] = Files.entries(of: "/usr/share/postgresql/\(cluster.terms.version)/extension")
      .filter { $0.hasSuffix(".control") && !$0.contains("--") }.map { String($0.dropLast(".control".count)) }
    return (1...DatabaseDetails.maximumExtensionCount).contains(names.count) ? names.sorted() : nil
  }

  var fileThatForbidsWrites: String? {
    let name: String = "default_transaction_read_only"
    return cluster.settings.isOn(name) ? cluster.settings.entry(name)?.file : nil
  }

  /// `pg_rewind` reads every entry of its source as a file. Root often leaves a backup of a file there.
  private var obstacleToRewinds: String? {
    let sockets: [String] = (cluster.settings["unix_socket_directories"] ?? "").split { $0 == "," || $0 == "\"" }
      .map { String($0.drop { $0 == " " }) }.compactMap {
        try? Files.resolved($0.hasPrefix("/") ? $0 : "\(cluster.data)/\($0)")
      }
    for directory in [cluster.data]
      + sockets.filter({ $0.hasPrefix(cluster.data + "/") && !$0.contains("/pg_stat_tmp") })
    {
      for path in Files.entries(of: directory).sorted().map({ "\(directory)/\($0)" }) {
        switch (Files.status(of: path)?.st_mode ?? 0) & S_IFMT {
        case S_IFSOCK:
          return "no former leader can be rewound from this server, and needs a full copy instead, "
            + "because the data directory has the socket \(path) (move it elsewhere)"
        case S_IFIFO:
          return
            "no former leader can be rewound from this server until you remove the FIFO \(path) from the data directory"
        case _ where access(path, R_OK) != 0 && errno == EACCES:
          return "the user postgres cannot read \(path), so a rewind or copy from this server may fail"
        default: continue
        }
      }
    }
    return nil
  }

  private static let stallTime = TimeSpan.seconds(5)

  private func describeReplica(_ report: CopyReport, _ connection: Connection, _ details: inout DatabaseDetails)
    throws(HookEnd)
  {
    let replay = try ReplayState(connection)
    details.replayedPosition = replay.applied
    let hasWork: Bool = !replay.isHeld && report.isStreaming && report.history?.end ?? 0 > replay.applied
    if cluster.session.stalledReplay.time(of: hasWork ? replay.applied : nil) >= Self.stallTime {
      details.problems.append("WAL replay has stalled, which would delay a failover to this replica")
    }
    if replay.hasApplyDelay { details.delaysReplay = true }
    let isFarBehind = report.history.map { $0.end - $0.applied > Self.longReplay } ?? false
    if let delay = replay.delay
      ?? (isFarBehind ? "it has more than \(Self.longReplay >> 20) MiB of WAL to replay" : nil)
    {
      details.notes.append("\(delay), so promoting this replica may take a long time")
    }
    if let leader = leaderPeer, let relation = leaderFacts?.relation, !report.isStreaming, relation != .canFollow {
      details.problems.append(RoleHooks.message(for: relation, leader.name))
    }
    if let leader: Peer = leaderPeer, !report.isStreaming, !cluster.terms.isPaused, cluster.session.stranded.isStranded
    {
      details.problems.append("the replica \(strandedReason(leader))")
    }
  }
}
