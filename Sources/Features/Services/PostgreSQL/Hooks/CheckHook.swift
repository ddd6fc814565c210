// `check`: what the copy here is and holds. It writes a little on a leader, since only that finds a disk that hangs.

internal import DebianPostgreSQL
internal import Kernel
internal import Primitives
internal import Services

struct CheckHook {
  let cluster: DebianCluster

  private static let upkeepInterval = TimeSpan.milliseconds(1500)

  /// The report, and from time to time the reconciliation and the details.
  func check() throws(HookEnd) -> CopyReport {
    let isDue = Clock.monotonic >= cluster.session.upkeepAt && !cluster.session.isInHurry && !cluster.terms.isPlanned
    var problems: [String] = []
    if isDue {
      cluster.session.upkeepAt = Clock.monotonic + Self.upkeepInterval
      cluster.session.details = nil
      cluster.roles.endWaitingProbes()
      // A replaced pg_hba.conf may keep Afloat itself out, so the files come first.
      if !cluster.terms.isPaused, cluster.postmaster != nil, cluster.isManaged {
        do throws(HookEnd) { try cluster.settingsFiles.prepare() } catch { problems.append(error.reason) }
      } else if cluster.terms.isPaused {
        try? PermitFile.writeLasting(for: cluster, secret: nil)
      }
    }
    if !cluster.terms.isPaused { cluster.process.hastenShutdownOfReplica() }
    var report = try report()
    do throws(HookEnd) { try setStartMode(report) } catch { problems.append(error.reason) }
    // At the first start, even a role counts as data on the machine on which `afloat init` ran.
    if cluster.terms.isFounder, cluster.terms.firstTerm == nil, !report.holdsUserData, report.role != .none {
      report.holdsUserData = (try? cluster.connect().holds(Self.hasOwnObjects)) ?? true
    }
    if report.role == .stopped || (report.role == .follower && !report.isFit), let error = cluster.process.replayError {
      report.reason = error
    }
    if report.role == .follower, report.start != "", !cluster.session.isInHurry { watchPeers(&report) }
    if isDue, report.role == .leader { probePeers(comparing: nil) }
    if report.role == .leader, !cluster.session.isInHurry { probeUnprovedStreams() }
    if isDue, !cluster.terms.isPaused, cluster.roles.isClosedStandby { try? cluster.advanceSavedMarks() }
    if isDue, report.start != "", let connection = try? cluster.connect() {
      if !cluster.terms.isPaused { problems += reconcile(report, connection) }
      // The files may have changed meanwhile.
      cluster.session.details = try? cluster.reread.checkHook.details(
        report, connection, problems: problems)
    }
    return report
  }

  private static let hasOwnObjects: String = """
    exists(select from pg_authid where (oid >= 16384 or rolpassword is not null) and rolname <> '\(DebianCluster.role)')
      or exists(select from pg_depend where objid >= 16384) or exists(select from pg_namespace where oid >= 16384)
    """

  private func setStartMode(_ report: CopyReport) throws(HookEnd) {
    let wasPaused: Bool = exchange(&cluster.session.wasPaused, with: cluster.terms.isPaused)
    guard cluster.isManaged, report.role == .leader || report.role == .follower else { return }
    guard cluster.terms.isPaused else { return try cluster.starts.keepStandby() }
    if cluster.terms.hasLease { try cluster.starts.allowPrimary() }
    if !wasPaused, report.role == .follower { cluster.session.notify(cluster.starts.advice) }
  }

  /// `pg_upgrade` and `pg_upgradecluster` start the server for themselves, and a further session would keep them from stopping it.
  private var isPrivateServer: Bool {
    Files.lines(of: "\(cluster.data)/postmaster.opts").contains {
      $0.contains("\"-b\"") || $0.contains("hba_file=/tmp/")
    }
  }

  func report() throws(HookEnd) -> CopyReport {
    var report = try serverReport()
    if let history: History = report.history {
      report.history = try corrected(history, sender: report.isStreaming ? cluster.session.sender : nil)
      if report.history == nil { (report.isFit, report.reason) = (false, Self.searchReason) }
    }
    report.hasOwnWrites =
      report.role == .follower && report.history.map { $0.applied == cluster.session.ownWritesAt } == true
    return report
  }

