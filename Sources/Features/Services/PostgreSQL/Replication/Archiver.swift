// Runs `archive_command` for WAL files that PostgreSQL's own archiver no longer sees, on a thread of its own.

internal import Kernel
internal import Primitives
internal import Synchronization

final class Archiver: Sendable {
  struct Job: Sendable {
    var name: String
    var path: String
    /// They are removed when the job is done.
    var markers: [String]
    /// There is reason to take a failure for the refusal of a duplicate.
    var mayBeDuplicate: Bool
  }
  struct Commands: Sendable {
    var archive: String
    var restore: String?
    /// A file that the archive has.
    var known: String?
    var shell: ArchiveShell
  }
  struct Failure: Sendable {
    var reason: String
    var marker: String
    /// Seconds since 1970. Nil if the server's own archiver has failed since.
    var firstAt: Int64?
  }

  /// A command that takes longer is killed.
  private static let timeout = TimeSpan.seconds(600)
  private static let retryInterval = TimeSpan.seconds(5)
  /// After this many failures in a row the archive counts as unavailable until the next round.
  private static let maximumFailuresInARow = 8

  private struct State {
    var isRunning = false
    var isCancelled = false
    var nextAt = Instant(nanoseconds: .min)
    var failures: [String: Failure] = [:]
    var presumedDuplicates: [String] = []
  }
  private let state = Mutex(State())

  var failures: [String: Failure] { state.withLock { $0.failures } }

  /// The files that were given up without proof since the last call.
  func takePresumedDuplicates() -> [String] { state.withLock { exchange(&$0.presumedDuplicates, with: []) } }

  /// The archive was unavailable until this time, so earlier failures say nothing about single files.
  func forgetFailures(until time: Int64) {
    state.withLock { state in
      for (name, failure) in state.failures where failure.firstAt ?? .max <= time {
        state.failures[name]?.firstAt = nil
      }
    }
  }

  /// Does nothing while an earlier round runs.
  func start(_ jobs: [Job], _ commands: Commands) {
    let isFree = state.withLock { state in
      state.failures = state.failures.filter { failure in jobs.contains { $0.name == failure.key } }
      guard !jobs.isEmpty, !state.isRunning, Clock.monotonic >= state.nextAt else { return false }
      (state.isRunning, state.isCancelled) = (true, false)
      return true
    }
    guard isFree else { return }
    do {
      try Threads.start("archiver") { [self] in
        work(jobs, commands)
        state.withLock { ($0.isRunning, $0.nextAt) = (false, Clock.monotonic + Self.retryInterval) }
      }
    } catch { state.withLock { $0.isRunning = false } }
  }

  /// Returns when no command reads WAL files any more.
  func stop() {
    state.withLock { $0.isCancelled = true }
    retry(Self.timeout, every: 20) { state.withLock { !$0.isRunning } }
  }

  private func work(_ jobs: [Job], _ commands: Commands) {
    var inARow = 0
    // Files that keep failing must not hold up the others.
    let failed = failures
    for job in jobs.filter({ failed[$0.name] == nil }) + jobs.filter({ failed[$0.name] != nil })
    where inARow < Self.maximumFailuresInARow && !state.withLock({ $0.isCancelled }) {
      do throws(HookEnd) {
        try commands.shell.run(
          ArchiveShell.expand(commands.archive, name: job.name, path: job.path), within: Self.timeout)
        inARow = 0
      } catch {
        guard isDuplicate(job, commands) else {
          inARow += 1
          let now = Clock.unixNanoseconds / 1_000_000_000
          state.withLock {
            $0.failures[job.name] = Failure(
              reason: error.reason, marker: job.markers.joined(separator: " and "),
              firstAt: $0.failures[job.name]?.firstAt ?? now)
          }
          continue
        }
      }
      for marker in job.markers { try? Files.remove(marker) }
    }
  }

  /// Many commands refuse a file that the archive has already. A `restore_command` that works tells for sure.
  private func isDuplicate(_ job: Job, _ commands: Commands) -> Bool {
    func fetches(_ name: String, and condition: String = "true") -> Bool {
      guard let restore = commands.restore else { return false }
      let script = "(\(restore)\n) && \(condition); status=$?; rm -f %p; exit $status"
      let command = ArchiveShell.expand(script, name: name, path: "pg_wal/afloat.fetched")
      return (try? commands.shell.run(command, within: Self.timeout)) != nil
    }
    if fetches(job.name, and: "cmp -s %p '\(job.path)'") { return true }
    guard job.mayBeDuplicate else { return false }
    if commands.restore != nil {
      guard let known = commands.known, !fetches(known), !fetches(job.name) else { return false }
    }
    state.withLock { $0.presumedDuplicates.append(job.name) }
    return true
  }
}
