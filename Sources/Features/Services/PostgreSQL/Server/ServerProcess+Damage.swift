// A server that goes on for its open sessions although somebody has removed its shared memory or its WAL files.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension ServerProcess {
  /// Afloat has restored pg_hba.conf by then.
  private static let refusalTime = TimeSpan.seconds(4)

  /// A failover or the next start then serves the clients again. A server that is full, or refuses only one user, is left alone.
  func stopIfNobodyGetsIn(_ connection: Connection) throws(HookEnd) {
    guard let refusal = cluster.session.refusal, Clock.monotonic >= refusal.since + Self.refusalTime,
      let own: Peer = cluster.members.first(where: { $0.name == cluster.terms.node }),
      let postmaster = cluster.postmaster,
      try !isFull(connection),
      // Connections that have not signed in yet are no sessions, and a storm of them keeps everybody out.
      try connection.holds("current_setting('max_connections')::int > \(children(of: postmaster).count)")
    else { return }
    guard (try? own.testReplication()) == nil, (try? cluster.connectAnew(to: "template1")) == nil,
      (try? cluster.connectAnew()) == nil
    else { return }
    cluster.session.notify("stopping PostgreSQL, which accepts no connections: \(refusal.reason)")
    kill(postmaster, SIGINT)
  }

  func isFull(_ connection: Connection) throws(HookEnd) -> Bool {
    try connection.holds(
      """
      count(*) >= current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
      from pg_stat_activity where backend_type = 'client backend'
      """)
  }

  /// One idle client keeps a smart shutdown going, and the other replicas would wait for this one's position.
  func hastenShutdownOfReplica() {
    if cluster.runsAsFollower, cluster.serverStatus == "stopping", let postmaster = cluster.postmaster {
      kill(postmaster, SIGINT)
    }
  }

  /// The number of the first segment from `start` to `end` that is not on the disk.
  private func missingSegment(from start: UInt64, to end: UInt64, among present: [Segment]) -> String? {
    let size = cluster.wal.segmentSize
    let starts = Set(present.map { $0.start(size: size) })
    return stride(from: start / size * size, to: end, by: Int(size)).first { !starts.contains($0) }.map {
      Segment.number(of: $0, size: size)
    }
  }

  /// A receiver would go on writing to its removed file, and acknowledge that. A new one fetches the segment again.
  func renewReceiverIfWALIsGone(_ report: CopyReport, _ connection: Connection) throws(HookEnd) {
    guard let end = report.history?.end, end > 0,
      missingSegment(from: end - 1, to: end, among: cluster.wal.segments) != nil,
      let pid = try connection.values("select pid from pg_stat_wal_receiver").first.flatMap({ Int32($0) }), pid > 1
    else { return }
    cluster.session.notify("the newest WAL file was removed from pg_wal; fetching it from the leader again")
    kill(pid, SIGTERM)
  }

  private static let stuckTime = TimeSpan.seconds(10)

  /// PostgreSQL rereads a damaged segment for ever if it has received that once, and ends each new receiver before it connects.
  /// A restart fetches the segment again. If the leader's file is the damaged one, only the archive or a new copy helps.
  func restartIfReplayIsStuck(_ report: CopyReport, _ connection: Connection) throws(HookEnd) {
    guard let history = report.history, let leader = cluster.checkHook.leaderPeer, let postmaster = cluster.postmaster
    else { return }
    if cluster.session.stuckReplay?.position != history.applied { cluster.session.stuckReplay = nil }
    let now = Clock.monotonic
    guard !report.isStreaming, history.end > history.applied, cluster.checkHook.leaderFacts?.relation == .canFollow,
      cluster.session.probes.lastingError(of: leader.name) == nil, try !ReplayState(connection).isHeld
    else {
      cluster.session.stuckReplay?.since = now
      return
    }
    let stuck = cluster.session.stuckReplay ?? (history.applied, now, false)
    cluster.session.stuckReplay = stuck
    guard now >= stuck.since + Self.stuckTime else { return }
    guard !stuck.hasRestarted else { return cluster.session.unreplayableAt = history.applied }
    cluster.session.stuckReplay = (history.applied, now, true)
    cluster.session.notify("restarting the replica, which cannot replay the WAL at \(history.applied.lsn)")
    kill(postmaster, SIGINT)
  }

  /// A clean-up of old files takes the history first. Without it nobody can copy from this server, or follow it to a new timeline.
  func keepHistoryFile() throws(HookEnd) {
    guard let postmaster = cluster.postmaster else { return }
    if let (owner, name, bytes) = cluster.session.historyFile, owner == postmaster,
      !Files.exists("\(cluster.wal.path)/\(name)")
    {
      try Files.update("\(cluster.wal.path)/\(name)", with: bytes, mode: 0o600)
      cluster.session.notify("restored the removed file pg_wal/\(name)")
    }
    let name: String = WALDirectory.historyFile(of: cluster.wal.history.timeline)
    let bytes: [UInt8]? = try? Files.read("\(cluster.wal.path)/\(name)")
    cluster.session.historyFile = bytes.map { (postmaster, name, $0) }
  }

  /// A checkpoint in a new segment needs none of the removed ones, so the leader survives a crash again.
  func checkpointIfWALIsGone(_ report: CopyReport, _ connection: Connection) throws(HookEnd) {
    guard let missing = try missingWAL(report, connection) else { return }
    // The checkpoint may take minutes, and each switch takes a segment of a disk that is probably full.
    if let last = cluster.session.switchedFor, last == (cluster.postmaster, missing) { return }
    try connection.ask("select pg_switch_wal()")
    cluster.session.switchedFor = (cluster.postmaster, missing)
    cluster.session.notify("running a checkpoint, because WAL files needed for crash recovery were removed")
    // The checkpointer goes on when the statement ends.
    try connection.ask("set statement_timeout = '2s'")
    _ = try? connection.ask("checkpoint")
    try connection.ask("set statement_timeout = 0")
  }

  /// A promotion would end the replay at the gap, and drop the received WAL behind it.
  func judgeUnreplayedWAL(_ report: inout CopyReport, _ connection: Connection) throws(HookEnd) {
    guard let history = report.history, history.end > history.applied else { return }
    // The files come first, because a restartpoint may remove replayed ones meanwhile.
    let present = cluster.wal.segments
    let applied = try ReplayState(connection).applied
    guard applied < history.end, let number = missingSegment(from: applied, to: history.end, among: present) else {
      return
    }
    (report.isFit, report.reason) = (
      false, "the WAL segment …\(number) was removed before this replica could replay it"
    )
  }

  /// After a crash the server replays from its last checkpoint.
  func missingWAL(_ report: CopyReport, _ connection: Connection) throws(HookEnd) -> String? {
    // The files come first, because a checkpoint may remove some meanwhile.
    let present = cluster.wal.segments
    guard let end = report.history?.end,
      let redo = UInt64(lsn: try connection.row("select redo_lsn from pg_control_checkpoint()")[0])
    else { return nil }
    // A leader creates its current segment anew, with zeros where the WAL was.
    let size = cluster.wal.segmentSize
    let whole = present.filter { segment in
      let start = segment.start(size: size)
      return report.role != .leader || start + size <= redo || start >= end
        || cluster.wal.page(at: start, in: segment, size: size) != nil
    }
    guard let number = missingSegment(from: redo, to: end, among: whole) else { return nil }
    return "the WAL segment …\(number) was removed, so the server would not survive a crash before its next checkpoint"
  }
}
