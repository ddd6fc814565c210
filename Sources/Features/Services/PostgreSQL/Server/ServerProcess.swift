// Starting and stopping the server, through Debian's unit.

internal import Glibc
internal import Kernel
internal import Primitives

struct ServerProcess {
  let cluster: DebianCluster

  /// Always as a follower: only `promote` makes a leader. Returns when it answers.
  func startFollowing(_ source: Peer?) throws(HookEnd) {
    try cluster.settingsFiles.setSource(source)
    try UnitRequest.package.send()
    try killLeftovers()
    // The next hook prepares the directory in which the server will start.
    if let error = directoryErrors.first { throw .tryAgain(error) }
    try cluster.dataCopy.finishSwap()
    try cluster.forgetLaterTimelines()
    try cluster.dataCopy.putBackOwnFiles()
    if let error: String = cluster.stateFile.error { throw .notHere(error) }
    if ControlFile(in: cluster.data)?.isOfPrimary == true, !cluster.isNewBackup { try cluster.starts.endLeadership() }
    try cluster.write(cluster.standbySignal, "")
    try cluster.roles.setAcknowledging(RoleHooks.nobody, isKnown: true)
    // A new copy has brought the leader's postgresql.auto.conf along.
    let fresh = try cluster.reread
    try fresh.archive.keepArchiveBacklog()
    try fresh.settingsFiles.addTemporarySettings()
    try start()
  }

  /// In the role that the data directory asks for.
  func start() throws(HookEnd) {
    try UnitRequest.start.send()
    cluster.session.startCount += 1
    try waitForAnswer()
  }

  /// - Parameter orClosed: it is enough that a standby has replayed all its WAL.
  func waitForAnswer(orClosed: Bool = true) throws(HookEnd) {
    let deadline = Clock.monotonic + .seconds(20)
    var reason = "PostgreSQL did not start: see journalctl -u \(cluster.unit) and /var/log/postgresql"
    var lookAt = Clock.monotonic + .seconds(1)
    while Clock.monotonic < deadline {
      Threads.sleep(.milliseconds(20))
      guard cluster.postmaster != nil else {
        guard Clock.monotonic >= lookAt else { continue }
        if let failure = startFailure {
          throw .tryAgain("PostgreSQL does not start: \(failure) (see journalctl -u \(cluster.unit))")
        }
        lookAt = Clock.monotonic + .milliseconds(500)
        continue
      }
      do throws(HookEnd) {
        _ = try cluster.connect()
        return
      } catch { reason = error.reason }
      guard orClosed, Clock.monotonic >= lookAt else { continue }
      if cluster.roles.staysClosed { return }
      lookAt = Clock.monotonic + .milliseconds(500)
    }
    throw .tryAgain(reason)
  }

  /// The server's last complaints, once systemd has given up its unit.
  private var startFailure: String? {
    guard let journal: String = try? UnitRequest.failure.send() else { return nil }
    let complaints = journal.split(separator: "\n").filter { line in
      !line.contains("starting up")
        && ["FATAL:", "DETAIL:", " in file ", "Error: invalid", "Error: Could not"].contains { line.contains($0) }
    }
    let words = complaints.suffix(2).compactMap { $0.split(separator: ":  ", maxSplits: 1).last }
    return words.isEmpty ? "its systemd unit has failed" : words.joined(separator: "; ")
  }

  var logFile: String { "/var/log/postgresql/postgresql-\(cluster.terms.version)-\(cluster.terms.cluster).log" }
  private static let logTailSize = 16 << 10
  private static let crashReportTime = TimeSpan.seconds(30)

  /// The last lines of a log that the server has just written to.
  private func recentLines(of path: String) -> ArraySlice<Substring> {
    guard Files.age(of: path) ?? Self.crashReportTime < Self.crashReportTime else { return [] }
    let end: Int = Files.status(of: (try? Files.resolved(path)) ?? path)?.st_size ?? 0
    let tail: [UInt8] = OpenFile(path)?.read(Self.logTailSize, at: max(0, end - Self.logTailSize)) ?? []
    return String(decoding: tail, as: UTF8.self).split(separator: "\n").suffix(40)
  }

  /// The last error of a WAL receiver, only for messages. Patroni often turns the logging collector on, which has its own file.
  var receiverError: String? {
    let collected: String? = Files.lines(of: "\(cluster.data)/current_logfiles").first { $0.hasPrefix("stderr ") }
      .map { String($0.dropFirst("stderr ".count)) }.map { $0.hasPrefix("/") ? $0 : "\(cluster.data)/\($0)" }
    let subjects: [String] = ["libpqwalreceiver", "primary", "WAL", "log segment"]
    return recentLines(of: collected ?? logFile).compactMap { line in
      line.firstRange(of: "FATAL:  ").map { String(line[$0.upperBound...].prefix(400)) }
    }
    .last { error in subjects.contains { error.contains($0) } }
  }

  /// A replica starts well, and exits at a record that it cannot replay. Only its log tells why.
  var replayError: String? {
    let lines: ArraySlice<Substring> = recentLines(of: logFile)
    guard let context = lines.lastIndex(where: { $0.contains("CONTEXT:  WAL redo") }),
      let error = lines[..<context].suffix(3).last(where: { $0.contains("FATAL:  ") || $0.contains("PANIC:  ") })
    else { return nil }
    return error.split(separator: ":  ", maxSplits: 1).last.map { "WAL replay has failed: \($0)" }
  }

