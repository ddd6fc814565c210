// `promote`, `demote`, `restart` and `sync`: what a leader is told, and how one ends.

internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// Leads as the leader of `term`. Done again, it changes nothing.
  func promote() throws(HookEnd) {
    guard let term = terms.term else { throw .nowhere("AFLOAT_TERM is not set") }
    try prepare()
    if postmaster == nil { throw .tryAgain("PostgreSQL is not running: demote starts it") }
    if runsAsFollower, wal.unfinishedSegment != nil {
      try stop(inOrder: false)
      try setSource(nil)
      try startFollowing()
    }
    if runsAsFollower { try? expectOwnSlots() }
    let wasClosed = isClosedStandby
    if wasClosed { try promoteWhileClosed() }
    let state = try ServerState(connect())
    if state.isLeader {
      if wasClosed, state.marks.stretches.last?.term?.node != terms.node { try dropLeadersSlots(connect()) }
      if state.marks.areInherited, !terms.isPaused, try needsRestart(connect()) { try restart() }
    } else {
      if state.marks.stretches.last?.term?.node != terms.node { try dropLeadersSlots(connect()) }
      try adoptTransferredSlots()
      let hadTemporary = hasTemporarySettings
      if hadTemporary {
        let needsArchive = archiveHasNextTimeline
        try cleanAutomaticSettings(keepsArchiveHidden: !needsArchive)
        if needsArchive {
          _ = try connect().wait(until: "current_setting('restore_command') !~ '^false #'", within: .milliseconds(200))
        }
      }
      try endRecovery(connect())
      // At the first start no client and no replica is there yet, so a lowered limit can come into force.
      if hadTemporary, state.marks.stretches.isEmpty, try needsRestart(connect()) { try restart() }
    }
    if try !connect().holds("current_database() = 'postgres'") { try restoreDatabase(connect()) }
    let connection = try connect()
    if terms.lossAccepted == term { try dropUnsoundSlots(connection) }
    forgetBeingAhead()
    try forgetLeadersSlots()
    try mark(connection, term)
  }

  private func endRecovery(_ connection: Connection) throws(HookEnd) {
    // To wait in the server would take a tenth of a second at least.
    try connection.ask("select pg_promote(false)")
    for _ in 0..<100 {
      if try connection.wait(until: "not pg_is_in_recovery()", within: .milliseconds(300)) { return }
      try endConflictingQueries(connection)
    }
    throw .tryAgain("the promotion takes long")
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
    guard marks.add(term, switches: wal.history.switches, end: state.end) else { return }
    // To hash a password takes longer than all the rest.
    let isProven = session.provenSecret == terms.secret && state.marks.areStored && !state.marks.stretches.isEmpty
    let role = isProven ? [] : try roleStatements(connection)
    do throws(HookEnd) {
      // Statements that are sent together are one transaction.
      try connection.ask((role + [marks.ownStatement, marks.releasedStatement]).joined(separator: "; "))
    } catch {
      // A prepared transaction may hold a lock on the role. The reconciliation tries again.
      guard error.isLockTimeout else { throw error }
      try connection.ask(marks.ownStatement)
    }
  }

  /// Runs as a follower that follows nobody. In a handover it only stops the server, and reports that with the logical slots.
  @discardableResult
  func demote() throws(HookEnd) -> CopyReport? {
    // An operator's broken file must not keep a deposed leader running.
    try? prepare()
    if isTorn {
      try stop(inOrder: false)
      return nil
    }
    if postmaster != nil, let connection = try? connect(), let state = try? ServerState(connection), !state.isLeader {
      try change(to: nil, connection)
      return nil
    }
    if runsAsFollower {
      // Stopped now, it would begin its replay anew, and might never get to its end.
      if try setSource(nil) { reload() }
      return nil
    }
    if terms.isPlanned, shutDown(within: .seconds(10)) {
      var report = CopyReport(role: .stopped, isFit: false, reason: "PostgreSQL has shut down for a handover")
      report.transfer = slotTransfer
      return report
    }
    try stop(inOrder: false)
    try setSource(nil)
    try startFollowing()
    return nil
  }

  /// A leader starts as a leader again: as a standby it could not lower `max_connections` and the like.
  func restart() throws(HookEnd) {
    try prepare()
    try waitForPackage()
    let connection = try? connect()
    let isLeader = connection.flatMap { try? ServerState($0) }?.isLeader ?? false
    if let error = try connection.map(configurationErrors)?.first {
      throw .notHere("PostgreSQL would not start again: \(error)")
    }
    try stop(inOrder: true, within: .seconds(60))
    guard isLeader else {
      try setSource(nil)
      return try startFollowing()
    }
    try cleanAutomaticSettings()
    try keepArchiveBacklog()
    try start()
  }

  /// Has `count` of the copies acknowledge each write; returns when the server goes by it.
  func acknowledge(_ words: [String]) throws(HookEnd) {
    guard let count = words.first.flatMap({ Int($0) }), count >= 0, count < words.count else {
      throw .nowhere("sync takes a number and at least as many copies: sync 1 n2 n3")
    }
    for word in words.dropFirst() where NodeName(word) == nil { throw .nowhere("\(word) is not a node's name") }
    let copies = count == 0 ? [] : Array(words.dropFirst())
    let names = count == 0 ? "" : "ANY \(count) (\(copies.map { "\"\($0)\"" }.joined(separator: ", ")))"
    let connection = try connect()
    try setAcknowledging(names, replicas: copies, isKnown: commitsWait)
    try apply("synchronous_standby_names", names, connection)
    // The processes that send to the copies follow a moment later.
    let listed = "application_name = any('{\(copies.map { "\"\($0)\"" }.joined(separator: ","))}')"
    let differing = "select from pg_stat_replication where state <> 'startup' and (sync_priority > 0) <> (\(listed))"
    let physical = "and pid not in (select active_pid from pg_replication_slots where slot_type = 'logical' and active)"
    guard try connection.wait(until: "not exists(\(differing) \(physical))", within: .seconds(2)) else {
      throw .tryAgain("the connections of the copies do not go by synchronous_standby_names yet")
    }
    guard count > 0, !commitsWait else { return }
    // The postmaster takes a connection after it has told every process, and the checkpointer reads the files between checkpoints.
    try connectAnew().ask("checkpoint")
    try setAcknowledging(names, replicas: copies, isKnown: true)
  }
}
