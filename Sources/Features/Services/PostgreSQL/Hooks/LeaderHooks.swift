// `promote`, `demote`, `restart` and `sync`: what a leader is told, and how one ends.

internal import Kernel
internal import Primitives
internal import Services

/// The hooks that give a copy its role.
struct RoleHooks {
  let cluster: DebianCluster

  /// A longer checkpoint is cut short by an immediate shutdown. Sessions end at the start in either case.
  private static let fencedShutdownTime: TimeSpan = .seconds(3)

  /// Leads as the leader of `term`. Done again, it changes nothing.
  func promote() throws(HookEnd) {
    guard let term = cluster.terms.term else { throw .nowhere("AFLOAT_TERM is not set") }
    try cluster.settingsFiles.prepare()
    if cluster.postmaster == nil {
      throw .tryAgain("PostgreSQL is not running, so it cannot be promoted until it has started as a replica")
    }
    if cluster.runsAsFollower, cluster.wal.unfinishedSegment != nil {
      try cluster.process.stop(inOrder: false)
      try cluster.process.startFollowing(nil)
    }
    // The last leader may have failed before this node saw it, and its slots came from here.
    if cluster.runsAsFollower {
      try? cluster.stateFile.update { $0.expectedSlots = Set($0.expectedSlots + $0.ownSlots).sorted() }
    }
    let wasClosed = isClosedStandby
    if wasClosed { try promoteWhileClosed() }
    let state = try ServerState(cluster.connect())
    let isFirstStart = cluster.terms.firstTerm == term
    if wasClosed || !state.isLeader, state.marks.stretches.last?.term?.node != cluster.terms.node {
      try cluster.slots.dropLeadersSlots(cluster.connect())
    }
    var mayLackSettings: Bool = (state.marks.areInherited || isFirstStart) && !cluster.terms.isPaused
    if !state.isLeader {
      try cluster.slots.adoptTransferredSlots()
      // At the first start no client and no replica is there yet, so a lowered limit can come into force.
      mayLackSettings = cluster.settingsFiles.hasRaisedLimits && (state.marks.stretches.isEmpty || isFirstStart)
      let needsArchive: Bool = cluster.settingsFiles.archiveHasNextTimeline
      try cluster.settingsFiles.enforce(limits: [:], hidesArchive: !needsArchive)
      if needsArchive {
        _ = try cluster.connect().wait(
          until: "current_setting('restore_command') !~ '^false #'", within: .milliseconds(200))
      }
      try endRecovery(cluster.connect())
    }
    if mayLackSettings, try needsRestart(cluster.connect()) { try restart() }
    if try !cluster.connect().holds("current_database() = 'postgres'") {
      try cluster.checkHook.restoreDatabase(cluster.connect())
    }
    let connection = try cluster.connect()
    if cluster.terms.lossAccepted == term { try cluster.slots.dropUnsoundSlots(connection) }
    cluster.forgetBeingAhead()
    try cluster.stateFile.update { $0.leadersSlots = [] }
    try mark(connection, term)
    let end: UInt64? = cluster.state.hadLoneCommits ? try? ServerState(connection).end : nil
    try? cluster.stateFile.update { $0.loneCommitsEnd = $0.loneCommitsEnd ?? end }
    if !cluster.terms.isPaused { try? cluster.starts.keepStandby() }
  }

  private func endRecovery(_ connection: Connection) throws(HookEnd) {
    // To wait in the server would take a tenth of a second at least.
    try connection.ask("select pg_promote(false)")
    for _ in 0..<100 {
      if try connection.wait(until: "not pg_is_in_recovery()", within: .milliseconds(300)) { return }
      try endConflictingQueries(connection)
    }
    throw .tryAgain("the promotion is taking too long")
  }

  /// Only before its first term may a leader lack settings that take a restart.
  private func needsRestart(_ connection: Connection) throws(HookEnd) -> Bool {
    // The server reads its files a moment after it was told.
    _ = try connection.wait(until: "current_setting('restart_after_crash') = 'off'", within: .milliseconds(500))
    return try !connection.ask("select from pg_settings where pending_restart").isEmpty
  }

  /// Writes down which term writes from here on, and the role that replicates. Followers are not waited for.
  private func mark(_ connection: Connection, _ term: Term) throws(HookEnd) {
    let state = try ServerState(connection)
    var marks = state.marks
    guard marks.add(term, switches: cluster.wal.history.switches, end: state.end) else { return }
    // To hash a password takes longer than all the rest.
    var isProven = cluster.session.provenSecret == cluster.terms.secret && !state.marks.stretches.isEmpty
    if isProven {
      isProven = try connection.holds("exists(select from pg_roles where rolname = '\(DebianCluster.role)')")
    }
    let role = isProven ? [] : try cluster.checkHook.roleStatements(connection)
    do throws(HookEnd) {
      // Statements that are sent together are one transaction.
      try connection.ask((role + marks.statements).joined(separator: "; "))
    } catch {
      // A prepared transaction may hold a lock on the role. The reconciliation tries again.
      guard error.isLockTimeout else { throw error }
      try connection.ask(marks.ownStatement)
    }
  }

