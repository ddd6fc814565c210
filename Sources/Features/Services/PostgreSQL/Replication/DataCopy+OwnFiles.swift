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

  static func isPostgreSQLs(_ name: String) -> Bool {
    let top: Substring = name.prefix { $0 != "/" }
    return ["base", "global", "PG_VERSION"].contains(top)
      || top.hasPrefix("pg_") && !["pg_log", "pg_stat_tmp"].contains(top) && !top.contains(".")
  }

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

  /// Sets the operator's readable files at the top level aside.
  func setOperatorsFilesAside() throws(HookEnd) {
    let files: [(name: String, status: stat)] = Files.entries(of: cluster.data).compactMap { name in
      let path: String = "\(cluster.data)/\(name)"
      guard Self.isOperators(name), let status: stat = Files.status(of: path), status.st_mode & S_IFMT == S_IFREG,
        access(path, R_OK) == 0
      else { return nil }
      return (name, status)
    }
    try Files.makeOwnDirectory(aside)
    let device: dev_t? = Files.status(of: aside)?.st_dev
    let bytes: UInt64 = files.filter { $0.status.st_dev != device }.reduce(0) { $0 + UInt64($1.status.st_size) }
    if bytes > 0 { try checkRoom([(aside, bytes)], for: "keeping your files from \(cluster.data)") }
    // After an interrupted rewind, the files here are the leader's.
    if cluster.state.phase != .torn { try setAside(files.map(\.name)) }
  }

  /// Sets the top-level directories aside that are neither PostgreSQL's nor its logs.
  func setOperatorsDirectoriesAside() throws(HookEnd) {
    guard cluster.state.phase != .torn else { return }
    let others: [String] = ["lost+found", "pg_stat_tmp", logDirectory].compactMap(\.self) + attachments
    for name in Files.entries(of: cluster.data) where Self.isOperators(name) && !others.contains(name) {
      guard !Files.entries(of: "\(cluster.data)/\(name)").isEmpty else { continue }
      try Files.makeOwnDirectory(aside)
      try checkRoom(toMove: name, into: aside, for: "keeping your directory \(cluster.data)/\(name)")
      try setAside([name])
    }
  }

  private func checkRoom(toMove name: String, into parent: String, times factor: UInt64 = 1, for purpose: String)
    throws(HookEnd)
  {
    guard Files.status(of: cluster.data)?.st_dev != Files.status(of: parent)?.st_dev else { return }
    let used: Substring = try cluster.runOnFiles("du", ["-sb", "\(cluster.data)/\(name)"]).prefix(while: \.isNumber)
    try checkRoom([(parent, factor * (UInt64(used) ?? 0))], for: purpose)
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
        let isSame: Bool = (try? cluster.runOnFiles("diff", ["-rq", "--no-dereference", "--", kept, path])) != nil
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
      try cluster.remove([path])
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
      try checkRoom(toMove: name, into: parent, times: 4, for: "saving them")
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
