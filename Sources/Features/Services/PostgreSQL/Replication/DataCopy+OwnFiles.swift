// A rewind and a new copy bring the leader's data directory. The node's own settings, certificates, logs and top-level files outlast
// both, and so do its directories, links and sockets. They wait outside the data directory meanwhile.

internal import Glibc
internal import Kernel
internal import Primitives

extension DataCopy {
  /// Older directories of logs are removed. A failed rewind and the copy after it make one each.
  private static let maximumLogCount = 4

  /// Each entry is named by its path below the data directory, in hexadecimal.
  var aside: String { "\(cluster.store)/own-files" }

  /// By their paths below the data directory.
  var tlsFiles: [String] { cluster.tls.operatorsSettings.tlsFiles.compactMap { pathBelowData($0.path) } }

  private static let namesOfPostgreSQL: Set<Substring> = [
    "PG_VERSION", "base", "global", "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_multixact", "pg_notify",
    "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_subtrans", "pg_tblspc", "pg_twophase", "pg_wal",
    "pg_xact",
  ]

  static func isPostgreSQLs(_ name: String) -> Bool { namesOfPostgreSQL.contains(name.prefix { $0 != "/" }) }

  /// These top-level files describe one copy of the data, or one run of its server.
  private static let statePrefixes: [String] = [
    "afloat.", "afloat_marks", "autoprewarm.", "backup_label", "backup_manifest", "current_logfiles",
    "patroni.dynamic.json", "postgresql.auto.conf", "postmaster.", "tablespace_map",
  ]
  private static let triggerFiles: Set<String> = [
    "logrotate", "promote", "recovery.conf", "recovery.signal", "standby.signal",
  ]

  private static func isOperators(_ name: String) -> Bool {
    !isPostgreSQLs(name) && !triggerFiles.contains(name) && !statePrefixes.contains(where: name.hasPrefix)
  }

  /// The operator's files and directories at the top level. After an interrupted rewind, those here are the leader's.
  private var operatorsEntries: [String] {
    guard cluster.state.phase != .torn else { return [] }
    let others: [String] = ["lost+found", "pg_stat_tmp"] + attachments.map { String($0.prefix { $0 != "/" }) }
    return Files.entries(of: cluster.data).filter { name in
      let type: mode_t = (Files.status(of: "\(cluster.data)/\(name)")?.st_mode ?? 0) & S_IFMT
      return [S_IFREG, S_IFDIR].contains(type) && Self.isOperators(name) && !others.contains(name)
        && name != logDirectory
    }
  }

  /// If the data has a disk of its own, the operator's files have to be copied.
  func checkOperatorsFilesCanMove() throws(HookEnd) {
    let paths: [String] = operatorsEntries.map { "\(cluster.data)/\($0)" }
    try Files.makeOwnDirectory(aside)
    guard !paths.isEmpty, isOnOtherDisk(aside) else { return }
    let search: String = "! -type l ( ! -readable -o -type d ! -writable ! -empty ) -print -quit"
    let found: String = try cluster.runOnFiles("find", paths + search.split(separator: " ").map(String.init))
    if let path: Substring = found.split(separator: "\n").first {
      throw .notHere("Afloat cannot keep \(path) while it replaces the data: run chown postgres on it, or move it away")
    }
    try checkRoom([(aside, try size(of: paths))], for: "keeping your files from \(cluster.data)")
  }

  /// `prepareOddFiles` handles those that are left.
  func setOperatorsFilesAside() throws(HookEnd) {
    try checkOperatorsFilesCanMove()
    try setAside(
      operatorsEntries.filter { name in
        let path: String = "\(cluster.data)/\(name)"
        guard let mode: mode_t = Files.status(of: path)?.st_mode, mode & S_IFMT == S_IFDIR else {
          return access(path, R_OK) == 0
        }
        // Only a directory's writer can move it, and only its owner can change its mode.
        return chmod(path, mode & 0o7777 | 0o700) == 0 || access(path, W_OK) == 0
      })
  }

