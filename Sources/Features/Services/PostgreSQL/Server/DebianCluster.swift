// One cluster of PostgreSQL as Debian keeps it: where its files are, whether it runs, and how Afloat reaches it and its peers.

internal import Glibc
internal import Kernel
internal import Primitives

struct DebianCluster {
  let terms: HookTerms
  let session: Session
  let account: Account
  let configuration: String
  /// As the files were when the hook began.
  let settings: ServerSettings
  /// That of the running server, also if the files name another one by now.
  let data: String
  let configuredData: String
  let port: String

  init(_ terms: HookTerms, _ session: Session) throws(HookEnd) {
    self.session = session
    self.terms = terms
    account = try Account("postgres")
    configuration = "/etc/postgresql/\(terms.version)/\(terms.cluster)"
    var settings = ServerSettings()
    guard settings.read("\(configuration)/postgresql.conf") else {
      throw .notHere(
        "there is no PostgreSQL cluster \(terms.version)/\(terms.cluster) on this node: "
          + "run pg_createcluster \(terms.version) \(terms.cluster), or set postgresql.cluster (see pg_lsclusters)"
      )
    }
    let named = settings["data_directory"] ?? "/var/lib/postgresql/\(terms.version)/\(terms.cluster)"
    configuredData = (try? Files.resolved(named)) ?? named
    let pidFile = settings["external_pid_file"] ?? "/run/postgresql/\(terms.version)-\(terms.cluster).pid"
    data = Self.runningDirectory(pidFile: pidFile, configuration: configuration) ?? configuredData
    settings.read("\(data)/postgresql.auto.conf")
    self.settings = settings
    port = settings["port"] ?? "5432"
  }

  private static func runningDirectory(pidFile: String, configuration: String) -> String? {
    guard let text = try? Files.read(pidFile, limit: 64),
      let pid = Int32(String(decoding: text.prefix { $0 > 32 }, as: UTF8.self)),
      let words = try? Files.read("/proc/\(pid)/cmdline").split(separator: 0),
      words.contains(where: { $0.elementsEqual("config_file=\(configuration)/postgresql.conf".utf8) })
    else { return nil }
    return try? Files.resolved("/proc/\(pid)/cwd")
  }

  var unit: String { "postgresql@\(terms.version)-\(terms.cluster).service" }
  var programs: String { "/usr/lib/postgresql/\(terms.version)/bin" }
  var wal: WALDirectory { WALDirectory(path: "\(data)/pg_wal") }
  /// For files that must outlast a rewind or a new copy.
  var store: String { "/var/lib/postgresql/afloat/\(terms.version)-\(terms.cluster)" }

  /// The postmaster, if it lives.
  var postmaster: Int32? {
    guard let pid = lines(of: "\(data)/postmaster.pid").first.flatMap({ Int32($0) }), pid > 1,
      let command = try? Files.read("/proc/\(pid)/comm"), command.starts(with: "postgres".utf8),
      // The number in a restored or stale file may belong to another cluster by now.
      (try? Files.resolved("/proc/\(pid)/cwd")).map({ $0 == data }) ?? true
    else { return nil }
    return pid
  }

  /// It was started as a follower, and may not answer yet. The file goes before the server becomes a leader.
  var runsAsFollower: Bool { postmaster != nil && Files.exists("\(data)/standby.signal") }

  /// starting, ready, standby or stopping.
  var serverStatus: String { lines(of: "\(data)/postmaster.pid").dropFirst(7).first?.filter(\.isLetter) ?? "" }

  var hasData: Bool { Files.exists("\(data)/global/pg_control") }

  // MARK: Parts

  var process: ServerProcess { ServerProcess(cluster: self) }
  var settingsFiles: SettingsFiles { SettingsFiles(cluster: self) }
  var roleAccess: RoleAccess { RoleAccess(cluster: self) }
  var slots: ReplicationSlots { ReplicationSlots(cluster: self) }
  var archive: WALArchive { WALArchive(cluster: self) }
  var dataCopy: DataCopy { DataCopy(cluster: self) }
  var checkHook: CheckHook { CheckHook(cluster: self) }
  var roles: RoleHooks { RoleHooks(cluster: self) }
  /// The data is from `pg_basebackup` or `pg_rewind`, and no server has started on it yet.
  var isNewBackup: Bool { Files.exists("\(data)/backup_label") }
  var supervision: Supervision { Supervision(cluster: self) }

