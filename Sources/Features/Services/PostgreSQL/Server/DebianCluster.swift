// One cluster of PostgreSQL as Debian keeps it: where its files are, whether it runs, and how Afloat reaches it and its peers.

internal import Glibc
package import Kernel
internal import Primitives

struct DebianCluster {
  let terms: HookTerms
  let session: Session
  let configuration: String
  /// As the files were when the hook began.
  let settings: ServerSettings
  /// That of the running server, also if the files name another one by now.
  let data: String
  let configuredData: String
  let port: String
  let stateFile: StateFile

  init(_ terms: HookTerms, _ session: Session) throws(HookEnd) {
    self.session = session
    self.terms = terms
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
    // A copy that somebody starts with the same configuration overwrites that file.
    let own: String? = Self.runningDirectory(pidFile: "\(configuredData)/postmaster.pid", configuration: configuration)
    data =
      own == configuredData
      ? configuredData : Self.runningDirectory(pidFile: pidFile, configuration: configuration) ?? configuredData
    settings.read("\(data)/postgresql.auto.conf")
    self.settings = settings
    port = settings["port"] ?? "5432"
    stateFile = session.stateFile(in: "/var/lib/postgresql/afloat/\(terms.version)-\(terms.cluster)")
  }

  /// With the files as they are now.
  var reread: DebianCluster { get throws(HookEnd) { try DebianCluster(terms, session) } }