  private func isOnOtherDisk(_ path: String) -> Bool {
    Files.status(of: "\(cluster.data)/.")?.st_dev != Files.status(of: path)?.st_dev
  }

  private func size(of paths: [String]) throws(HookEnd) -> UInt64 {
    let lines: [Substring] = try cluster.runOnFiles("du", ["-sbc", "--"] + paths).split(separator: "\n")
    return lines.last.flatMap { UInt64($0.prefix(while: \.isNumber)) } ?? 0
  }

  /// Keeps something of the operator's that cannot stay in the data directory. Afloat never deletes it.
  private func displace(_ path: String, named name: String, because reason: String) throws(HookEnd) {
    let kept: String = "\(cluster.store)/displaced/\(Clock.unixNanoseconds / 1_000_000)/\(name)"
    try Files.makeOwnDirectory(Files.parent(of: kept))
    try moveAcrossDisks(path, to: kept)
    cluster.session.notify("moved \(cluster.data)/\(name) to \(kept), because \(reason)")
  }

  /// The data directory, the WAL directory and the tablespaces.
  private var places: [String] {
    (["", "pg_wal/"] + Files.entries(of: "\(cluster.data)/pg_tblspc").map { "pg_tblspc/\($0)/" })
      .map { "\(cluster.data)/\($0)" }.filter(Files.exists)
  }

  /// `pg_rewind` fails at root's `lost+found` on either node, so an empty one is made anew for the user postgres.
  func ownLostAndFound() {
    for path in places.map({ $0 + "lost+found" }) where access(path, R_OK) != 0 && rmdir(path) == 0 {
      mkdir(path, 0o700)
    }
  }

  /// `pg_rewind` handles only directories and regular files that it may write, and finds out too late. This makes all of them
  /// writable. Returns the links and special files that are not PostgreSQL's.
  func prepareOddFiles() throws(HookEnd) -> [String] {
    ownLostAndFound()
    let search: String = """
      -mindepth 1 -name lost+found -prune -o ( -uid \(geteuid()) ( -type d ! -perm -700 -o -type f ! -perm -600 ) \
      -exec chmod u+rwX {} ; , ( ! -type f ! -type d -o ! -writable -o ! -readable ) -prune -print0 )
      """
    let found: String = try cluster.runOnFiles("find", places + search.split(separator: " ").map(String.init))
    var others: [String] = []
    for path in Set(found.split(separator: "\0").map(String.init)) {
      let name: String = String(path.dropFirst(cluster.data.count + 1))
      switch (Files.status(of: path)?.st_mode ?? 0) & S_IFMT {
      case S_IFDIR:
        if rmdir(path) != 0 { throw .notHere(Files.refusal(of: path)) }
      case S_IFREG where Self.isPostgreSQLs(name) && access(path, R_OK) == 0: try keepCopy(of: path, as: path)
      case S_IFREG where Self.isOperators(name):
        try displace(path, named: name, because: "PostgreSQL's user may not read or write it")
      // `pg_rewind` fetches a missing file whole, or would have removed it.
      case S_IFREG: unlink(path)
      case _ where !Self.isPostgreSQLs(name): others.append(name)
      case S_IFLNK: break
      default: unlink(path)
      }
    }
    return others
  }

  /// A file that waits already is the node's own, and the one in its place is the leader's.
  func setAside(_ names: [String]) throws(HookEnd) {
    try Files.makeOwnDirectory(aside)
    for name in Set(names).sorted() {
      let (path, kept) = ("\(cluster.data)/\(name)", "\(aside)/\(Hexadecimal.text(name.utf8).uppercased())")
      if Files.status(of: path) != nil, Files.status(of: kept) == nil { try moveAcrossDisks(path, to: kept) }
    }
  }

