// Keeps the WAL archive whole across a change of leader. A standby archives nothing, so PostgreSQL forgets the old leader's backlog.
// Both the old and the new leader therefore mark those files as `NAME.owed` in archive_status, and Afloat archives them.

internal import Control
internal import Glibc
internal import Kernel
internal import Primitives

struct WALArchive {
  let cluster: DebianCluster

  private var statusDirectory: String { "\(cluster.wal.path)/archive_status" }
  /// Owed files wait here after a rewind or a new copy.
  private var spool: String { "\(cluster.store)/archive" }

  /// Nil where Afloat has nothing to do: with `always` each standby archives, and a library is no command.
  var archiveCommand: String? {
    guard cluster.settings.isOn("archive_mode"), cluster.settings["archive_library"] ?? "" == "" else { return nil }
    return cluster.settings["archive_command"].flatMap { $0.isEmpty ? nil : $0 }
  }

  private func files(marked suffix: String) -> [String] {
    Files.entries(of: statusDirectory).filter { $0.hasSuffix(suffix) }.map { String($0.dropLast(suffix.count)) }
      .sorted()
  }

  var owedSegments: [String] { archiveCommand == nil ? [] : files(marked: ".owed") }

  func mark(_ name: String, as suffix: String = ".owed") -> Bool {
    let file = open("\(statusDirectory)/\(name)\(suffix)", O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
    return file >= 0 && close(file) == 0
  }

  /// PostgreSQL's archiver then has nothing left, so a shutdown does not wait for a slow archive. A primary keeps every file that
  /// is not marked as done.
  func takeOverArchiveBacklog() {
    guard archiveCommand != nil else { return }
    for name in files(marked: ".ready") {
      try? Files.move("\(statusDirectory)/\(name).ready", to: "\(statusDirectory)/\(name).owed")
    }
  }

  /// Before a start: from then on `wal_keep_size` keeps the owed files, and PostgreSQL's archiver leaves them to Afloat.
  func keepArchiveBacklog() throws(HookEnd) {
    takeOverArchiveBacklog()
    try cluster.settingsFiles.prepare()
    for name in owedSegments { _ = mark(name, as: ".done") }
  }

  /// The value of `wal_keep_size` while files are owed.
  static let keepAll = "1000TB"

  /// Of a new leader: marks the complete segments of earlier timelines, from the first one that the previous leader had not archived.
  func oweSegments(from first: Segment) throws(HookEnd) {
    guard archiveCommand != nil else { return }
    let (history, size) = (cluster.wal.history, cluster.wal.segmentSize)
    let owed = cluster.wal.segments.filter {
      $0.start(size: size) >= first.start(size: size) && $0.timeline != history.timeline
        && history.needs($0, size: size)
    }
    // PostgreSQL archives a timeline's history file before its segments.
    let timelines = zip(history.ancestors.dropFirst(), history.switches).filter { $1 >= first.start(size: size) }
    let names = owed.map(\.name) + timelines.map { WALDirectory.historyFile(of: $0.0) }
    for name in files(marked: ".inherited") { unlink("\(statusDirectory)/\(name).inherited") }
    // The previous leader reads this mark, when it finds that the archive refuses its own copy of a file.
    if let oldest = cluster.wal.segments.first { _ = mark(oldest.name, as: ".inherited") }
    guard names.allSatisfy({ mark($0) }) else { throw .tryAgain("\(statusDirectory) cannot be written") }
    if let oldest = cluster.wal.segments.first, oldest.start(size: size) > first.start(size: size) {
      cluster.session.notify(
        "the archive may lack the WAL from \(first.name) to \(oldest.name) until the previous leader is back")
    }
    try? Files.synchronizeDirectory(of: "\(statusDirectory)/.")
    try cluster.settingsFiles.prepare()
  }

  /// A rewind and a new copy replace pg_wal, so the owed files are copied out first.
  func spoolOwedSegments() throws(HookEnd) {
    cluster.session.archiver.stop()
    takeOverArchiveBacklog()
    for name in owedSegments where Files.exists("\(cluster.wal.path)/\(name)") {
      try Files.makeOwnDirectory(spool)
      try cluster.dataCopy.keepCopy(of: "\(cluster.wal.path)/\(name)", as: "\(spool)/\(name)")
      _ = mark(name, as: ".done")
      unlink("\(statusDirectory)/\(name).owed")
    }
  }

  /// `pg_rewind` brings the leader's marks along, and those files are the leader's to archive.
  func forgetArchiveBacklog() {
    for suffix in [".ready", ".owed", ".inherited"] {
      for name in files(marked: suffix) { unlink("\(statusDirectory)/\(name)\(suffix)") }
    }
  }

  // MARK: Archiving

  /// A failure counts as a duplicate once the server's own archiver has succeeded after it, without a failure of its own in between.
  func archiveAsLeader(_ connection: Connection) throws(HookEnd) {
    var succeededAt: Int64 = 0
    var archived: Segment?
    if let latest = cluster.session.archiver.failures.values.compactMap(\.firstAt).max() {
      let row = try connection.row(
        """
        select floor(extract(epoch from last_archived_time)), ceil(extract(epoch from last_failed_time)), last_archived_wal
        from pg_stat_archiver
        """)
      (succeededAt, archived) = (Int64(row[0]) ?? 0, Segment(row[2]))
      // The clock was set back, so that success may be older than the failures.
      if succeededAt > Clock.unixNanoseconds / 1_000_000_000 { cluster.session.misdatedArchiving = succeededAt }
      if succeededAt == cluster.session.misdatedArchiving { succeededAt = 0 }
      cluster.session.archiver.forgetFailures(until: Int64(row[1]) ?? 0)
      // An idle server would give no such proof.
      if succeededAt <= latest, files(marked: ".ready").isEmpty { try connection.ask("select pg_switch_wal()") }
    }
    let failures = cluster.session.archiver.failures
    archive(known: archived) { name in failures[name]?.firstAt ?? .max < succeededAt }
  }

  /// A failure counts as a duplicate if the leader had the file too, and has archived up to a later one.
  func archiveAsReplica(_ leader: LeaderFacts) {
    let (failures, size) = (cluster.session.archiver.failures, cluster.wal.segmentSize)
    archive(known: leader.archived) { name in
      guard failures[name] != nil else { return false }
      guard let start = Segment(name)?.start(size: size), name.utf8.count == 24 else { return true }
      guard let oldest = leader.oldest, let unarchived = leader.unarchived else { return false }
      return oldest.start(size: size) <= start && start < unarchived.start(size: size)
    }
  }

  private func archive(known: Segment?, mayBeDuplicate: (String) -> Bool) {
    guard let command = archiveCommand, let postmaster = cluster.postmaster else { return }
    let (here, spooled) = (Set(owedSegments), Set(spooledFiles))
    var jobs: [Archiver.Job] = []
    if !here.isEmpty || !spooled.isEmpty {
      let (history, size) = (cluster.wal.history, cluster.wal.segmentSize)
      for name in here.union(spooled).sorted() {
        let path = spooled.contains(name) ? "\(spool)/\(name)" : "pg_wal/\(name)"
        let markers =
          (here.contains(name) ? ["\(statusDirectory)/\(name).owed"] : []) + (spooled.contains(name) ? [path] : [])
        // The tail of a deposed leader is not part of the history.
        let isNeeded = name.utf8.count != 24 || Segment(name).map { history.needs($0, size: size) } ?? false
        if isNeeded, Files.exists(path.hasPrefix("/") ? path : "\(cluster.data)/\(path)") {
          jobs.append(.init(name: name, path: path, markers: markers, mayBeDuplicate: mayBeDuplicate(name)))
        } else {
          if isNeeded { cluster.session.notify("the WAL file \(name) was removed before this node could archive it") }
          for marker in markers { unlink(marker) }
        }
      }
    }
    let presumed = cluster.session.archiver.takePresumedDuplicates()
    if let first = presumed.min(), let last = presumed.max() {
      cluster.session.notify(
        "archive_command works for other WAL files but fails for \(first == last ? first : "\(first) to \(last)"), "
          + "so Afloat assumes that the failing files are already archived"
      )
    }
    let shell = ArchiveShell(data: cluster.data, postmaster: postmaster)
    cluster.session.archiver.start(
      jobs, .init(archive: command, restore: cluster.settingsFiles.restoreCommand, known: known?.name, shell: shell))
  }

  private var spooledFiles: [String] { Files.entries(of: spool).filter { !$0.hasSuffix(".new") }.sorted() }

  // MARK: The backlog

  private static let backlogWarningTime = TimeSpan.seconds(30)
  private static let backlogWarningCount = 8
  private static let backlogProblemTime = TimeSpan.seconds(300)

  func describeArchive(_ details: inout DatabaseDetails) {
    guard !ServerSettings.isSame(cluster.settings["archive_mode"] ?? "off", "off") else { return }
    if cluster.settingsFiles.restoreCommand == nil {
      details.notes.append(
        "restore_command is not set, so a promotion may reuse a timeline ID that is already in the WAL archive")
    }
    let lists = [
      files(marked: ".ready").map { "\(statusDirectory)/\($0).ready" },
      owedSegments.map { "\(statusDirectory)/\($0).owed" },
      Set(spooledFiles).subtracting(owedSegments).sorted().map { "\(spool)/\($0)" },
    ]
    let count = lists.reduce(0) { $0 + $1.count }
    details.archiveBacklog = count
    let age = lists.compactMap { $0.first.flatMap(Files.age) }.max() ?? .zero
    guard age >= Self.backlogWarningTime || count >= Self.backlogWarningCount else { return }
    let failure = cluster.session.archiver.failures.min { $0.key < $1.key }?.value
    let cause =
      failure.map { "\($0.reason); if that WAL file is already archived, remove \($0.marker)" }
      ?? "see /var/log/postgresql"
    let message = "the archive has a backlog of \(count) WAL file\(count == 1 ? "" : "s") (\(cause))"
    if age >= Self.backlogProblemTime { details.problems.append(message) } else { details.notes.append(message) }
  }
}
