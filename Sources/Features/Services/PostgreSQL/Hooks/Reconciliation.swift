// The part of `check` that keeps Afloat's share of the database as it should be: role, password, marks, slots and leftovers.
// A pause suspends all of it but the guard of the stream.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// Returns the errors. One failed step does not hold up the others.
  func reconcile(_ report: CopyReport, _ connection: Connection) -> [String] {
    // A database that no term has written is not ours yet, and nothing would limit the log that its slots keep.
    guard report.history?.stretches.contains(where: { $0.term != nil }) ?? (report.role == .follower),
      Files.exists(passwordFile)
    else { return [] }
    var errors: [String] = []
    func attempt(_ step: () throws -> Void) {
      do { try step() } catch { errors.append((error as? HookEnd)?.reason ?? "\(error)") }
    }
    attempt { try stopIfNobodyGetsIn(connection) }
    if report.isStreaming { attempt { try renewReceiverIfWALIsGone(report, connection) } }
    attempt { try removeLeftovers(connection) }
    if report.role == .leader || report.isStreaming { attempt { try keepHistoryFile() } }
    if hasTemporarySettings, report.isStreaming || report.role == .leader {
      attempt { try cleanAutomaticSettings(keepsArchiveHidden: report.role == .follower) }
    }
    attempt { try rememberWALDisk() }
    if let history = report.history, settings["recovery_min_apply_delay"] ?? "0" == "0" {
      attempt { try saveMarks(history, connection) }
    }
    attempt {
      try keepWALForRewind(report.role == .leader ? !terms.isLeading : !report.isStreaming && keepsWALForRewind)
    }
    attempt { try makeSlots(connection, reserve: report.role == .leader) }
    if report.role == .leader {
      // A database that an operator has started by hand may not be the leader's.
      guard terms.isLeading, report.history?.stretches.last?.term?.node == terms.node else { return errors }
      attempt { try checkpointIfWALIsGone(report, connection) }
      attempt { try reconcileRole(connection) }
      attempt { try inherit(connection) }
      attempt { try rememberOwnSlots() }
      attempt { try remember(physicalSlots: PhysicalSlot.all(on: connection)) }
      attempt { try archiveAsLeader(connection) }
    } else {
      session.storedPassword = nil
      attempt { try restartIfUnusable(connection) }
      if report.isStreaming { attempt { try hideRestoreCommand() } }
      if !report.isStreaming, leaderFacts != nil { attempt { try releaseHeldReplay(connection) } }
      attempt { try restartIfReplayIsStuck(report, connection) }
      guard report.isStreaming, let leader = leaderFacts else { return errors }
      removeAbandonedCopy()
      attempt { try replaceOwnSource(connection) }
      attempt { try dropFormerSlot(connection) }
      attempt { try dropLeadersSlots(connection) }
      attempt {
        // Only the synchronisation itself can drop a slot that the leader no longer has.
        let hasSynced =
          try terms.version >= 17 && connection.holds("exists(select from pg_replication_slots where synced)")
        try setSlotSynchronisation(leader.hasFailoverSlots || hasSynced)
      }
      attempt { try remember(leader) }
      attempt { try mirror(physicalSlots: leader.physicalSlots, connection) }
      archiveAsReplica(leader)
    }
    return errors
  }

  private func removeLeftovers(_ connection: Connection) throws(HookEnd) {
    let names = settings.entries.filter { entry in
      let required = Self.required.first { $0.0 == entry.name }
      let isUnwanted =
        required.map { !Self.satisfies($0.0, entry.value, $0.1) } ?? entry.name.hasPrefix("recovery_target")
      return entry.file == automaticFile && isUnwanted && entry.name.allSatisfy { $0.isLetter || $0 == "_" }
    }.map(\.name)
    guard !names.isEmpty else { return }
    for name in names { try connection.ask("alter system reset \(name)") }
    session.notify("removed \(names.joined(separator: ", ")) from \(automaticFile)")
    reload()
  }

  // MARK: The role

  /// The role needs these for `pg_rewind`, and to see how far back the log goes.
  private static let functions = [
    "pg_ls_waldir()", "pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)", "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
  ]

  /// They make the role, or give it back its password and rights.
  func roleStatements(_ connection: Connection) throws(HookEnd) -> [String] {
    let role = Self.role
    let exists = try connection.holds("exists(select from pg_roles where rolname = '\(role)')")
    let password = try connection.encrypted(terms.secret, of: role)
    session.storedPassword = password
    return [
      "\(exists ? "alter" : "create") role \(role) login replication inherit connection limit -1 valid until 'infinity' "
        + "password '\(password)'",
      "grant connect on database postgres to \(role)", "grant pg_checkpoint, pg_read_all_stats to \(role)",
      "grant execute on function \(Self.functions.joined(separator: ", ")) to \(role)",
    ]
  }

  /// The replicas sign in to the database postgres, and the role's rights on functions are per database.
  func restoreDatabase(_ connection: Connection) throws(HookEnd) {
    let exists = try connection.values("select datallowconn from pg_database where datname = 'postgres'").first
    guard exists != "t" else { return }
    try connection.ask(
      exists == nil ? "create database postgres template template0" : "alter database postgres allow_connections true")
    session.notify("restored the database postgres, which Afloat needs")
  }

  private func reconcileRole(_ connection: Connection) throws(HookEnd) {
    // Only the kept session could undo this, and every server would be lost to Afloat with its next start.
    if try connection.holds("exists(select from pg_roles where rolname = 'postgres' and not rolcanlogin)") {
      try connection.ask("alter role postgres login")
      session.notify(
        "restored the login of the role postgres, which Afloat needs; pg_hba.conf can limit it to the local socket")
    }
    guard try connection.holds("current_database() = 'postgres'") else { return try restoreDatabase(connection) }
    let rights = Self.functions.map { "and has_function_privilege(oid, '\($0)', 'execute')" }.joined(separator: " ")
    let password = try connection.values(
      """
      select rolpassword from pg_authid where rolname = '\(Self.role)' and rolcanlogin and rolreplication and rolconnlimit = -1
        and coalesce(rolvaliduntil, 'infinity') = 'infinity' and has_database_privilege(oid, 'postgres', 'connect')
        and pg_has_role(oid, 'pg_checkpoint', 'usage') and pg_has_role(oid, 'pg_read_all_stats', 'usage') \(rights)
      """
    ).first
    if password == nil || password != session.storedPassword {
      let wasKnown = session.storedPassword != nil
      try connection.ask(roleStatements(connection).joined(separator: "; "))
      if wasKnown { session.notify("restored the password and the rights of the role \(Self.role)") }
    }
    let marks = try ServerState(connection).marks
    if !marks.areStored { try connection.ask("\(marks.ownStatement); \(marks.releasedStatement)") }
  }

  // MARK: A replica and its peers

  /// Stops a replica that could not serve as a leader until a restart. The agent starts it again.
  private func restartIfUnusable(_ connection: Connection) throws(HookEnd) {
    let names = Self.required.map { "'\($0.0)'" }.joined(separator: ", ")
    var causes = try connection.values("select name from pg_settings where pending_restart and name in (\(names))")
    if outdatedPort != nil { causes.append("port") }
    // A standby pauses its replay for good when the leader raises a limit above its own.
    if try ReplayState(connection).isPaused {
      for (name, value) in leadersLimits where try connection.holds("current_setting('\(name)')::int < \(value)") {
        causes.append(name)
      }
    }
    guard !causes.isEmpty, let pid = postmaster else { return }
    session.notify("restarts the replica for \(causes.sorted().joined(separator: ", "))")
    kill(pid, SIGINT)
  }

  /// A conflict that passes by itself within one check costs no session.
  private func releaseHeldReplay(_ connection: Connection) throws(HookEnd) {
    let replay = try ReplayState(connection)
    if replay.isHeld, session.replayHeldAt == replay.applied { try endConflictingQueries(connection) }
    session.replayHeldAt = replay.isHeld ? replay.applied : nil
  }

  /// A standby from before the first start streams with its own settings until the role exists.
  private func replaceOwnSource(_ connection: Connection) throws(HookEnd) {
    guard let leader = leaderPeer, try ReplayState(connection).sender == leader.address,
      try !connection.holds("current_setting('primary_conninfo') = '\(source(leader))'")
    else { return }
    try change(to: leader, connection)
  }

  /// The member that this node has promised to follow.
  var leaderPeer: Peer? { terms.term.flatMap { try? peer($0.node.text) } }

  var leaderFacts: LeaderFacts? {
    leaderPeer.flatMap { session.probes.result(of: $0.name, since: session.comparedSince)?.leader }
  }

  /// Starts the probes that are due, and acts on the leader's last one.
  func watchPeers(_ report: inout CopyReport) {
    guard let leader = leaderPeer, let replay = try? ReplayState(connect()) else { return }
    let replica = report.isStreaming ? nil : localReplica(report)
    probePeers(comparing: replica)
    let facts = leaderFacts
    if replay.sender == leader.address, let facts {
      session.streamedMarks = facts.marks
      forgetBeingAhead()
    }
    if terms.isPaused, replay.sender == leader.address { delayReconnection(to: leader) }
    guard !report.isStreaming else { return }
    if let relation = facts?.relation, let replica {
      report.isAhead = remember(relation, of: replica, to: leader) == .ahead
    }
    // A paused leader may come back with older data. A receiver that reconnected by itself would overwrite newer WAL with it.
    guard terms.isPaused, runsAsFollower else { return }
    let mayFollow = replay.isDetached && facts?.relation == .canFollow
    if (try? setSource(mayFollow ? leader : nil)) == true {
      reload()
      session.comparedSince = Clock.monotonic
    }
    if mayFollow { report.isDetached = false }
  }

  /// A snapshot can be back within a moment. The check that detaches a paused replica must come before its next attempt to connect.
  private func delayReconnection(to leader: Peer) {
    guard settings["primary_conninfo"] == source(leader) else { return }
    if (try? setSource(leader, reconnectsLate: true)) == true { reload() }
  }

  /// A leader probes too: nobody else would try the port of its only replica.
  func probePeers(comparing replica: LocalReplica?) {
    let leader = leaderPeer
    for peer in terms.members.keys.compactMap({ try? peer($0.text) }) {
      session.probes.refresh(peer, comparing: peer == leader ? replica : nil)
    }
  }
}
