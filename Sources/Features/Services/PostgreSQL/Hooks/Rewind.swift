// A former leader usually has a few writes that its successor never got. `pg_rewind` takes them back and copies only the blocks that
// they touched, where a new copy would take hours.

internal import Glibc
internal import Kernel
internal import Primitives

extension DataCopy {
  var isTorn: Bool { cluster.state.phase != .intact }
  /// Without the state file, this file still keeps torn data from being started.
  var tornMark: String { "\(cluster.configuration)/afloat.rewinding" }

  func enter(_ phase: StoredState.Phase, rewoundFrom start: String? = nil) throws(HookEnd) {
    if phase == .torn { _ = try? cluster.write(tornMark, "") }
    if phase == .intact { unlink(tornMark) }
    try cluster.stateFile.update { ($0.phase, $0.rewoundFrom) = (phase, start) }
  }

  /// A rewind needs an orderly shutdown, which is worth a wait, because a new copy may take hours.
  private static let shutdownTimeout = TimeSpan.seconds(600)
  /// Rewound or copied data may replay this long before it asks the leader for WAL.
  static let replayTimeout = TimeSpan.seconds(3600)

  /// `pg_rewind` connects only once. Members on a slow link can miss the usual limit, which is made for failovers.
  private static let sourceOptions: String = "dbname=postgres connect_timeout=10 options=-cidle_session_timeout=0"
  /// `pg_rewind` has one exit status for all errors, so its messages tell which ones no later attempt can get past.
  private static let proofs: [String] = [
    "could not find previous WAL record", "could not read WAL record", "could not find common ancestor",
    "wal_log_hints", "could not open file", "could not stat file", "could not open directory",
    "is of different type in source and target", "unexpected page modification",
  ]

  /// True if the replica follows the leader afterwards. False if no rewind can work; an event then has the proof.
  func attemptRewind(_ work: () throws(HookEnd) -> Void) throws(HookEnd) -> Bool {
    let began: Instant = Clock.monotonic
    if let failed = cluster.session.failedRewind, began < failed.until { throw failed.error }
    do throws(HookEnd) { try work() } catch {
      guard !error.needsRebuild, cluster.state.phase != .torn else {
        cluster.session.notify("the rewind failed, so the replica needs a full rebuild: \(error.reason)")
        return false
      }
      try? putBackOwnFiles()
      var end: HookEnd = error
      end.reason =
        "Afloat will try the rewind again: \(error.reason) (for a full copy, run afloat service NAME reinit \(cluster.terms.node))"
      // An attempt may fetch gigabytes, so the pause is as long as the attempt.
      let pause: TimeSpan = min(Clock.monotonic - began, Self.shutdownTimeout)
      cluster.session.failedRewind = (end, Clock.monotonic + pause)
      throw end
    }
    return true
  }

  func rewind(at fork: UInt64, to peer: Peer, _ leader: Connection) throws(HookEnd) {
    let start: String = try ServerState(leader).start
    // The leader's control file names its new timeline only after a checkpoint.
    try leader.ask("checkpoint")
    guard try RemoteWAL(leader, from: fork).hasSegments else {
      throw .rebuild(RoleHooks.message(for: .tooOld, peer.name))
    }
    // These obstacles show while the server still runs. Clients often use up a new leader's ordinary connections for a while.
    try checkRoom(forRewindFrom: leader)
    try checkOperatorsFilesCanMove()
    _ = try Connection(peer.ordinaryKeywords + [("connect_timeout", "10")])
    try cluster.process.stop(inOrder: true, within: Self.shutdownTimeout)
    try checkpointOnLastTimeline()
    try setAside(tlsFiles + ["postgresql.auto.conf"])
    try setOperatorsFilesAside()
    try setAside(prepareOddFiles())
    try runRewind(from: peer, isDry: true)
    try checkRoom(forRewindFrom: peer.connect())

    var earlier = openSegments(before: fork)
    setLogsAside()
    try enter(.torn)
    try runRewind(from: peer, isDry: false)
    try restore(&earlier)
    cluster.archive.forgetArchiveBacklog()
    try enter(.replaying, rewoundFrom: start)
    try replay(from: peer, comparedAt: start)
  }

  /// Each file grows to the size of the leader's, and files that the leader lacks go only afterwards.
  private func checkRoom(forRewindFrom leader: Connection) throws(HookEnd) {
    let files: [[String?]] = try leader.ask(
      """
      with recursive files (path, size, isdir) as (select '.', 0::bigint, true union all
        select path || '/' || name, file.size, file.isdir from (select path from files where isdir offset 0) directories,
          pg_ls_dir(path, true, false) name, pg_stat_file(path || '/' || name, true) file
        where name !~ '^pgsql_tmp|^pg_replslot$|^lost[+]found$')
      select path, size from files where not isdir
      """)
    var needs: [String: UInt64] = [:]
    for row in files {
      let (path, size) = (cluster.data + (row[0] ?? "").dropFirst(), Int(row[1] ?? "") ?? 0)
      var directory: String = Files.parent(of: path)
      while directory != cluster.data, access(directory, W_OK) != 0 { directory = Files.parent(of: directory) }
      needs[directory, default: 0] += UInt64(clamping: size - (Files.status(of: path)?.st_size ?? 0))
    }
    try checkRoom(
      needs.filter { $0.value > 0 }.sorted { $0.value > $1.value }.map { ($0.key, $0.value) }, for: "a rewind")
  }