  static let searchReason: String = "this replica's WAL position is unknown until Afloat has searched its WAL"
  /// The next check goes on with the search.
  private static let searchTime: TimeSpan = .milliseconds(500)

  /// Nil while `ForkSearch` has no result. A stream from the last mark's own leader follows a comparison, and needs no search.
  func corrected(_ history: History, sender: String? = nil) throws(HookEnd) -> History? {
    guard let place: Int = history.stretches.lastIndex(where: { $0.term != nil }),
      let author: NodeName = history.stretches[place].term?.node, author != cluster.terms.node
    else { return history }
    let (mark, session) = (history.stretches[place], cluster.session)
    let stretch: Range<UInt64> = mark.start..<max(mark.start, min(history.end(of: place), history.applied))
    // These lines have the pid and the time of the start.
    let process: [String] = Array(Files.lines(of: "\(cluster.data)/postmaster.pid").prefix(3))
    let known = session.forkSearch.flatMap { $0.process == process && $0.mark == mark ? $0 : nil }
    if known?.isTrusted == true || sender != nil && sender == cluster.terms.members[author] {
      session.forkSearch = (
        process, mark, ForkSearch(stretch: stretch, oldest: 0, result: ForkSearch.Result.none), true
      )
      return history
    }
    let records: WALRecords = WALRecords(cluster)
    var search: ForkSearch =
      known.flatMap { $0.search.stretch == stretch || $0.search.result != ForkSearch.Result.none ? $0.search : nil }
      ?? ForkSearch(
        stretch: stretch, oldest: records.oldestPosition(before: history.applied),
        ranAsPrimary: cluster.runsAsPrimary || cluster.state.keepsWALForRewind)
    let deadline: Instant = Clock.monotonic + Self.searchTime
    while search.result == nil, Clock.monotonic < deadline {
      let part: Range<UInt64> = search.nextPart(segmentSize: cluster.wal.segmentSize)
      let (stops, heartbeats) = try records.stopsAndHeartbeats(in: part, mayBeEmpty: true)
      search.add(stops: stops, heartbeats: heartbeats, in: part)
    }
    session.forkSearch = (process, mark, search, false)
    return search.corrected(history)
  }

  func serverReport() throws(HookEnd) -> CopyReport {
    if cluster.dataCopy.isTorn {
      return CopyReport(role: .none, isFit: false, reason: "pg_rewind was interrupted, so the replica must be rebuilt")
    }
    guard cluster.postmaster != nil, !isPrivateServer else {
      let isThere = cluster.hasData
      return CopyReport(
        role: isThere ? .stopped : .none, holdsUserData: holdsUserData, isFit: false,
        reason: isThere ? "PostgreSQL is not running" : "there is no data in \(cluster.data)")
    }
    do throws(HookEnd) {
      let report = try look(cluster.connect())
      cluster.session.lockedPostmaster = nil
      cluster.session.leaderReport = report.role == .leader ? report : nil
      return report
    } catch {
      if error.isLockTimeout, let last = cluster.session.leaderReport, last.process == cluster.postmaster {
        return try renew(last)
      }
      // One that replays after a crash does not answer for a while. It is no leader, and must not be stopped.
      guard cluster.runsAsFollower else { throw error }
      if error.isLockTimeout { cluster.session.lockedPostmaster = cluster.postmaster }
      return cluster.roles.closedReport(reason: error.reason)
    }
  }

  private func look(_ connection: Connection) throws(HookEnd) -> CopyReport {
    let state = try ServerState(connection)
    let facts = try connection.row("select current_setting('server_version_num'), current_setting('wal_level')")
    var report = state.isLeader ? try lead(connection, state) : try follow(connection, state)
    (report.start, report.holdsUserData) = (state.start, holdsUserData)
    if state.isLeader, !cluster.session.isInHurry, let reason = try cluster.roles.settingAgainstCopies(connection) {
      (report.commitsAlone, report.reason) = (true, reason)
      try? cluster.stateFile.update { $0.loneCommitsEnd = nil }
    } else if report.committed != nil, !report.flushed.isEmpty {
      try? cluster.stateFile.update { $0.hadLoneCommits = false }
    }
    cluster.process.judgeDisk(&report)
    if let running = cluster.process.outdatedPort {
      (report.isFit, report.reason) = (false, "PostgreSQL still runs on its old port \(running)")
    }
    if !state.isLeader { try cluster.process.judgeUnreplayedWAL(&report, connection) }
    if let fault = InstalledCluster.obstacle(version: Int(facts[0]) ?? 0, logLevel: facts[1]) {
      (report.isFit, report.reason) = (false, fault)
    }
    return report
  }

