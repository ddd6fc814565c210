// The part of `check` that keeps Afloat's share of the database as it should be: role, password, marks, slots and leftovers.
// A pause suspends all of it but the guard of the stream.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension CheckHook {
  /// Returns the errors. One failed step does not hold up the others.
  func reconcile(_ report: CopyReport, _ connection: Connection) -> [String] {
    // A database that no term has written is not ours yet, and nothing would limit the log that its slots keep.
    guard report.history?.stretches.contains(where: { $0.term != nil }) ?? (report.role == .follower),
      cluster.isManaged
    else { return [] }
    var errors: [String] = []
    func attempt(_ step: () throws -> Void) {
      do { try step() } catch { errors.append((error as? HookEnd)?.reason ?? "\(error)") }
    }
    attempt { try cluster.process.stopIfNobodyGetsIn(connection) }
    if report.isStreaming { attempt { try cluster.process.renewReceiverIfWALIsGone(report, connection) } }
    if report.isStreaming || report.role == .leader {
      attempt { try cluster.process.keepHistoryFile() }
      attempt { try cluster.settingsFiles.enforce(limits: [:], hidesArchive: true) }
    }
    cluster.dataCopy.ownLostAndFound()
    if let history = report.history, cluster.settings["recovery_min_apply_delay"] ?? "0" == "0" {
      attempt { try cluster.saveMarks(history, connection) }
    }
    attempt {
      // The next `prepare` applies it.
      try cluster.stateFile.update {
        $0.walDisk = Files.isLink(cluster.wal.path) ? try? Files.resolved(cluster.wal.path) : nil
        $0.keepsWALForRewind =
          report.role == .leader ? !cluster.terms.isLeading : !report.isStreaming && $0.keepsWALForRewind
      }
    }
    attempt { try cluster.roleAccess.endStrangers(connection) }
    attempt { try cluster.slots.makeSlots(connection, reserve: report.role == .leader) }
    if report.role == .leader {
      // A database that an operator has started by hand may not be the leader's.
      guard cluster.terms.isLeading, report.history?.stretches.last?.term?.node == cluster.terms.node else {
        return errors
      }
      cluster.session.restartTurn = nil
      attempt { try cluster.process.checkpointIfWALIsGone(report, connection) }
      attempt { try reconcileRole(connection) }
      attempt { try makeSubscriptionsSynchronous(connection) }
      attempt { try cluster.slots.inherit(connection) }
      attempt { try cluster.stateFile.update { $0.ownSlots = cluster.slots.logicalSlotFiles.map(\.name) } }
      if let physical: [PhysicalSlot] = try? PhysicalSlot.all(on: connection) {
        attempt { try cluster.stateFile.update { $0.physicalSlots = physical.map(\.name) } }
      }
      attempt { try cluster.archive.archiveAsLeader(connection) }
    } else {
      cluster.session.storedPassword = nil
      attempt { try restartIfUnusable(connection) }
      if !report.isStreaming, leaderFacts != nil { attempt { try releaseHeldReplay(connection) } }
      attempt { try cluster.process.restartIfReplayIsStuck(report, connection) }
      attempt { try restartIfStranded(report, connection) }
      guard report.isStreaming, let leader = leaderFacts else { return errors }
      cluster.dataCopy.removeAbandonedCopy()
      attempt { try cluster.stateFile.update { $0.hadLoneCommits = false } }
      attempt { try replaceOwnSource(connection, leader) }
      attempt { try cluster.slots.dropFormerSlot(connection) }
      attempt { try cluster.slots.dropLeadersSlots(connection) }
      attempt {
        // Only the synchronisation itself can drop a slot that the leader no longer has.
        let hasSynced =
          try cluster.terms.version >= 17 && connection.holds("exists(select from pg_replication_slots where synced)")
        try cluster.settingsFiles.setSlotSynchronisation(leader.hasFailoverSlots || hasSynced)
      }
      attempt { try cluster.slots.remember(leader) }
      attempt { try cluster.slots.mirror(physicalSlots: leader.physicalSlots, connection) }
      cluster.archive.archiveAsReplica(leader)
      attempt { try leavePatronisUnit(report, connection) }
    }
    return errors
  }

  // MARK: The role

  /// The role needs these for `pg_rewind`, and to see how far back the log goes.
  private static let functions = [
    "pg_ls_waldir()", "pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)", "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
  ]

  /// They make the role, or give it back its password and rights.
  func roleStatements(_ connection: Connection) throws(HookEnd) -> [String] {
    let role = DebianCluster.role
    let exists = try connection.holds("exists(select from pg_roles where rolname = '\(role)')")
    let password = try connection.encrypted(cluster.terms.secret, of: role)
    cluster.session.storedPassword = (cluster.terms.secret, password)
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
    cluster.session.notify(
      "\(exists == nil ? "recreated" : "re-enabled connections to") the database postgres, which Afloat needs")
  }

  private func reconcileRole(_ connection: Connection) throws(HookEnd) {
    // Only the kept session could undo this, and every server would be lost to Afloat with its next start.
    if try connection.holds("exists(select from pg_roles where rolname = 'postgres' and not rolcanlogin)") {
      try connection.ask("alter role postgres login")
      cluster.session.notify(
        "restored LOGIN on the role postgres, which Afloat needs; to block remote logins, use pg_hba.conf instead")
    }
    guard try connection.holds("current_database() = 'postgres'") else { return try restoreDatabase(connection) }
    let rights = Self.functions.map { "and has_function_privilege(oid, '\($0)', 'execute')" }.joined(separator: " ")
    let password = try connection.values(
      """
      select rolpassword from pg_authid where rolname = '\(DebianCluster.role)' and rolcanlogin and rolreplication and rolconnlimit = -1
        and coalesce(rolvaliduntil, 'infinity') = 'infinity' and has_database_privilege(oid, 'postgres', 'connect')
        and pg_has_role(oid, 'pg_checkpoint', 'usage') and pg_has_role(oid, 'pg_read_all_stats', 'usage') \(rights)
      """
    ).first
    let stored = cluster.session.storedPassword
    if password == nil || password != stored?.verifier || stored?.secret != cluster.terms.secret {
      try connection.ask(roleStatements(connection).joined(separator: "; "))
      if let stored, stored.secret != cluster.terms.secret {
        cluster.session.notify("replaced the password of the role \(DebianCluster.role)")
      } else if stored != nil {
        cluster.session.notify("restored the password and the privileges of the role \(DebianCluster.role)")
      }
    }
    let marks = try ServerState(connection).marks
    if marks.areOnRole { try connection.ask(marks.statements.joined(separator: "; ")) }
  }

  // MARK: A replica and its peers

  /// Stops a replica that could not serve as a leader until a restart. The agent starts it again.
  private func restartIfUnusable(_ connection: Connection) throws(HookEnd) {
    let names = SettingsFiles.required.map { "'\($0.0)'" }.joined(separator: ", ")
    var causes = try connection.values("select name from pg_settings where pending_restart and name in (\(names))")
    if cluster.process.outdatedPort != nil { causes.append("port") }
    // A standby pauses its replay for good when the leader raises a limit above its own.
    if try ReplayState(connection).isPaused {
      for (name, value) in cluster.settingsFiles.leadersLimits
      where try connection.holds("current_setting('\(name)')::int < \(value)") {
        causes.append(name)
      }
    }
    guard !causes.isEmpty, let pid = cluster.postmaster else { return }
    cluster.session.notify("restarting the replica to apply \(causes.sorted().joined(separator: ", "))")
    kill(pid, SIGINT)
  }

  /// A conflict that passes by itself within one check costs no session.
  private func releaseHeldReplay(_ connection: Connection) throws(HookEnd) {
    let replay = try ReplayState(connection)
    if replay.isHeld, cluster.session.replayHeldAt == replay.applied {
      try cluster.roles.endConflictingQueries(connection)
    }
    cluster.session.replayHeldAt = replay.isHeld ? replay.applied : nil
  }

  /// A standby from before the first start streams with its own settings until the role exists. A stored source may also have
  /// outdated names.
  private func replaceOwnSource(_ connection: Connection, _ facts: LeaderFacts) throws(HookEnd) {
    guard let leader = leaderPeer, try ReplayState(connection).sender == leader.address else { return }
    let (source, slot) = cluster.settingsFiles.source(leader)
    guard
      try connection.row("select current_setting('primary_conninfo'), current_setting('primary_slot_name')") != [
        source, slot,
      ]
    else { return }
    try cluster.permitStream(from: leader, comparedAt: facts.state.start)
    try cluster.roles.change(to: leader, connection)
  }

  /// The member that this node has promised to follow.
  var leaderPeer: Peer? { cluster.terms.term.flatMap { try? cluster.peer($0.node.text) } }

  var leaderFacts: LeaderFacts? {
    leaderPeer.flatMap { cluster.session.probes.result(of: $0.name, since: cluster.session.comparedSince)?.leader }
  }

  /// Starts the probes that are due, and acts on the leader's last one.
  func watchPeers(_ report: inout CopyReport) {
    guard let leader = leaderPeer, let replay = try? ReplayState(cluster.connect()) else { return }
    let replica = report.isStreaming ? nil : cluster.localReplica(report)
    probePeers(comparing: replica)
    let facts = leaderFacts
    if replay.sender == leader.address, let facts {
      cluster.session.streamedMarks = facts.state.marks
      cluster.forgetBeingAhead()
    }
    if let relation = facts?.relation, let replica {
      report.isAhead = cluster.remember(relation, of: replica, to: leader) == .ahead
    }
    guard cluster.terms.isPaused, cluster.runsAsFollower else { return }
    if !report.isStreaming {
      followWhilePaused(leader, facts, &report)
    } else if replay.sender == leader.address, cluster.settingsFiles.ownsSource,
      let source = cluster.settings["primary_conninfo"],
      !source.contains(PermitFile.relativePath) || !source.contains(ReplicaNames.generated(cluster.terms.node)),
      let facts
    {
      // An older release has stored another password file or name. The receiver connects again at this change.
      try? cluster.permitStream(from: leader, comparedAt: facts.state.start)
      _ = try? cluster.settingsFiles.setSource(leader)
    }
  }

  /// No `follow` runs during a pause. So a replica without a stream detaches, and connects again once a probe has compared it.
  private func followWhilePaused(_ leader: Peer, _ facts: LeaderFacts?, _ report: inout CopyReport) {
    var mayFollow = false
    if report.isDetached, let facts, facts.relation == .canFollow {
      mayFollow = (try? cluster.permitStream(from: leader, comparedAt: facts.state.start)) != nil
    }
    if (try? cluster.settingsFiles.setSource(mayFollow ? leader : nil)) == true {
      cluster.session.comparedSince = Clock.monotonic
    }
    if mayFollow { report.isDetached = false }
  }

  /// A leader probes too: nobody else would try the port of its only replica.
  func probePeers(comparing replica: LocalReplica?) {
    let leader = leaderPeer
    for peer in cluster.peers {
      cluster.session.probes.refresh(peer, comparing: peer == leader ? replica : nil, isPaused: cluster.terms.isPaused)
    }
  }
}
