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
      case .job: return HookAnswer(status: 0, output: job)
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
      _ = try? Self.run("systemctl", words + [name])
    }
    // An operator who stops both units is about to work on the files.
    if Self.property("ActiveState", of: "afloat.service") == "deactivating" { throw .tryAgain("the agent is stopping") }
    try Self.run("systemctl", ["start", "--no-block", name])
  }

  /// A `restart` turns into a `start` once the server has stopped.
  private var job: String {
    guard let job: Substring = Self.pendingJob(of: name), job != "stop",
      let microseconds = Self.property("StateChangeTimestampMonotonic", of: name).flatMap({ Int64($0) })
    else { return "" }
    return "\(job) \((Clock.monotonic - Instant(nanoseconds: microseconds * 1_000)).milliseconds)"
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
  static func run(_ program: String, _ arguments: [String]) throws(HookEnd) -> String {
    let result: Program.Result
    do {
      result = try Program.run("/usr/bin/\(program)", arguments: arguments, limit: 1 << 20, timeout: .seconds(5))
    } catch {
      throw .tryAgain("\(error)")
    }
    guard result.ending == .exited(0) else { throw HookEnd(result, of: program) }
    return String(decoding: result.output, as: UTF8.self)
  }
}