  private func lead(_ connection: Connection, _ state: ServerState) throws(HookEnd) -> CopyReport {
    // Data that is on the disk now need not be written while clients wait.
    if cluster.terms.isPlanned {
      try connection.ask("set statement_timeout = '5s'")
      _ = try? connection.ask("checkpoint")
      try connection.ask("set statement_timeout = 0")
    }
    var report = CopyReport(role: .leader, process: cluster.postmaster)
    let switches: [UInt64] = cluster.wal.history.switches
    let mark: Term? = state.marks.history(state.identity, switches: switches, end: .max, applied: .max).stretches.last?
      .term
    // The message shows that a term is in force, so it waits for the term's mark.
    if !cluster.session.isInHurry, cluster.terms.isLeading, mark == cluster.terms.term ?? mark {
      report.committed = try writeMessage(connection)
    }
    let streams: [ReplicaNames.Stream] = try streams(connection)
    if cluster.terms.isLeading { try? cluster.roles.updateNames() }
    if report.committed != nil { report.required = try coverForeignAcknowledgements(connection) }
    report.flushed = Self.flushedPositions(of: streams)
    let end = max(state.end, report.committed ?? 0, report.required ?? 0)
    report.history = state.marks.history(state.identity, switches: switches, end: end, applied: end)
    report.needsTransfer = !cluster.slots.logicalSlotFiles.isEmpty
    report.unreachable = unreachableReplicas(among: report.flushed.keys)
    return report
  }

  /// The probes from before a replica's start are replaced within this time.
  private static let unreachableTime = TimeSpan.seconds(4)

  private func unreachableReplicas(among streaming: some Collection<NodeName>) -> Set<NodeName> {
    let now = Clock.monotonic
    var failing = streaming.filter { cluster.session.probes.lastingError(of: $0) != nil }
    // The cause is then more likely here.
    if failing.count > 1, failing.count == streaming.count { failing = [] }
    cluster.session.unreachableSince = Dictionary(
      uniqueKeysWithValues: failing.map { ($0, cluster.session.unreachableSince[$0] ?? now) })
    return Set(cluster.session.unreachableSince.filter { now >= $0.value + Self.unreachableTime }.keys)
  }

  private static func flushedPositions(of streams: [ReplicaNames.Stream]) -> [NodeName: UInt64] {
    streams.reduce(into: [:]) { $0[$1.node] = $1.flushed }
  }

  /// The server responds, and somebody holds a lock on a catalog. The marks cannot have changed, so only the positions are read.
  private func renew(_ last: CopyReport) throws(HookEnd) -> CopyReport {
    let connection = try cluster.connect()
    let end = UInt64(try connection.row("select pg_wal_lsn_diff(pg_current_wal_flush_lsn(), '0/0')")[0]) ?? 0
    var report = last
    report.history = last.history.map { History(identity: $0.identity, stretches: $0.stretches, end: end) }
    (report.flushed, report.committed) = (try Self.flushedPositions(of: streams(connection)), nil)
    return report
  }

  /// After this time a replica's position is what it has received. Until then it may still catch up, which makes ties exact.
  private static let replayGracePeriod = TimeSpan.milliseconds(100)
  /// With more WAL to replay, a replica leads only if no other has as much.
  static let longReplay: UInt64 = 256 << 20
  /// After a restart only the replay finds the end of the WAL. A check waits this long for it.
  private static let replayTimeout = TimeSpan.milliseconds(800)