  // MARK: Connections

  func connect() throws(HookEnd) -> Connection {
    let began = Clock.monotonic
    guard let postmaster else { throw .tryAgain("PostgreSQL is not running") }
    // A smart shutdown admits no client, and would wait for Afloat's own session.
    guard serverStatus != "stopping" else {
      session.disconnect()
      throw .tryAgain("PostgreSQL is shutting down")
    }
    do throws(HookEnd) {
      return try session.connection(to: postmaster) { () throws(HookEnd) in
        if roles.keepsSessionsWaiting {
          throw .tryAgain("a lock on a system catalog, replicated from the leader, blocks all new sessions")
        }
        return try connectAnew()
      }
    } catch {
      // Somebody may have dropped the database postgres. This session is not kept, since it would block CREATE DATABASE.
      guard Clock.monotonic < began + Session.promptRefusal, !roles.keepsSessionsWaiting,
        let other = try? connectAnew(to: "template1")
      else {
        throw error
      }
      return other
    }
  }

  /// The running server's own file names its port and socket, which may differ from the configuration until a restart.
  func connectAnew(to database: String = "postgres") throws(HookEnd) -> Connection {
    let running = lines(of: "\(data)/postmaster.pid")
    let (port, socket) =
      running.count > 4 && !running[4].isEmpty ? (running[3], running[4]) : (port, "/var/run/postgresql")
    return try Connection(
      [("host", socket), ("port", port), ("user", "postgres")]
        + Connection.session(version: terms.version, database: database, isSuperuser: true), as: account
    )
  }

  func peer(_ name: String) throws(HookEnd) -> Peer {
    let (node, address) = try terms.address(of: name)
    guard node != terms.node else { throw .nowhere("a node cannot replicate from itself") }
    return Peer(
      name: node, address: address, port: port, secret: terms.secret, version: terms.version, requiresTLS: requiresTLS)
  }

  /// A hook that an operator runs by hand keeps what the agent has set up.
  var requiresTLS: Bool { terms.requiresTLS ?? AccessRules(read(settingsFiles.accessFile) ?? []).requiresTLS }

  func connect(to peer: Peer) throws(HookEnd) -> Connection { try peer.connect() }

  /// A connection string for PostgreSQL's own programs, which call themselves `name` there.
  func access(to peer: Peer, as name: String, passwords: String? = nil) -> String {
    (peer.keywords + [("passfile", passwords ?? passwordFile), ("application_name", name), ("connect_timeout", "2")])
      .map { "\($0.0)=\($0.1)" }.joined(separator: " ")
  }

  /// The role that replicates.
  static let role = "afloat"
  var passwordFile: String { "\(configuration)/afloat.pass" }

  // MARK: Tools and files

  static let longestTool: TimeSpan = .seconds(7 * 24 * 3600)

  /// Runs a program of PostgreSQL as its user. The agent limits the time of a hook.
  func runTool(_ name: String, _ arguments: [String], within limit: TimeSpan = longestTool) throws(HookEnd) {
    try Self.run(
      "/usr/sbin/runuser", ["-u", "postgres", "--", "\(programs)/\(name)"] + arguments, within: limit,
      as: name)
  }

  /// Runs `cp`, `mkdir` or `rm` as PostgreSQL's user, who controls the links on the way.
  @discardableResult
  func runOnFiles(_ name: String, _ arguments: [String]) throws(HookEnd) -> String {
    let user = ["--reuid=\(account.id)", "--regid=\(account.group)", "--init-groups"]
    return try Self.run("/usr/bin/setpriv", user + [name] + arguments, within: .seconds(24 * 3600), as: name)
  }

  func remove(_ paths: [String]) throws(HookEnd) {
    // PostgreSQL's user cannot remove a file from a configuration directory of root.
    for path in paths where Files.parent(of: path) == configuration && Files.isRoots(configuration) { unlink(path) }
    // A command line has a limit, and a WAL directory has none.
    for first in stride(from: 0, to: paths.count, by: 1000) {
      try runOnFiles("rm", ["-rf", "--one-file-system", "--"] + paths[first...].prefix(1000))
    }
  }

