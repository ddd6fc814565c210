// A former leader usually has a few writes that its successor never got. `pg_rewind` takes them back and copies only the blocks that
// they touched, where a new copy would take hours.

internal import Kernel
internal import Primitives
internal import Services

extension DataCopy {
  /// Outside the data folder, from which `pg_rewind` removes every file that the leader lacks.
  var tornMark: String { "\(cluster.configuration)/afloat.rewinding" }
  /// A rewind has begun and not ended. The data is a mix of two states, and only a new copy mends it.
  var isTorn: Bool { Files.exists(tornMark) }

  /// A rewind needs an orderly shutdown and an ordinary connection. Both are worth a wait, because a new copy may take hours.
  private static let shutdownTimeout = TimeSpan.seconds(600)
  private static let connectionTimeout = TimeSpan.seconds(60)
  /// Rewound or copied data may replay this long before it asks the leader for WAL.
  static let replayTimeout = TimeSpan.seconds(3600)

  /// `pg_rewind` connects only once. Members on a slow link can miss the usual limit, which is made for failovers.
  private static let sourceOptions: String = "dbname=postgres connect_timeout=10 options=-cidle_session_timeout=0"
  private static let connectionAttempts: Int = 3

  /// One failed connection does not prove that the leader is gone.
  private func retrying(_ connect: () throws(HookEnd) -> Void) throws(HookEnd) {
    for _ in 1..<Self.connectionAttempts {
      if (try? connect()) != nil { return }
      Threads.sleep(.milliseconds(500))
    }
    try connect()
  }

  /// Clients often use up a new leader's connections for a while.
  private func waitForOrdinaryConnection(to peer: Peer) throws(HookEnd) {
    let deadline = Clock.monotonic + Self.connectionTimeout
    while (try? Connection(peer.ordinaryKeywords)) == nil, Clock.monotonic < deadline {
      try retrying { () throws(HookEnd) in _ = try peer.connect() }
      Threads.sleep(.milliseconds(500))
    }
  }

  /// True if the copy follows the leader afterwards. Otherwise an event has the reason.
  func rewind(_ here: History, at fork: UInt64, to peer: Peer, _ leader: Connection) -> Bool {
    do throws(HookEnd) {
      let start: String = try ServerState(leader).start
      // The leader's control file names its new timeline only after a checkpoint.
      try leader.ask("checkpoint")
      guard try RemoteWAL(leader, from: fork).hasSegments else {
        throw .rebuild(RoleHooks.message(for: .tooOld, peer.name))
      }
      // A restored primary has left the history before the switch of timelines, and `pg_rewind` would not notice.
      guard try WALSample(before: fork, in: cluster.wal)?.matches(leader) != false else {
        throw .rebuild("the WAL here differs from the leader's before the timeline switch")
      }
      try waitForOrdinaryConnection(to: peer)
      try cluster.process.stop(inOrder: true, within: Self.shutdownTimeout)
      let arguments = [
        "--target-pgdata=\(cluster.data)", "--no-ensure-shutdown",
        "--source-server=\(cluster.access(to: peer, as: "afloat-copy")) \(Self.sourceOptions)",
      ]
      try checkpointOnLastTimeline()
      try cluster.runTool("pg_rewind", arguments + ["--dry-run"])
      // The leader's file would replace this node's own settings.
      let own = cluster.read(cluster.settingsFiles.automaticFile)
      let files = ownTLSFiles
      var earlier = openSegments(before: fork)
      setLogsAside()
      try cluster.write(tornMark, "", mode: 0o644)
      do throws(HookEnd) { try cluster.runTool("pg_rewind", arguments) } catch {
        try? restore(files, in: cluster.data)
        throw error
      }
      try restore(files, in: cluster.data)
      try restore(&earlier)
      if let own { try cluster.write(cluster.settingsFiles.automaticFile, own, mode: 0o600, isTheirs: true) }
      cluster.archive.forgetArchiveBacklog()
      try cluster.settingsFiles.setSource(peer)
      try replay(from: leader, of: peer, comparedAt: start)
      try cluster.remove([tornMark])
      // `pg_rewind` also ends well where it sees nothing to do.
      guard try ServerState(cluster.connect()).marks.stretches.last != here.stretches.last else {
        throw .rebuild("pg_rewind found nothing to do")
      }
      return true
    } catch {
      cluster.session.notify("the rewind failed, so the replica may need a full rebuild: \(error.reason)")
      return false
    }
  }