  // MARK: Stopping

  /// Processes of this cluster, also those whose postmaster is gone: as long as one lives, no other server starts.
  private var processes: [Int32] {
    Files.entries(of: "/proc").compactMap { Int32($0) }.filter { pid in
      (try? Files.read("/proc/\(pid)/comm"))?.starts(with: "postgres".utf8) ?? false
        && (try? Files.resolved("/proc/\(pid)/cwd")) == cluster.data
    }
  }

  /// The postmaster's children with their titles, such as `postgres: 15/main: walsender afloat 192.0.2.12(4711) streaming`.
  func children(of pid: Int32) -> [(pid: Int32, title: String)] {
    let list = (try? Files.read("/proc/\(pid)/task/\(pid)/children")) ?? []
    let pids = String(decoding: list, as: UTF8.self).split(separator: " ").compactMap { Int32($0) }
    return (pids.isEmpty ? processes.filter { $0 != pid } : pids).map {
      ($0, String(decoding: (try? Files.read("/proc/\($0)/cmdline")) ?? [], as: UTF8.self))
    }
  }

  private func killLeftovers() throws(HookEnd) {
    var left: [Int32] = []
    retry(.seconds(2), every: 5) {
      left = processes + [cluster.postmaster].compactMap(\.self)
      for pid in left { kill(pid, SIGKILL) }
      return left.isEmpty
    }
    guard let pid: Int32 = left.first else { return }
    throw .tryAgain("process \(pid) of PostgreSQL does not exit, even after SIGKILL: it is probably stuck in disk I/O")
  }

  /// An archive command that still runs this long after the shutdown checkpoint is killed.
  private static let archiverGracePeriod: Int64 = 60

  /// In order, a leader's followers get everything first. Otherwise it ends at once, and replays at its next start.
  func stop(inOrder: Bool, within limit: TimeSpan = .seconds(10)) throws(HookEnd) {
    guard let pid = cluster.postmaster else { return }
    if inOrder, shutDown(within: limit), waitForEnd(limit) { return }
    if isAboutToExit(pid), waitForEnd(.seconds(1)) { return }
    // A killed archive command may leave half a file in the archive.
    if onlyArchives(pid), let control = ControlFile(in: cluster.data),
      abs(Clock.unixNanoseconds / 1_000_000_000 - control.changedAt) < Self.archiverGracePeriod
    {
      if waitForEnd(.seconds(2)) { return }
      throw .tryAgain("PostgreSQL is shutting down, and is waiting for its last archive_command to finish")
    }
    kill(pid, SIGQUIT)
    // Otherwise it was stopped, or waits for a disk.
    if !waitForEnd(.seconds(2)) { try killLeftovers() }
  }

  /// A fast shutdown. True once the replicas have everything; the archiver may still finish its present file.
  func shutDown(within limit: TimeSpan, reachesReplicas: Bool = true) -> Bool {
    guard let pid = cluster.postmaster else { return true }
    cluster.archive.takeOverArchiveBacklog()
    kill(pid, SIGINT)
    return retry(limit, every: 3) {
      if cluster.postmaster == nil || onlyArchives(pid) || isAboutToExit(pid) { return true }
      // The shutdown would wait for logical consumers and backups, which the gate has cut off.
      for child in children(of: pid) where child.title.contains(": walsender ") {
        let isReplica: Bool = child.title.contains(": walsender \(DebianCluster.role) ")
        if !isReplica || !reachesReplicas { kill(child.pid, SIGTERM) }
      }
      // The shutdown checkpoint marks the owed files as ready again.
      cluster.archive.takeOverArchiveBacklog()
      return false
    }
  }

  /// The shutdown checkpoint is written and sent. The postmaster only refuses the replicas that reconnect, and frees its memory.
  private func isAboutToExit(_ pid: Int32) -> Bool {
    guard ControlFile(in: cluster.data)?.isShutDownPrimary ?? false, cluster.serverStatus == "stopping" else {
      return false
    }
    let left: [(pid: Int32, title: String)] = children(of: pid)
    if left.contains(where: { $0.title.contains(": walsender ") || $0.title.contains(": archiver") }) { return false }
    // The kernel's list may skip a child while another one exits.
    return children(of: pid).elementsEqual(left) { $0.pid == $1.pid }
  }

  private func onlyArchives(_ pid: Int32) -> Bool {
    guard ControlFile(in: cluster.data)?.isShutDownPrimary ?? false else { return false }
    // From PostgreSQL 18 on, the checkpointer and the I/O workers stay until the end.
    let idle = [": logger"] + (cluster.terms.version >= 18 ? [": checkpointer", ": io worker"] : [])
    let titles = children(of: pid).map(\.title).filter { title in !idle.contains { title.contains($0) } }
    return !titles.isEmpty && titles.allSatisfy { $0.contains(": archiver") }
  }

  private func waitForEnd(_ limit: TimeSpan) -> Bool { retry(limit, every: 5) { cluster.postmaster == nil } }
}