  func makeDirectory(_ path: String) throws(HookEnd) {
    if !Files.exists(path) { try runOnFiles("mkdir", ["-p", "-m", "700", "--", path]) }
  }

  /// Returns the output. Throws with its end, unless the status is 0.
  @discardableResult
  static func run(_ path: String, _ arguments: [String], within limit: TimeSpan, as name: String? = nil) throws(HookEnd)
    -> String
  {
    let result: Program.Result
    do { result = try Program.run(path, arguments: arguments, limit: 1 << 20, timeout: limit) } catch {
      throw .tryAgain("\(error)")
    }
    if result.ending == .exited(0) { return String(decoding: result.output, as: UTF8.self) }
    let text = String(decoding: result.output.suffix(600), as: UTF8.self).split(separator: "\n").joined(separator: " ")
    throw .tryAgain(
      "\(name ?? "\(path) \(arguments.first ?? "")"): \(result.ending?.words ?? "took too long"): \(text)")
  }

  /// True if the file was another one before. `isTheirs`: it belongs to PostgreSQL's user.
  @discardableResult
  func write(_ path: String, _ text: String, mode: UInt32, isTheirs: Bool = false) throws(HookEnd) -> Bool {
    try write(path, Array(text.utf8), mode: mode, isTheirs: isTheirs)
  }

  @discardableResult
  func write(_ path: String, _ bytes: [UInt8], mode: UInt32, isTheirs: Bool = false) throws(HookEnd) -> Bool {
    // Root writes only into a configuration directory of its own, because PostgreSQL's user may have put links elsewhere.
    let isRoots = path.hasPrefix(configuration) && Files.isRoots(Files.parent(of: path))
    // A file that is right may have the wrong owner: a power cut came before the owner reached the disk.
    let hasOwner = !isTheirs || Files.status(of: path)?.st_uid == account.id
    if hasOwner, (try? Files.read(path)) == bytes { return false }
    defer { if isTheirs, isRoots { lchown(path, account.id, account.group) } }
    func replace() throws(SystemError) {
      unlink(path + ".new")
      try Files.replace(path, with: bytes, mode: mode)
    }
    do { if isRoots { try replace() } else { try account.acting(replace) } } catch { throw .tryAgain("\(error)") }
    return true
  }

  /// As PostgreSQL's user, for content that is written back.
  func read(_ path: String) -> [UInt8]? { account.acting { try? Files.read(path) } }

  func discard(_ path: String) { _ = account.acting { unlink(path) } }

  /// None if the file cannot be read.
  func lines(of path: String) -> [String] {
    let all = ((try? Files.read(path)) ?? []).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    return all.dropLast().map { String(decoding: $0, as: UTF8.self) }
  }
}

extension Files {
  /// The names in a directory; none if it cannot be read.
  static func entries(of directory: String) -> [String] { (try? names(in: directory)) ?? [] }

  /// Of a link itself.
  static func status(of path: String) -> stat? {
    var status = stat()
    return lstat(path, &status) == 0 ? status : nil
  }

  static func parent(of path: String) -> String { String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)]) }

  /// Whether root owns the directory, and no link leads to it.
  static func isRoots(_ directory: String) -> Bool {
    (try? resolved(directory)) == directory && status(of: directory)?.st_uid == 0
  }

  static func isLink(_ path: String) -> Bool { status(of: path).map { $0.st_mode & S_IFMT == S_IFLNK } ?? false }

  static func linkTarget(of path: String) -> String? {
    var room = [UInt8](repeating: 0, count: 4096)
    let count = room.withUnsafeMutableBytes { bytes in
      bytes.baseAddress.map { readlink(path, $0.assumingMemoryBound(to: CChar.self), bytes.count) } ?? -1
    }
    return count > 0 ? String(decoding: room[..<count], as: UTF8.self) : nil
  }

  /// The time since the last change.
  static func age(of path: String) -> TimeSpan? {
    status(of: path).map { .seconds(Clock.unixNanoseconds / 1_000_000_000 - Int64($0.st_mtim.tv_sec)) }
  }

  /// Nil if the directory does not exist.
  static func freeBytes(in directory: String) -> UInt64? {
    var volume = statvfs()
    return statvfs(directory, &volume) == 0 ? UInt64(volume.f_bavail) * UInt64(volume.f_frsize) : nil
  }
}
