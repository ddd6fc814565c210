// Runs `archive_command` for WAL files that PostgreSQL's own archiver no longer sees, on a thread of its own.

internal import Kernel
internal import Primitives
internal import Synchronization

final class Archiver: Sendable {
  struct Job: Sendable {
    var name: String
    var path: String
    /// It is removed when the job is done.
    var marker: String
    /// Many commands refuse a file that the archive has already. True if there is reason to read a failure that way.
    var mayBeDuplicate: Bool
  }
  struct Failure: Sendable {
    var reason: String
    var marker: String
    /// Seconds since 1970.
    var firstAt: Int64
  }

  /// A command that takes longer is killed.
  private static let timeout = TimeSpan.seconds(600)
  private static let retryInterval = TimeSpan.seconds(5)
  /// After this many failures in a row the archive counts as unavailable until the next round.
  private static let maximumFailuresInARow = 8
  /// The command gets the server's environment, which is read only after the change of user. pgBackRest's asynchronous mode would
  /// wait for a `.ready` file.
  private static let script = """
    while IFS= read -rd '' pair; do [[ $pair == [A-Za-z_]*=* ]] && export "$pair"; done < "/proc/$1/environ"
    export PGBACKREST_ARCHIVE_ASYNC=n
    cd "$2" && exec /bin/sh -c "$3"
    """

  private struct State {
    var isRunning = false
    var isCancelled = false
    var nextAt = Instant(nanoseconds: .min)
    var failures: [String: Failure] = [:]
  }
  private let state = Mutex(State())

  var failures: [String: Failure] { state.withLock { $0.failures } }

  /// Does nothing while an earlier round runs.
  func start(_ jobs: [Job], command: String, data: String, postmaster: Int32, as account: Account) {
    let isFree = state.withLock { state in
      state.failures = state.failures.filter { failure in jobs.contains { $0.name == failure.key } }
      guard !jobs.isEmpty, !state.isRunning, Clock.monotonic >= state.nextAt else { return false }
      (state.isRunning, state.isCancelled) = (true, false)
      return true
    }
    guard isFree else { return }
    do {
      try Threads.start("archiver") { [self] in
        work(jobs, command: command, data: data, postmaster: postmaster, as: account)
        state.withLock { ($0.isRunning, $0.nextAt) = (false, Clock.monotonic + Self.retryInterval) }
      }
    } catch { state.withLock { $0.isRunning = false } }
  }

  /// Returns when no command reads WAL files any more.
  func stop() {
    state.withLock { $0.isCancelled = true }
    let deadline = Clock.monotonic + Self.timeout
    while state.withLock({ $0.isRunning }), Clock.monotonic < deadline { Threads.sleep(.milliseconds(20)) }
  }

  private func work(_ jobs: [Job], command: String, data: String, postmaster: Int32, as account: Account) {
    var inARow = 0
    // Files that keep failing must not hold up the others.
    let failed = failures
    for job in jobs.filter({ failed[$0.name] == nil }) + jobs.filter({ failed[$0.name] != nil })
    where inARow < Self.maximumFailuresInARow && !state.withLock({ $0.isCancelled }) {
      do throws(HookEnd) {
        try Self.run(command, job, data: data, postmaster: postmaster, within: Self.timeout)
        inARow = 0
      } catch {
        guard job.mayBeDuplicate else {
          inARow += 1
          let now = Clock.unixNanoseconds / 1_000_000_000
          state.withLock {
            $0.failures[job.name] = Failure(
              reason: error.reason, marker: job.marker, firstAt: $0.failures[job.name]?.firstAt ?? now)
          }
          continue
        }
      }
      account.acting { try? Files.remove(job.marker) }
    }
  }

  /// Runs `archive_command` or `restore_command` for one file.
  static func run(_ command: String, _ job: Job, data: String, postmaster: Int32, within limit: TimeSpan)
    throws(HookEnd)
  {
    let shell = ["/bin/bash", "-c", script, "archive", "\(postmaster)", data, expand(command, job)]
    try DebianCluster.run("/usr/sbin/runuser", ["-u", "postgres", "--"] + shell, within: limit, as: "archive_command")
  }

  /// As PostgreSQL does: `%p` is the path, `%f` the name, and `%%` a percent sign.
  static func expand(_ command: String, _ job: Job) -> String {
    var (text, rest) = ("", command[...])
    while let character = rest.popFirst() {
      let replacement = character == "%" ? ["p": job.path, "f": job.name, "%": "%"][rest.prefix(1)] : nil
      if replacement != nil { rest.removeFirst() }
      text += replacement ?? String(character)
    }
    return text
  }
}
