// Debian's unit of one PostgreSQL cluster. Root does these few things for the unprivileged hooks, and takes no argument from them.

internal import Glibc
internal import Kernel
internal import PostgreSQL
internal import Primitives
internal import Services

struct PostgreSQLUnit {
  let version: Int
  let cluster: String

  private var name: String { "postgresql@\(version)-\(cluster).service" }

  func answer(_ request: UnitRequest) -> HookAnswer {
    do throws(HookEnd) {
      switch request {
      case .start: try start()
      case .yield: try yieldToSystemd()
      case .failure:
        try Self.run("systemctl", ["is-failed", name])
        let journal: String? = try? Self.run("journalctl", ["--unit=\(name)", "--lines=20", "--output=cat"])
        return HookAnswer(status: 0, output: journal ?? "")
      case .package: try requireInstalled()
      }
      return HookAnswer(status: 0)
    } catch { return HookAnswer(status: error.status, reason: error.reason) }
  }

  private func start() throws(HookEnd) {
    // Debian's unit waits for ever for a server that did not start.
    for words in [["kill", "--signal=KILL"], ["stop"], ["reset-failed"]] {
      _ = try? Self.run("systemctl", words + [name], within: .seconds(5))
    }
    // An operator who stops both units is about to work on the files.
    if Self.property("ActiveState", of: "afloat.service") == "deactivating" { throw .tryAgain("the agent is stopping") }
    try Self.run("systemctl", ["start", "--no-block", name], within: .seconds(5))
  }

  /// Afloat replaces systemd's stop after this time, and its start after the shorter one. A standby that runs is left alone anyway.
  private static let jobTimeout: TimeSpan = .seconds(10)
  private static let launchTimeout: TimeSpan = .seconds(3)
  /// Below `demote_timeout`. The next hook continues the wait.
  private static let jobWaitPerHook: TimeSpan = .seconds(2)

  /// Lets an operator's `systemctl restart` or `start` finish. Throws if it has waited, because the server's role is then unknown.
  private func yieldToSystemd() throws(HookEnd) {
    guard isStarting else { return }
    let deadline: Instant = Clock.monotonic + Self.jobWaitPerHook
    repeat { Threads.sleep(.milliseconds(100)) } while Clock.monotonic < deadline && isStarting
    throw .tryAgain("systemd is starting PostgreSQL")
  }

  /// A `restart` turns into a `start` once the server has stopped.
  private var isStarting: Bool {
    guard let job: Substring = Self.pendingJob(of: name), job != "stop",
      let microseconds = Self.property("StateChangeTimestampMonotonic", of: name).flatMap({ Int64($0) })
    else { return false }
    let age: TimeSpan = Clock.monotonic - Instant(nanoseconds: microseconds * 1_000)
    return age < (job == "start" ? Self.launchTimeout : Self.jobTimeout)
  }

  /// A server that starts between the package's stop and its new files would run the old program with the new libraries.
  private func requireInstalled() throws(HookEnd) {
    guard ["lock-frontend", "lock"].contains(where: { Self.isLocked("/var/lib/dpkg/\($0)") }) else { return }
    let package: String = "postgresql-\(version)"
    let state: String? = try? Self.run("dpkg-query", ["-W", "-f=${db:Status-Status}", package])
    if ["half-installed", "half-configured", "unpacked"].contains(state) {
      throw .tryAgain("waiting for dpkg to finish installing \(package)")
    }
  }

  private static func isLocked(_ path: String) -> Bool {
    let file: Int32 = open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    var lock: flock = flock()
    lock.l_type = Int16(F_WRLCK)
    return fcntl(file, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK
  }

  static func pendingJob(of unit: String) -> Substring? {
    (try? run("systemctl", ["list-jobs", "--no-legend", unit]))?.split(separator: " ").first {
      ["start", "restart", "stop"].contains($0)
    }
  }

  private static func property(_ name: String, of unit: String) -> Substring? {
    (try? run("systemctl", ["show", "--property=\(name)", "--value", unit]))?.prefix { !$0.isNewline }
  }

  @discardableResult
  static func run(_ program: String, _ arguments: [String], within limit: TimeSpan = .seconds(2)) throws(HookEnd)
    -> String
  {
    let result: Program.Result
    do {
      result = try Program.run("/usr/bin/\(program)", arguments: arguments, limit: 1 << 20, timeout: limit)
    } catch {
      throw .tryAgain("\(error)")
    }
    guard result.ending == .exited(0) else { throw HookEnd(result, of: program) }
    return String(decoding: result.output, as: UTF8.self)
  }
}
