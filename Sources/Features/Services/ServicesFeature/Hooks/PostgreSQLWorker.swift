// The process of PostgreSQL's hooks, seen from root. systemd starts it as the user postgres and outside the agent's sandbox, so it
// sees the files as the database does. Root only passes lines on, and touches no path that this user controls.

internal import FoundationEssentials
internal import Glibc
internal import Kernel
internal import PostgreSQL
internal import Primitives
internal import Services

final class PostgreSQLWorker {
  /// The hidden command of the process itself.
  static let command: String = "postgresql-worker"
  private static let maximumLineLength: Int = ServiceProgramRunner.maximumOutput

  /// An upgrade may have replaced the file of this process.
  static var program: String { get throws(SystemError) { try Files.ownExecutable().replacing(" (deleted)", with: "") } }

  private let unit: PostgreSQLUnit
  private let socket: FileDescriptor
  private var unread: [UInt8] = []

  /// - Parameter isAgents: the process replaces every earlier one of the agent, which may hang with the lock of the hooks.
  init(cluster: String, isAgents: Bool) throws(HookEnd) {
    let (version, name) = try HookTerms.cluster(named: cluster)
    guard geteuid() == 0 else { throw .nowhere("this program must run as root to start and stop PostgreSQL") }
    guard let user: passwd = getpwnam("postgres")?.pointee else {
      throw .notHere("the system user postgres does not exist: install the postgresql package")
    }
    let directory: String = PostgreSQLHooks.runDirectory(of: "\(version)-\(name)")
    let (path, prefix) = (
      "\(PostgreSQLHooks.runParent)/socket.\(getpid())",
      "afloat-postgresql-\(version)-\(name):\(isAgents ? "agent" : "once")"
    )
    let listener: Int32, program: String
    do throws(SystemError) {
      try Files.makeDirectories(PostgreSQLHooks.runParent, mode: 0o755)
      try Files.changeMode(PostgreSQLHooks.runParent, to: 0o755)
      if mkdir(directory, 0o700) == 0 || errno == EEXIST { lchown(directory, user.pw_uid, user.pw_gid) }
      let lock: String = PostgreSQLHooks.lockFile(of: "\(version)-\(name)")
      _ = try Files.openToAppend(lock, mode: 0o600)
      _ = (lchown(lock, user.pw_uid, user.pw_gid), chmod(lock, 0o600))
      program = try Self.program
      listener = try Self.listen(at: path)
    } catch { throw .tryAgain("\(error)") }
    defer { (_, _) = (close(listener), unlink(path)) }
    if isAgents {
      _ = try? PostgreSQLUnit.run("systemctl", ["kill", "--signal=KILL", "\(prefix)-*"])
      ManagedClusters.add(cluster)
    }
    // Without the default dependencies, the unit still serves the handover while the machine shuts down.
    let properties: [String] = [
      "User=postgres", "StandardInput=file:\(path)", "StandardOutput=file:\(path)", "StandardError=journal",
      "DefaultDependencies=no", "IgnoreOnIsolate=yes", "KillSignal=SIGKILL", "TimeoutStopSec=2", "LimitNOFILE=524288",
      "OOMPolicy=continue", "Description=Afloat, hooks of PostgreSQL \(version)/\(name)",
    ]
    try PostgreSQLUnit.run(
      "systemd-run",
      ["--quiet", "--collect", "--service-type=exec", "--unit=\(prefix)-\(Clock.monotonic.nanoseconds)"]
        + properties.map { "--property=\($0)" }
        + ["--", program, Self.command], within: .seconds(5))
    let accepted: Int32 = accept(listener, nil, nil)
    guard accepted >= 0 else { throw .tryAgain("systemd has not connected the hooks of PostgreSQL") }
    _ = fcntl(accepted, F_SETFD, FD_CLOEXEC)
    unit = PostgreSQLUnit(version: version, cluster: name)
    socket = FileDescriptor(owning: accepted)
  }

  /// systemd connects before it changes the user, so only root needs access.
  private static func listen(at path: String) throws(SystemError) -> Int32 {
    var address: sockaddr_un = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8.prefix($0.count - 1)) }
    let raw: Int32 = Glibc.socket(
      AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
    unlink(path)
    let bound: Int32 = withUnsafePointer(to: address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(raw, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) }
    }
    guard bound == 0, chmod(path, 0o600) == 0, Glibc.listen(raw, 1) == 0 else {
      defer { close(raw) }
      throw SystemError("listen at \(path)", code: errno)
    }
    return raw
  }

  /// Between two calls the process sends nothing but the end of its output.
  var hasEnded: Bool {
    var waiting: pollfd = pollfd(fd: socket.raw, events: Int16(POLLIN), revents: 0)
    return poll(&waiting, 1, 0) > 0
  }

  /// Returns the line of the `HookAnswer`, or nil if the process has ended. The agent limits the time.
  func call(_ line: [UInt8]) -> [UInt8]? {
    var next: [UInt8] = line
    while send(next + [10]), let response: [UInt8] = readLine() {
      guard let request = UnitRequest(rawValue: String(decoding: response, as: UTF8.self)) else { return response }
      next = Array((try? JSONEncoder().encode(unit.answer(request))) ?? Data())
    }
    return nil
  }

  /// The process stays until the replica's permit to connect has ended.
  func finish() {
    shutdown(socket.raw, Int32(SHUT_WR))
    _ = readLine()
  }

  private func send(_ bytes: [UInt8]) -> Bool {
    Glibc.send(socket.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count
  }

  private func readLine() -> [UInt8]? {
    var room: [UInt8] = [UInt8](repeating: 0, count: 16 << 10)
    while unread.count <= Self.maximumLineLength {
      if let end: Int = unread.firstIndex(of: 10) {
        defer { unread.removeSubrange(...end) }
        return Array(unread[..<end])
      }
      let count: Int = read(socket.raw, &room, room.count)
      guard count > 0 else { return nil }
      unread += room[..<count]
    }
    return nil
  }
}
