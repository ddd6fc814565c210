// The passwords that wait for their hash, as a pure value. Equal credentials share one job, and sources take turns.

package import Primitives

package struct PasswordQueue<Key: Equatable, Work, Waiter> {
  package enum Admission: Sendable { case queued, sourceIsFull, queueIsFull }

  private struct Job {
    let key: Key
    let work: Work
    let source: UInt64
    /// A source's next job belongs to the next round, so one source cannot hold up the others.
    let round: Int
    var waiters: [Waiter]
    var deadline: Instant
  }

  // A request beyond one of these limits is refused at once.
  package static var maximumJobCount: Int { 1024 }
  package static var maximumJobsPerSource: Int { 128 }
  package static var maximumWaiterCount: Int { 1024 }

  private var jobs: [Job] = []
  private var round = 0

  package init() {}

  package mutating func add(_ key: Key, _ work: Work, source: UInt64, waiter: Waiter, deadline: Instant) -> Admission {
    if let place = jobs.firstIndex(where: { $0.key == key }) {
      guard jobs[place].waiters.count < Self.maximumWaiterCount else { return .queueIsFull }
      jobs[place].waiters.append(waiter)
      jobs[place].deadline = deadline
      return .queued
    }
    guard jobs.count(where: { $0.source == source }) < Self.maximumJobsPerSource else { return .sourceIsFull }
    guard jobs.count < Self.maximumJobCount else { return .queueIsFull }
    let own = (jobs.last { $0.source == source }?.round ?? round) + 1
    jobs.append(Job(key: key, work: work, source: source, round: own, waiters: [waiter], deadline: deadline))
    return .queued
  }

  /// The job stays in the queue until `finish`. Jobs whose requests have timed out are dropped.
  package mutating func next(now: Instant) -> (key: Key, work: Work)? {
    jobs.removeAll { $0.deadline < now }
    guard let job = jobs.min(by: { $0.round < $1.round }) else { return nil }
    round = job.round
    return (job.key, job.work)
  }

  package mutating func finish(_ key: Key) -> [Waiter] {
    jobs.firstIndex { $0.key == key }.map { jobs.remove(at: $0).waiters } ?? []
  }
}