  /// Does nothing while the data is being replaced.
  func putBackOwnFiles() throws(HookEnd) {
    guard cluster.state.phase != .torn, !isSwapping, cluster.hasData else { return }
    // A directory sorts before the files that belong into it.
    for entry in Files.entries(of: aside).sorted() {
      guard let bytes: [UInt8] = Hexadecimal.bytes(entry.lowercased()) else { continue }
      let name: String = String(decoding: bytes, as: UTF8.self)
      let (path, kept): (String, String) = ("\(cluster.data)/\(name)", "\(aside)/\(entry)")
      // An extension may keep its data in a directory, so the leader's one counts.
      if (Files.status(of: kept)?.st_mode ?? 0) & S_IFMT == S_IFDIR, Files.status(of: path) != nil {
        let isSame: Bool =
          Files.entries(of: kept).isEmpty
          || (try? cluster.runOnFiles("diff", ["-rq", "--no-dereference", "--", kept, path])) != nil
        if isSame {
          try cluster.remove([kept])
        } else {
          try displace(kept, named: name, because: "the leader's differs")
        }
        continue
      }
      try Files.makeOwnDirectory(Files.parent(of: path))
      try cluster.remove([path])
      try moveAcrossDisks(kept, to: path)
    }
  }

  /// After a crash one of the two places has the whole file.
  private func moveAcrossDisks(_ path: String, to other: String) throws(HookEnd) {
    if rename(path, other) != 0 {
      guard errno == EXDEV else { throw .tryAgain("\(SystemError("move \(path) to \(other)", code: errno))") }
      try cluster.remove(["\(other).new"])
      try cluster.runOnFiles("cp", ["--archive", "--", path, "\(other).new"])
      // PostgreSQL accepts a key that its group may read only from root.
      if let status: stat = Files.status(of: path), status.st_uid != geteuid(), status.st_mode & S_IFMT == S_IFREG {
        chmod("\(other).new", 0o600)
      }
      try cluster.runOnFiles("sync", ["--file-system", Files.parent(of: other)])
      try Files.move("\(other).new", to: other)
      try? Files.synchronizeDirectory(of: other)
      // A partly removed directory must not pass for the whole one.
      let discarded: String = "\(Files.parent(of: path))/afloat.moved"
      try cluster.remove([discarded])
      try Files.move(path, to: discarded)
      try? Files.synchronizeDirectory(of: path)
      try cluster.remove([discarded])
    }
    for changed in [other, path] { try? Files.synchronizeDirectory(of: changed) }
  }

  private var logDirectory: String? {
    cluster.settings.isOn("logging_collector") ? pathBelowData(cluster.settings["log_directory"] ?? "log") : nil
  }

  /// The logs tell why a former leader failed. The server must be stopped.
  func setLogsAside() {
    guard let name: String = logDirectory, !name.contains("/"), !Self.isPostgreSQLs(name),
      !Files.entries(of: "\(cluster.data)/\(name)").isEmpty
    else { return }
    let parent = "\(cluster.store)/logs"
    let kept = "\(parent)/\(Clock.unixNanoseconds / 1_000_000)"
    do throws(HookEnd) {
      try Files.makeOwnDirectory(parent)
      try cluster.remove(
        Files.entries(of: parent).sorted().dropLast(Self.maximumLogCount - 1).map { "\(parent)/\($0)" })
      // On another disk they may take a quarter of the free space.
      if isOnOtherDisk(parent) {
        try checkRoom([(parent, 4 * (try size(of: ["\(cluster.data)/\(name)"])))], for: "saving them")
      }
      try cluster.runOnFiles("mv", ["--no-target-directory", "--", "\(cluster.data)/\(name)", kept])
      cluster.session.notify("moved PostgreSQL's old log files to \(kept)")
    } catch {
      try? cluster.remove([kept])
      cluster.session.notify("could not save PostgreSQL's old log files before replacing the data: \(error.reason)")
    }
  }

  /// Nil for a path outside the data directory, and for one that leads by a link or a mount point.
  private func pathBelowData(_ value: String) -> String? {
    let path = value.hasPrefix("/") ? value : "\(cluster.data)/\(value)"
    guard let resolved = try? Files.resolved(path), resolved.hasPrefix("\(cluster.data)/") else { return nil }
    let name = String(resolved.dropFirst(cluster.data.count + 1))
    return attachments.contains { name == $0 || name.hasPrefix("\($0)/") } ? nil : name
  }
}