  /// Runs as a follower that follows nobody. In a handover it only stops the server, and reports that with the logical slots.
  @discardableResult
  func demote() throws(HookEnd) -> CopyReport? {
    // A shutdown checkpoint removes WAL, which a rewind may need.
    if cluster.terms.isFenced { try? cluster.stateFile.update { $0.keepsWALForRewind = true } }
    // An operator's broken file must not keep a deposed leader running.
    try? cluster.settingsFiles.prepare()
    if cluster.dataCopy.isTorn {
      try cluster.process.stop(inOrder: false)
      return nil
    }
    if let connection = try? cluster.connect(), (try? ServerState(connection))?.isLeader == false {
      try change(to: nil, connection)
      return nil
    }
    if cluster.runsAsFollower {
      // Stopped now, it would begin its replay anew, and might never get to its end.
      try cluster.settingsFiles.setSource(nil)
      return nil
    }
    if cluster.terms.isPlanned, cluster.process.shutDown(within: .seconds(10)) {
      var report = CopyReport(role: .stopped, isFit: false, reason: "PostgreSQL has shut down for a handover")
      report.transfer = cluster.slots.slotTransfer
      return report
    }
    try UnitRequest.yield.send()
    if cluster.terms.isFenced { _ = cluster.process.shutDown(within: Self.fencedShutdownTime, reachesReplicas: false) }
    try cluster.process.stop(inOrder: false)
    try cluster.process.startFollowing(nil)
    return nil
  }

  /// A leader starts as a leader again: as a standby it could not lower `max_connections` and the like.
  func restart() throws(HookEnd) {
    try cluster.settingsFiles.prepare()
    try UnitRequest.package.send()
    let connection = try? cluster.connect()
    let isLeader = connection.flatMap { try? ServerState($0) }?.isLeader ?? false
    if let connection, let error = try cluster.process.configurationErrors(connection, isBeforeRestart: true).first {
      throw .notHere("PostgreSQL would not start again: \(error)")
    }
    try cluster.process.stop(inOrder: true, within: .seconds(60))
    guard isLeader else { return try cluster.process.startFollowing(nil) }
    try cluster.settingsFiles.enforce(limits: [:])
    try cluster.archive.keepArchiveBacklog()
    try cluster.starts.removeSignal()
    try cluster.process.start()
    if !cluster.terms.isPaused { try cluster.starts.keepStandby() }
  }

  /// Has `count` of the copies acknowledge each write; returns when the server goes by it.
  func acknowledge(_ words: [String]) throws(HookEnd) {
    guard let count = words.first.flatMap({ Int($0) }), count >= 0, count < words.count else {
      throw .nowhere("`sync` needs a count followed by at least that many replica names, such as `sync 1 n2 n3`")
    }
    for word in words.dropFirst() where NodeName(word) == nil { throw .nowhere("\(word) is not a node's name") }
    let connection = try cluster.connect()
    // This updates the barred members.
    _ = try cluster.checkHook.streams(connection)
    let names: String = cluster.names.list(
      count, of: words.dropFirst().compactMap { NodeName($0) }, barred: cluster.session.streams.foreign.barred)
    try setAcknowledging(names, isKnown: commitsWait)
    try cluster.settingsFiles.apply("synchronous_standby_names", names, connection)
    // The processes that send to the copies follow a moment later.
    let listed =
      "application_name = any('{\(ReplicaNames.names(in: names).map { "\"\($0)\"" }.joined(separator: ","))}')"
    let differing = "select from pg_stat_replication where state <> 'startup' and (sync_priority > 0) <> (\(listed))"
    let physical = "and pid not in (select active_pid from pg_replication_slots where slot_type = 'logical' and active)"
    guard try connection.wait(until: "not exists(\(differing) \(physical))", within: .seconds(2)) else {
      throw .tryAgain("the replicas' connections have not applied synchronous_standby_names yet")
    }
    // The gate opens at the first report in which enough replicas have the new term's mark. A later check would see that later.
    if count > 0, let end: UInt64 = cluster.session.promotedEnd {
      _ = try? retry(.milliseconds(200), every: 3) {
        try cluster.checkHook.streams(connection).count { $0.flushed >= end } >= count
      }
    }
    guard count > 0, !commitsWait else { return }
    // The postmaster takes a connection after it has told every process, and the checkpointer reads the files between checkpoints.
    try cluster.connectAnew().ask("checkpoint")
    try setAcknowledging(names, isKnown: true)
  }
}
