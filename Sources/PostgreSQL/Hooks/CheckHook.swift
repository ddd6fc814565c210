// `check`: what the copy here is and holds. It writes a little on a leader, since only that finds a disk that hangs.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

/// Another node's server, by its own account.
struct ServerState {
  var isLeader: Bool
  var identity: String
  var marks: Marks
  /// A follower's: the greater of received and replayed.
  var end: UInt64

  static let question = """
    select pg_is_in_recovery(), (select system_identifier from pg_control_system()), \(Marks.question),
      pg_wal_lsn_diff(case when pg_is_in_recovery()
        then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) else pg_current_wal_flush_lsn() end, '0/0')
    """

  init(_ connection: Connection) throws(HookEnd) {
    guard let row = try connection.ask(Self.question).first, row.count == 4 else { throw .tryAgain("no answer") }
    isLeader = row[0] == "f"
    identity = row[1] ?? ""
    marks = Marks(comment: row[2])
    end = row[3].flatMap { UInt64($0) } ?? 0
  }
}

extension DebianCluster {
  func check() throws(HookEnd) -> CopyReport {
    if isTorn { return CopyReport(role: .none, isFit: false, reason: "a rewind was cut short: it needs a new copy") }
    guard postmaster != nil else {
      let isThere = hasData
      return CopyReport(
        role: isThere ? .stopped : .none, holdsUserData: holdsUserData, isFit: false,
        reason: isThere ? "PostgreSQL is not running" : "there is no data in \(data)")
    }
    do throws(HookEnd) { return try look(connect()) } catch {
      // One that replays after a crash does not answer for a while. It is no leader, and must not be stopped.
      guard runsAsFollower else { throw error }
      return CopyReport(role: .follower, holdsUserData: holdsUserData, isFit: false, reason: error.reason)
    }
  }

  private func look(_ connection: Connection) throws(HookEnd) -> CopyReport {
    let state = try ServerState(connection)
    let facts = try connection.ask(
      "select extract(epoch from pg_postmaster_start_time()), current_setting('server_version_num'), current_setting('wal_level')"
    ).joined().map { $0 ?? "" }
    guard facts.count == 3 else { throw .tryAgain("no answer") }
    // A database that no term has written is not ours yet, and nothing would limit the log that its slots keep.
    if !state.marks.stretches.isEmpty { try makeSlots(connection, reserve: state.isLeader) }
    var report = state.isLeader ? try lead(connection, state, facts[0]) : try follow(connection, state, facts[0])
    if state.isLeader, !session.isInHurry, let reason = try settingAgainstCopies(connection) {
      (report.commitsAlone, report.reason) = (true, reason)
    }
    if let fault = diskFault ?? Self.fault(version: Int(facts[1]) ?? 0, logLevel: facts[2]) {
      (report.isFit, report.reason) = (false, fault)
    }
    return report
  }

  /// Why such a server must not lead. Older ones acknowledge writes alone for a moment after their start.
  static func fault(version: Int, logLevel: String) -> String? {
    let (major, minor) = version.quotientAndRemainder(dividingBy: 10_000)
    if major < 15 || minor < [15: 13, 16: 9, 17: 5][major, default: 0] {
      return "PostgreSQL \(major).\(minor) is too old: install 15.13, 16.9, 17.5 or later"
    }
    return logLevel == "minimal" ? "wal_level is minimal, which copies cannot follow: set it to replica" : nil
  }

  private func lead(_ connection: Connection, _ state: ServerState, _ start: String) throws(HookEnd)
    -> CopyReport
  {
    // Data that is on the disk now need not be written while clients wait.
    if terms.isPlanned {
      try connection.ask("set statement_timeout = '5s'")
      _ = try? connection.ask("checkpoint")
      try connection.ask("set statement_timeout = 0")
    }
    if !session.isInHurry { try connection.ask("select pg_logical_emit_message(true, 'afloat', '')") }
    let rows = try connection.ask(
      """
      select application_name, pg_wal_lsn_diff(flush_lsn, '0/0') from pg_stat_replication
      where usename = '\(Self.role)' and state = 'streaming' and flush_lsn is not null
      """)
    var flushed: [NodeName: UInt64] = [:]
    for row in rows {
      if let name = row[0].flatMap({ NodeName($0) }), let end = row[1].flatMap({ UInt64($0) }) { flushed[name] = end }
    }
    return CopyReport(
      role: .leader,
      history: state.marks.history(state.identity, switches: switches, end: state.end, applied: state.end),
      holdsUserData: holdsUserData, start: start, flushed: flushed,
      process: postmaster)
  }

  /// How long a follower may take to replay what it has.
  private static let replayPatience = TimeSpan.milliseconds(800)

  private func follow(_ connection: Connection, _ state: ServerState, _ start: String) throws(HookEnd)
    -> CopyReport
  {
    let deadline = Clock.monotonic + Self.replayPatience
    var state = state
    while true {
      let row =
        try connection.ask(
          """
          select pg_wal_lsn_diff(pg_last_wal_replay_lsn(), '0/0'),
            exists(select from pg_stat_activity where backend_type = 'startup'
              and wait_event in ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval')),
            exists(select from pg_stat_wal_receiver where status = 'streaming')
          """
        ).first ?? []
      guard row.count == 3, let applied = row[0].flatMap({ UInt64($0) }) else { throw .tryAgain("no answer") }
      // The marks are read again behind what they speak of.
      if row[1] == "t" || (row[2] == "t" && applied >= state.end) {
        state.marks = try ServerState(connection).marks
        return CopyReport(
          role: .follower,
          history: state.marks.history(
            state.identity, switches: switches, end: max(state.end, applied), applied: applied),
          holdsUserData: holdsUserData, start: start, isStreaming: row[2] == "t")
      }
      if Clock.monotonic >= deadline {
        return CopyReport(
          role: .follower, holdsUserData: holdsUserData, isFit: false, start: start, isStreaming: row[2] == "t",
          reason: "still replays what it has")
      }
      Threads.sleep(.milliseconds(5))
    }
  }

  /// PostgreSQL goes on with a full disk, and refuses writes. Nil while there is room.
  private var diskFault: String? {
    var volume = statvfs()
    guard statvfs(data, &volume) == 0, volume.f_bavail * volume.f_frsize < Self.leastRoom else { return nil }
    return "the disk of \(data) is full"
  }
  /// Two segments of the write-ahead log.
  private static let leastRoom: UInt = 32 << 20

  /// Whether anybody has made a database or a table: their files have numbers from 16384 on. Read from the disk, since the server may
  /// be stopped.
  var holdsUserData: Bool {
    func isOwn(_ name: String) -> Bool { (UInt32(name.prefix { $0.isNumber }) ?? 0) >= 16384 }
    do {
      if try Files.names(in: "\(data)/pg_tblspc").contains(where: isOwn) { return true }
      return try Files.names(in: "\(data)/base").contains {
        try isOwn($0) || (UInt32($0) != nil && Files.names(in: "\(data)/base/\($0)").contains(where: isOwn))
      }
    } catch {
      // A folder that cannot be read may hold user data, so it is not overwritten.
      return true
    }
  }
}