  private static func runningDirectory(pidFile: String, configuration: String) -> String? {
    guard let text = try? Files.read(pidFile, limit: 8_192),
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
  var store: String { stateFile.directory }
  var state: StoredState { stateFile.value }
  var runDirectory: String { PostgreSQLHooks.runDirectory(of: "\(terms.version)-\(terms.cluster)") }

  /// The postmaster, if it lives.
  var postmaster: Int32? {
    guard let pid = Files.lines(of: "\(data)/postmaster.pid").first.flatMap({ Int32($0) }), pid > 1,
      let command = try? Files.read("/proc/\(pid)/comm"), command.starts(with: "postgres".utf8), kill(pid, 0) == 0,
      // The number in a restored or stale file may belong to another cluster by now.
      (try? Files.resolved("/proc/\(pid)/cwd")).map({ $0 == data }) ?? true
    else { return nil }
    return pid
  }

  /// It runs as a standby, and may not respond yet. A primary has the signal file too, and ignores it until its next start.
  var runsAsFollower: Bool {
    guard postmaster != nil, Files.exists(standbySignal) else { return false }
    // The control file is that of the previous run until the server has started.
    return !["ready", "stopping"].contains(serverStatus) || ControlFile(in: data)?.isOfPrimary == false
  }
  var runsAsPrimary: Bool { postmaster != nil && serverStatus == "ready" && ControlFile(in: data)?.isOfPrimary == true }
  var standbySignal: String { "\(data)/standby.signal" }

  /// starting, ready, standby or stopping.
  var serverStatus: String { Files.lines(of: "\(data)/postmaster.pid").dropFirst(7).first?.filter(\.isLetter) ?? "" }

  var hasData: Bool { Files.exists("\(data)/global/pg_control") }

  // MARK: Parts

  var process: ServerProcess { ServerProcess(cluster: self) }
  var settingsFiles: SettingsFiles { SettingsFiles(cluster: self) }
  var tls: ServerTLS { ServerTLS(cluster: self) }
  var roleAccess: RoleAccess { RoleAccess(cluster: self) }
  var slots: ReplicationSlots { ReplicationSlots(cluster: self) }
  var archive: WALArchive { WALArchive(cluster: self) }
  var dataCopy: DataCopy { DataCopy(cluster: self) }
  var checkHook: CheckHook { CheckHook(cluster: self) }
  var roles: RoleHooks { RoleHooks(cluster: self) }
  /// The data is from `pg_basebackup` or `pg_rewind`, and no server has started on it yet.
  var isNewBackup: Bool { Files.exists("\(data)/backup_label") }
  var starts: StartMode { StartMode(cluster: self) }
  var names: ReplicaNames { ReplicaNames(members: Array(terms.members.keys)) }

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
      else { throw error }
      return other
    }
  }

  /// The running server's own file names its port and socket, which may differ from the configuration until a restart.
  func connectAnew(to database: String = "postgres") throws(HookEnd) -> Connection {
    let running = Files.lines(of: "\(data)/postmaster.pid")
    let (port, socket) =
      running.count > 4 && !running[4].isEmpty ? (running[3], running[4]) : (port, "/var/run/postgresql")
    return try Connection(
      [("host", socket), ("port", port), ("user", "postgres")]
        + Connection.session(version: terms.version, database: database, isSuperuser: true))
  }

  /// This node's own server is among them.
  var members: [Peer] {
    terms.members.map {
      Peer(
        name: $0, address: $1, port: port, secret: terms.secret, version: terms.version,
        requiresTLS: !terms.withoutTLS.contains($0))
    }
  }
  var peers: [Peer] { members.filter { $0.name != terms.node } }

  func peer(_ name: String) throws(HookEnd) -> Peer {
    if let peer: Peer = peers.first(where: { $0.name.text == name }) { return peer }
    throw .nowhere(name == terms.node.text ? "a node cannot replicate from itself" : "\(name) is not a member")
  }

  var accessRules: AccessRules { AccessRules((try? Files.read(settingsFiles.accessFile)) ?? []) }

  /// A connection string for PostgreSQL's own programs, which call themselves `name` there.
  func access(to peer: Peer, as name: String, passwords: String? = nil) -> String {
    (peer.keywords + [("passfile", passwords ?? passwordFile), ("application_name", name), ("connect_timeout", "2")])
      .map { "\($0.0)=\($0.1)" }.joined(separator: " ")
  }

  /// The role that replicates.
  static let role = "afloat"
  var passwordFile: String { "\(configuration)/afloat.pass" }
  /// Until a hook has given the server a role, the cluster is not Afloat's to change.
  var isManaged: Bool { Files.exists(passwordFile) }

  // MARK: Tools and files

  static let longestTool: TimeSpan = .seconds(7 * 24 * 3600)

  /// Runs a program of PostgreSQL. The agent limits the time of a hook.
  func runTool(_ name: String, _ arguments: [String], within limit: TimeSpan = longestTool) throws(HookEnd) {
    try Self.run("\(programs)/\(name)", arguments, within: limit, as: name)
  }

  /// Runs a program such as `cp` or `rm`, and returns its output.
  @discardableResult
  func runOnFiles(_ name: String, _ arguments: [String]) throws(HookEnd) -> String {
    try Self.run("/usr/bin/env", [name] + arguments, within: .seconds(24 * 3600), as: name)
  }

  func remove(_ paths: [String]) throws(HookEnd) {
    // A command line has a limit, and a WAL directory has none.
    for first in stride(from: 0, to: paths.count, by: 1000) {
      try runOnFiles("rm", ["-rf", "--one-file-system", "--"] + paths[first...].prefix(1000))
    }
  }

  /// Returns the output. Throws with its end, unless the status is 0.
  @discardableResult
  static func run(_ path: String, _ arguments: [String], within limit: TimeSpan, as name: String? = nil) throws(HookEnd)
    -> String
  {
    let result = try retriable { try Program.run(path, arguments: arguments, limit: 1 << 20, timeout: limit) }
    if result.ending == .exited(0) { return String(decoding: result.output, as: UTF8.self) }
    throw HookEnd(result, of: name ?? "\(path) \(arguments.first ?? "")")
  }

  /// True if the file had another content before.
  @discardableResult
  func write(_ path: String, _ text: String, mode: UInt32 = 0o600) throws(HookEnd) -> Bool {
    try Files.update(path, with: Array(text.utf8), mode: mode)
  }
}

extension HookEnd {
  package init(_ failure: Program.Result, of name: String) {
    let text = String(decoding: failure.output.suffix(600), as: UTF8.self).split(separator: "\n").joined(separator: " ")
    self = .tryAgain("\(name): \(failure.ending?.words ?? "took too long"): \(text)")
  }
}