  private func runRewind(from peer: Peer, isDry: Bool) throws(HookEnd) {
    let arguments: [String] = [
      "--target-pgdata=\(cluster.data)", "--no-ensure-shutdown",
      "--source-server=\(cluster.access(to: peer, as: "afloat-copy")) \(Self.sourceOptions)", "--progress",
    ]
    let result: Program.Result = try retriable {
      try Program.run(
        "\(cluster.programs)/pg_rewind", arguments: arguments + (isDry ? ["--dry-run"] : []), limit: 64 << 20,
        timeout: DebianCluster.longestTool)
    }
    let lines: [Substring] = String(decoding: result.output, as: UTF8.self).split(whereSeparator: \.isNewline)
    // `pg_rewind` prints this before it changes the first file.
    let hasPlan: Bool = lines.contains { $0.contains("need to copy ") }
    if !hasPlan { try enter(.intact) }
    guard result.ending == .exited(0) else {
      let errors: String = lines.drop { !$0.contains("error: ") }.joined(separator: " ").replacing("\t", with: "")
      let end: HookEnd = errors.isEmpty ? HookEnd(result, of: "pg_rewind") : .tryAgain(String(errors.prefix(600)))
      throw Self.proofs.contains { errors.contains($0) } && !errors.contains("Too many open files")
        ? .rebuild(end.reason) : end
    }
    guard hasPlan else { throw .rebuild("pg_rewind found nothing to do") }
  }

  /// In PostgreSQL 15, `pg_rewind` takes the timeline from the last checkpoint, which may be older than the promotion.
  private func checkpointOnLastTimeline() throws(HookEnd) {
    guard cluster.terms.version < 16,
      let known = cluster.settingsFiles.controlData["Latest checkpoint's TimeLineID"].flatMap({ UInt32($0) }),
      known < cluster.wal.history.timeline
    else { return }
    try cluster.starts.removeSignal()
    defer { _ = try? cluster.write(cluster.standbySignal, "") }
    let options = [
      "-c", "config_file=\(cluster.configuration)/postgresql.conf", "-c", "wal_keep_size=\(WALArchive.keepAll)",
    ]
    try cluster.runTool("postgres", ["--single", "-D", cluster.data] + options + ["template1"])
  }

  // MARK: The WAL before the fork

  /// `pg_rewind` removes the segments that the leader lacks, although the replay may begin in them. An open file outlasts that.
  private func openSegments(before fork: UInt64) -> [(Segment, OpenFile)] {
    let (size, history) = (cluster.wal.segmentSize, cluster.wal.history)
    return cluster.wal.segments.filter { $0.start(size: size) + size <= fork && history.needs($0, size: size) }
      .compactMap { segment in OpenFile("\(cluster.wal.path)/\(segment.name)").map { (segment, $0) } }
  }

  /// An open file keeps its room on the disk, so each is closed as soon as possible.
  private func restore(_ earlier: inout [(Segment, OpenFile)]) throws(HookEnd) {
    defer { earlier = [] }
    let label = Files.lines(of: "\(cluster.data)/backup_label").first { $0.hasPrefix("START WAL LOCATION: ") }
    guard let start = label?.split(separator: " ").dropFirst(3).first.flatMap({ UInt64(lsn: $0) }) else { return }
    let size = cluster.wal.segmentSize
    earlier.removeAll { $0.0.start(size: size) + size <= start }
    while let (segment, file) = earlier.popLast() {
      guard !Files.exists("\(cluster.wal.path)/\(segment.name)") else { continue }
      let content: [UInt8] = file.read(Int(size), at: 0)
      guard content.count == size else { throw .tryAgain("cannot read the WAL file \(segment.name)") }
      try cluster.write("\(cluster.wal.path)/archive_status/\(segment.name).done", "")
      try Files.update("\(cluster.wal.path)/\(segment.name)", with: content, mode: 0o600)
    }
    guard cluster.wal.segments.contains(where: { $0.name.hasSuffix(Segment.number(of: start, size: size)) }) else {
      throw .rebuild("no node has the WAL of the last common checkpoint")
    }
  }

  /// The server answers once it has replayed up to the end of the rewind. It may take long, as long as it is on its way there.
  func replay(from peer: Peer, comparedAt start: String) throws(HookEnd) {
    // No `follow` renews the permit meanwhile. A leader loses its role only with its process.
    try cluster.permitStream(from: peer, comparedAt: start, within: Self.replayTimeout)
    try putBackOwnFiles()
    let (deadline, earlierStarts) = (Clock.monotonic + Self.replayTimeout, cluster.session.startCount)
    do throws(HookEnd) { try cluster.process.startFollowing(peer) } catch {
      guard cluster.session.startCount > earlierStarts else { throw error }
      repeat {
        guard cluster.postmaster != nil, Clock.monotonic < deadline else {
          throw .rebuild("the replica did not start after pg_rewind: \(cluster.process.replayError ?? error.reason)")
        }
        try cluster.permitStream(from: peer, comparedAt: start, within: Self.replayTimeout)
      } while (try? cluster.process.waitForAnswer()) == nil
    }
    try cluster.stateFile.update { $0.hadLoneCommits = false }
    try enter(.intact)
  }
}
