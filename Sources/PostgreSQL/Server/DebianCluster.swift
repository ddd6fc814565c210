// One cluster of PostgreSQL as Debian keeps it: where its files are, whether it runs, and how it is started and stopped.

internal import Glibc
internal import Kernel
internal import Primitives

struct DebianCluster {
  let terms: HookTerms
  let session: Session
  let account: Account
  let configuration: String
  let data: String
  let port: String

  init(_ terms: HookTerms, _ session: Session) throws(HookEnd) {
    self.session = session
    self.terms = terms
    account = try Account("postgres")
    configuration = "/etc/postgresql/\(terms.version)/\(terms.cluster)"
    guard let bytes = try? Files.read("\(configuration)/postgresql.conf") else {
      throw .notHere(
        "there is no cluster \(terms.version)/\(terms.cluster): pg_createcluster \(terms.version) \(terms.cluster)")
    }
    let settings = ConfigurationText(String(decoding: bytes, as: UTF8.self))
    data = settings["data_directory"] ?? "/var/lib/postgresql/\(terms.version)/\(terms.cluster)"
    port = settings["port"] ?? "5432"
  }

  var unit: String { "postgresql@\(terms.version)-\(terms.cluster).service" }

  // MARK: The process

  /// The postmaster, if it lives.
  var postmaster: Int32? {
    guard let bytes = try? Files.read("\(data)/postmaster.pid"),
      let line = String(decoding: bytes, as: UTF8.self).split(separator: "\n").first, let pid = Int32(line), pid > 1,
      let command = try? Files.read("/proc/\(pid)/comm"), command.starts(with: "postgres".utf8)
    else { return nil }
    return pid
  }

  /// It was started as a follower, and may not answer yet. The file goes before the server becomes a leader.
  var runsAsFollower: Bool { postmaster != nil && Files.exists("\(data)/standby.signal") }

  var hasData: Bool { Files.exists("\(data)/global/pg_control") }

  func connect() throws(HookEnd) -> Connection {
    guard let postmaster else { throw .tryAgain("PostgreSQL is not running") }
    return try session.connection(to: postmaster, open: connectAnew)
  }

  func connectAnew() throws(HookEnd) -> Connection {
    try Connection(
      [("host", "/var/run/postgresql"), ("port", port), ("user", "postgres"), ("dbname", "postgres")], as: account)
  }

  func connect(to address: String) throws(HookEnd) -> Connection {
    let connection = try Connection(access(to: address) + [("dbname", "postgres")], as: account)
    session.provenSecret = terms.secret
    return connection
  }

  /// libpq's keywords for another member's server. A server that has lost power is missed within seconds.
  private func access(to address: String) -> [(String, String)] {
    [
      ("host", address), ("port", port), ("user", Self.role), ("passfile", passwordFile), ("gssencmode", "disable"),
      ("keepalives_idle", "2"), ("keepalives_interval", "1"), ("keepalives_count", "3"), ("tcp_user_timeout", "5000"),
    ]
  }

  /// The same for PostgreSQL's own programs, which call themselves `name` there.
  func access(to address: String, as name: String) -> String {
    (access(to: address) + [("application_name", name), ("connect_timeout", "2")]).map { "\($0.0)=\($0.1)" }
      .joined(separator: " ")
  }

  /// The role that replicates, and that carries the marks of the terms.
  static let role = "afloat"
  var passwordFile: String { "\(configuration)/afloat.pass" }

  /// Always as a follower: only `promote` makes a leader. Returns when it answers.
  func startFollowing() throws(HookEnd) {
    try killLeftovers()
    try finishSwap()
    try forgetLaterTimelines()
    try write("\(data)/standby.signal", "", mode: 0o600, isTheirs: true)
    // No write after a promotion is acknowledged alone before `sync` has said so.
    try setAcknowledging("ANY 1 (*)", isKnown: true)
    // Debian's unit waits for ever for a server that did not start.
    _ = try? run("/usr/bin/systemctl", ["kill", "--signal=KILL", unit], within: .seconds(5))
    _ = try? run("/usr/bin/systemctl", ["stop", unit], within: .seconds(5))
    _ = try? run("/usr/bin/systemctl", ["reset-failed", unit], within: .seconds(5))
    try run("/usr/bin/systemctl", ["start", "--no-block", unit], within: .seconds(5))
    try waitForAnswer()
  }

  func waitForAnswer() throws(HookEnd) {
    let deadline = Clock.monotonic + .seconds(20)
    var reason = "it did not start: see journalctl -u \(unit) and /var/log/postgresql"
    var lookAt = Clock.monotonic + .seconds(1)
    while Clock.monotonic < deadline {
      Threads.sleep(.milliseconds(20))
      guard postmaster != nil else {
        guard Clock.monotonic >= lookAt else { continue }
        if let failure = startFailure {
          throw .tryAgain("PostgreSQL does not start: \(failure) (journalctl -u \(unit))")
        }
        lookAt = Clock.monotonic + .milliseconds(500)
        continue
      }
      do throws(HookEnd) {
        _ = try connect()
        return
      } catch { reason = error.reason }
    }
    throw .tryAgain(reason)
  }