  private func follow(_ connection: Connection, _ state: ServerState) throws(HookEnd) -> CopyReport {
    let began = Clock.monotonic
    while true {
      let replay = try ReplayState(connection)
      var report = CopyReport(role: .follower, isStreaming: replay.sender != nil)
      cluster.session.sender = replay.sender
      (report.isDetached, report.isDelayed) = (replay.isDetached, replay.delay != nil || fileThatForbidsWrites != nil)
      report.hasReplayDelay = replay.hasApplyDelay
      report.isAhead = !report.isStreaming && leaderPeer.map { cluster.isAhead(of: $0) } ?? false
      let waited = Clock.monotonic - began
      let isCaughtUp = replay.waitsForWAL || (report.isStreaming && replay.applied >= state.end)
      if isCaughtUp || (replay.hasReceived && (replay.isHeld || waited >= Self.replayGracePeriod)) {
        // The marks are read again behind what they speak of.
        let (now, switches) = (try ServerState(connection), cluster.wal.history.switches)
        let end = max(isCaughtUp && !replay.isDetached ? state.end : now.end, replay.applied)
        let marks =
          isCaughtUp ? now.marks : now.marks.continued(by: cluster.session.streamedMarks, switches: switches, end: end)
        report.history = marks?.history(state.identity, switches: switches, end: end, applied: replay.applied)
      }
      if let history = report.history {
        if history.end - history.applied > Self.longReplay { report.isDelayed = true }
        return report
      }
      if replay.isHeld || waited >= Self.replayTimeout {
        report.isFit = false
        report.reason =
          "this replica's WAL position is unknown until it has replayed its WAL"
          + (replay.delay.map { " (\($0))" } ?? "")
        return report
      }
      Threads.sleep(.milliseconds(5))
    }
  }

  /// Whether anybody has made a database or a table: their files have numbers from 16384 on. Read from the disk, since the server may
  /// be stopped.
  var holdsUserData: Bool {
    func isOwn(_ name: String) -> Bool { (UInt32(name.prefix { $0.isNumber }) ?? 0) >= 16384 }
    do {
      if try Files.names(in: "\(cluster.data)/pg_tblspc").contains(where: isOwn) { return true }
      let databases = try Files.names(in: "\(cluster.data)/base").filter { UInt32($0) != nil }
      return try databases.contains(where: isOwn)
        || databases.contains { try Files.names(in: "\(cluster.data)/base/\($0)").contains(where: isOwn) }
    } catch {
      // A folder that cannot be read may hold user data, so it is not overwritten.
      return true
    }
  }
}

/// The startup process and the WAL receiver of a standby.
struct ReplayState {
  var applied: UInt64
  /// The replay has reached the end of the WAL on the disk.
  var waitsForWAL: Bool
  /// A delay, a pause or a conflicting query holds the replay now.
  var isHeld: Bool
  /// A receiver has run since the start, so the server knows the end of its WAL.
  var hasReceived: Bool
  /// The address from which it streams.
  var sender: String?
  var isDetached: Bool
  var isPaused: Bool
  /// The reason why it replays late on purpose.
  var delay: String?
  var hasApplyDelay: Bool

  init(_ connection: Connection) throws(HookEnd) {
    let row = try connection.row(
      """
      select current_setting('primary_conninfo') = '', pg_wal_lsn_diff(pg_last_wal_replay_lsn(), '0/0'),
        (select wait_event from pg_stat_activity where backend_type = 'startup'),
        pg_last_wal_receive_lsn() is not null, (select sender_host from pg_stat_wal_receiver where status = 'streaming'),
        exists(select from pg_stat_activity where backend_type = 'walreceiver'), pg_is_wal_replay_paused(),
        current_setting('recovery_min_apply_delay')
      """)
    guard let applied = UInt64(row[1]) else { throw .tryAgain("PostgreSQL does not report a WAL replay position") }
    self.applied = applied
    waitsForWAL = ["RecoveryWalStream", "RecoveryRetrieveRetryInterval"].contains(row[2])
    isHeld = ["RecoveryApplyDelay", "RecoveryPause", "RecoveryConflict", "BufferPin", "relation"].contains {
      row[2].hasPrefix($0)
    }
    hasReceived = row[3] == "t"
    sender = row[4].isEmpty ? nil : row[4]
    isDetached = row[0] == "t" && row[5] == "f"
    isPaused = row[6] == "t"
    hasApplyDelay = row[7] != "0"
    delay = isPaused ? "WAL replay is paused" : row[7] == "0" ? nil : "recovery_min_apply_delay is \(row[7])"
  }
}