  /// In PostgreSQL 15, `pg_rewind` takes the timeline from the last checkpoint, which may be older than the promotion.
  private func checkpointOnLastTimeline() throws(HookEnd) {
    guard cluster.terms.version < 16,
      let known = cluster.settingsFiles.controlData["Latest checkpoint's TimeLineID"].flatMap({ UInt32($0) }),
      known < cluster.wal.history.timeline
    else { return }
    // The server writes WAL of its own, so the data must never start again as it is.
    try cluster.write(tornMark, "", mode: 0o644)
    try cluster.remove(["\(cluster.data)/standby.signal"])
    let options = [
      "-c", "config_file=\(cluster.configuration)/postgresql.conf", "-c", "wal_keep_size=\(WALArchive.keepAll)",
    ]
    try cluster.runTool("postgres", ["--single", "-D", cluster.data] + options + ["template1"])
  }

  // MARK: The WAL before the fork

  private var keepMark: String { "\(cluster.configuration)/afloat.deposed" }
  /// `pg_rewind` reads back to the last checkpoint before the fork, and a later checkpoint of a deposed leader would remove that WAL.
  var keepsWALForRewind: Bool { Files.exists(keepMark) }

  /// The next `prepare` applies it.
  func keepWALForRewind(_ isOn: Bool) throws(HookEnd) {
    if isOn {
      try cluster.write(keepMark, "", mode: 0o644)
    } else if keepsWALForRewind {
      try cluster.remove([keepMark])
    }
  }

  /// `pg_rewind` removes the segments that the leader lacks, although the replay may begin in them. An open file outlasts that.
  private func openSegments(before fork: UInt64) -> [OpenSegment] {
    let size = cluster.wal.segmentSize
    let history = cluster.wal.history
    return cluster.wal.segments.filter { $0.start(size: size) + size <= fork && history.needs($0, size: size) }
      .compactMap {
        OpenSegment($0, in: cluster.wal, as: cluster.account)
      }
  }

  /// An open file keeps its room on the disk, so each is closed as soon as possible.
  private func restore(_ earlier: inout [OpenSegment]) throws(HookEnd) {
    defer { earlier = [] }
    let label = cluster.lines(of: "\(cluster.data)/backup_label").first { $0.hasPrefix("START WAL LOCATION: ") }
    guard let start = label?.split(separator: " ").dropFirst(3).first.flatMap({ UInt64(lsn: $0) }) else { return }
    let size = cluster.wal.segmentSize
    earlier.removeAll { $0.segment.start(size: size) + size <= start }
    while let open = earlier.popLast() {
      let path = "\(cluster.wal.path)/\(open.segment.name)"
      guard !Files.exists(path) else { continue }
      try cluster.write("\(cluster.wal.path)/archive_status/\(open.segment.name).done", "", mode: 0o600, isTheirs: true)
      try cluster.write(path, open.content(size: size), mode: 0o600, isTheirs: true)
    }
    guard cluster.wal.segments.contains(where: { $0.name.hasSuffix(Segment.number(of: start, size: size)) }) else {
      throw .rebuild("no node has the WAL of the last common checkpoint")
    }
  }

  /// The server answers once it has replayed up to the end of the rewind. It may take long, as long as it is on its way there.
  private func replay(from leader: Connection, of peer: Peer, comparedAt start: String) throws(HookEnd) {
    // No `follow` renews a permit meanwhile. A leader loses its role only with its process.
    func permitStream() throws(HookEnd) {
      if (try? ServerState(leader)) != nil {
        return try cluster.permitStream(from: peer, start: start, within: Self.replayTimeout)
      }
      // The connection of the comparison was idle throughout the rewind, which may have congested the link.
      try retrying { () throws(HookEnd) in
        try cluster.permitStream(from: peer, comparedAt: start, within: Self.replayTimeout)
      }
    }
    try permitStream()
    do throws(HookEnd) { return try cluster.process.startFollowing() } catch {
      if cluster.postmaster == nil { throw error }
    }
    let deadline = Clock.monotonic + Self.replayTimeout
    while cluster.postmaster != nil, Clock.monotonic < deadline {
      try permitStream()
      if (try? cluster.process.waitForAnswer()) != nil { return }
    }
    throw .tryAgain("the replica did not start after pg_rewind: see /var/log/postgresql")
  }
}
