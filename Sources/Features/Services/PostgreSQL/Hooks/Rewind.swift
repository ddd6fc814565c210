// A former leader usually has a few writes that its successor never got. `pg_rewind` takes them back and copies only the blocks that
// they touched, where a new copy would take hours.

internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// Outside the data folder, from which `pg_rewind` removes every file that the leader lacks.
  var tornMark: String { "\(configuration)/afloat.rewinding" }
  /// A rewind has begun and not ended. The data is a mix of two states, and only a new copy mends it.
  var isTorn: Bool { Files.exists(tornMark) }

  /// A rewind needs an orderly shutdown and an ordinary connection. Both are worth a wait, because a new copy may take hours.
  private static let shutdownTimeout = TimeSpan.seconds(600)
  private static let connectionTimeout = TimeSpan.seconds(60)

  /// Clients often use up a new leader's connections for a while.
  private func waitForOrdinaryConnection(to peer: Peer) throws(HookEnd) {
    let deadline = Clock.monotonic + Self.connectionTimeout
    while (try? Connection(peer.ordinaryKeywords)) == nil, Clock.monotonic < deadline {
      _ = try peer.connect()
      Threads.sleep(.milliseconds(500))
    }
  }

  /// True if the copy follows the leader afterwards. Otherwise an event has the reason.
  func rewind(_ here: History, at fork: UInt64, to peer: Peer, _ leader: Connection) -> Bool {
    do throws(HookEnd) {
      // The leader's control file names its new timeline only after a checkpoint.
      try leader.ask("checkpoint")
      guard try RemoteWAL(leader, from: fork).hasSegments else { throw .rebuild(Self.message(for: .tooOld, peer.name)) }
      // A restored primary has left the history before the switch of timelines, and `pg_rewind` would not notice.
      guard try WALSample(before: fork, in: wal)?.matches(leader) != false else {
        throw .rebuild("the WAL differs before the switch of timelines")
      }
      try waitForOrdinaryConnection(to: peer)
      try stop(inOrder: true, within: Self.shutdownTimeout)
      let arguments = [
        "--target-pgdata=\(data)", "--no-ensure-shutdown",
        "--source-server=\(access(to: peer, as: "afloat-copy")) dbname=postgres options=-cidle_session_timeout=0",
      ]
      try checkpointOnLastTimeline()
      try runTool("pg_rewind", arguments + ["--dry-run"])
      // The leader's file would replace this node's own settings.
      let own = read(automaticFile)
      let files = ownTLSFiles
      var earlier = openSegments(before: fork)
      setLogsAside()
      try write(tornMark, "", mode: 0o644)
      do throws(HookEnd) { try runTool("pg_rewind", arguments) } catch {
        try? restore(files, in: data)
        throw error
      }
      try restore(files, in: data)
      try restore(&earlier)
      if let own { try write(automaticFile, own, mode: 0o600, isTheirs: true) }
      forgetArchiveBacklog()
      try setSource(peer)
      try replay(from: leader)
      try remove([tornMark])
      // `pg_rewind` also ends well where it sees nothing to do.
      guard try ServerState(connect()).marks.stretches.last != here.stretches.last else {
        throw .rebuild("pg_rewind found nothing to do")
      }
      return true
    } catch {
      session.notify("the rewind failed, so the replica may need a new copy: \(error.reason)")
      return false
    }
  }

  /// In PostgreSQL 15, `pg_rewind` takes the timeline from the last checkpoint, which may be older than the promotion.
  private func checkpointOnLastTimeline() throws(HookEnd) {
    guard terms.version < 16, let known = controlData["Latest checkpoint's TimeLineID"].flatMap({ UInt32($0) }),
      known < wal.history.timeline
    else { return }
    // The server writes WAL of its own, so the data must never start again as it is.
    try write(tornMark, "", mode: 0o644)
    try remove(["\(data)/standby.signal"])
    let options = ["-c", "config_file=\(configuration)/postgresql.conf", "-c", "wal_keep_size=\(Self.keepAll)"]
    try runTool("postgres", ["--single", "-D", data] + options + ["template1"])
  }

  // MARK: The WAL before the fork

  private var keepMark: String { "\(configuration)/afloat.deposed" }
  /// `pg_rewind` reads back to the last checkpoint before the fork, and a later checkpoint of a deposed leader would remove that WAL.
  var keepsWALForRewind: Bool { Files.exists(keepMark) }

  /// The next `prepare` applies it.
  func keepWALForRewind(_ isOn: Bool) throws(HookEnd) {
    if isOn { try write(keepMark, "", mode: 0o644) } else if keepsWALForRewind { try remove([keepMark]) }
  }

  /// `pg_rewind` removes the segments that the leader lacks, although the replay may begin in them. An open file outlasts that.
  private func openSegments(before fork: UInt64) -> [OpenSegment] {
    let size = wal.segmentSize
    let history = wal.history
    return wal.segments.filter { $0.start(size: size) + size <= fork && history.needs($0, size: size) }.compactMap {
      OpenSegment($0, in: wal, as: account)
    }
  }

  /// An open file keeps its room on the disk, so each is closed as soon as possible.
  private func restore(_ earlier: inout [OpenSegment]) throws(HookEnd) {
    defer { earlier = [] }
    let label = lines(of: "\(data)/backup_label").first { $0.hasPrefix("START WAL LOCATION: ") }
    guard let start = label?.split(separator: " ").dropFirst(3).first.flatMap({ UInt64(lsn: $0) }) else { return }
    let size = wal.segmentSize
    earlier.removeAll { $0.segment.start(size: size) + size <= start }
    while let open = earlier.popLast() {
      let path = "\(wal.path)/\(open.segment.name)"
      guard !Files.exists(path) else { continue }
      try write("\(wal.path)/archive_status/\(open.segment.name).done", "", mode: 0o600, isTheirs: true)
      try write(path, open.content(size: size), mode: 0o600, isTheirs: true)
    }
    guard wal.segments.contains(where: { $0.name.hasSuffix(Segment.number(of: start, size: size)) }) else {
      throw .rebuild("no node has the WAL of the last common checkpoint")
    }
  }

  /// The server answers once it has replayed up to the end of the rewind. It may take long, as long as it is on its way there.
  private func replay(from leader: Connection) throws(HookEnd) {
    do throws(HookEnd) { return try startFollowing() } catch { if postmaster == nil { throw error } }
    let deadline = Clock.monotonic + .seconds(3600)
    while postmaster != nil, Clock.monotonic < deadline, try leader.holds("not pg_is_in_recovery()") {
      if (try? waitForAnswer()) != nil { return }
    }
    throw .tryAgain("the rewound copy does not start")
  }
}