  /// The server's last complaints, once systemd has given up its unit.
  private var startFailure: String? {
    guard (try? run("/usr/bin/systemctl", ["is-failed", unit], within: .seconds(2))) != nil else { return nil }
    let journal = try? Program.run(
      "/usr/bin/journalctl", arguments: ["--unit=\(unit)", "--lines=20", "--output=cat"], limit: 1 << 20,
      timeout: .seconds(2))
    let complaints = String(decoding: journal?.output ?? [], as: UTF8.self).split(separator: "\n").filter { line in
      !line.contains("starting up")
        && ["FATAL:", "DETAIL:", " in file ", "Error: invalid"].contains { line.contains($0) }
    }
    let words = complaints.suffix(2).compactMap { $0.split(separator: ":  ", maxSplits: 1).last }
    return words.isEmpty ? "its unit has failed" : words.joined(separator: "; ")
  }

  /// Processes of this cluster, also those whose postmaster is gone: as long as one lives, no other server starts.
  private var processes: [Int32] {
    guard let folder = try? Files.resolved(data) else { return [] }
    return Files.entries(of: "/proc").compactMap { Int32($0) }.filter { pid in
      (try? Files.resolved("/proc/\(pid)/cwd")) == folder
        && (try? Files.read("/proc/\(pid)/comm"))?.starts(with: "postgres".utf8) ?? false
    }
  }

  private func killLeftovers() throws(HookEnd) {
    let deadline = Clock.monotonic + .seconds(2)
    while true {
      let left = processes
      if left.isEmpty { return }
      for pid in left { kill(pid, SIGKILL) }
      guard Clock.monotonic < deadline else {
        throw .tryAgain("process \(left[0]) of PostgreSQL does not end, not even by SIGKILL: its disk hangs")
      }
      Threads.sleep(.milliseconds(5))
    }
  }

  /// In order, a leader's followers get everything first. Otherwise it ends at once, and replays at its next start.
  func stop(inOrder: Bool) throws(HookEnd) {
    guard let pid = postmaster else { return }
    kill(pid, inOrder ? SIGINT : SIGQUIT)
    // Otherwise it was stopped, or waits for a disk.
    if !waitForEnd(inOrder ? .seconds(10) : .seconds(2)) { try killLeftovers() }
  }

  private func waitForEnd(_ limit: TimeSpan) -> Bool {
    let deadline = Clock.monotonic + limit
    while postmaster != nil {
      if Clock.monotonic >= deadline { return false }
      Threads.sleep(.milliseconds(5))
    }
    return true
  }

  // MARK: Tools and files

  /// Runs a program of PostgreSQL as its user. The agent limits the time.
  func runTool(_ name: String, _ arguments: [String]) throws(HookEnd) {
    let tool = "/usr/lib/postgresql/\(terms.version)/bin/\(name)"
    try run("/usr/sbin/runuser", ["-u", "postgres", "--", tool] + arguments, within: .seconds(7 * 24 * 3600))
  }

  /// Throws with what it printed, unless it ends with 0.
  func run(_ path: String, _ arguments: [String], within limit: TimeSpan) throws(HookEnd) {
    do {
      let result = try Program.run(path, arguments: arguments, limit: 1 << 20, timeout: limit)
      if result.ending == .exited(0) { return }
      let text = String(decoding: result.output.suffix(600), as: UTF8.self).split(separator: "\n").joined(
        separator: " ")
      throw HookEnd.tryAgain("\(path) \(arguments.first ?? ""): \(result.ending?.words ?? "took too long"): \(text)")
    } catch let end as HookEnd {
      throw end
    } catch {
      throw .tryAgain("\(error)")
    }
  }

  /// True if the file was another one before. `isTheirs`: it belongs to PostgreSQL's user.
  @discardableResult
  func write(_ path: String, _ text: String, mode: UInt32, isTheirs: Bool = false) throws(HookEnd) -> Bool {
    // Also of a file that is right already: a power cut may have come before its owner reached the disk.
    defer { if isTheirs { lchown(path, account.id, account.group) } }
    if let now = try? Files.read(path), now == Array(text.utf8) { return false }
    do { try Files.replace(path, with: Array(text.utf8), mode: mode) } catch { throw .tryAgain("\(error)") }
    return true
  }
}

/// `name = 'value'` lines of postgresql.conf.
struct ConfigurationText {
  private var values: [String: String] = [:]

  init(_ text: String) {
    for line in text.split(whereSeparator: \.isNewline) {
      let parts = line.split(separator: "=", maxSplits: 1)
      guard parts.count == 2, !line.hasPrefix("#") else { continue }
      let name = parts[0].filter { !$0.isWhitespace }
      let rest = parts[1].drop { $0.isWhitespace }
      values[name.lowercased()] =
        rest.first == "'"
        ? String(rest.dropFirst().prefix { $0 != "'" }) : String(rest.prefix { !$0.isWhitespace && $0 != "#" })
    }
  }

  subscript(name: String) -> String? { values[name] }
}
