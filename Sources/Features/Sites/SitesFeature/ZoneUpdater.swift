// Keeps another name server at this site's answers by RFC 2136. One update runs at a time, on a thread of its own.

internal import APIModel
internal import AgentKit
internal import Control
internal import DNSClient
internal import Kernel
internal import Logging
internal import Primitives
internal import Synchronization

final class ZoneUpdater: Sendable {
  struct Record: Equatable, Sendable {
    var name: DNSConfiguration.Name
    /// Nil: another site writes the name. This one only tries its key, or a wrong one would show at the failover.
    var target: DNSConfiguration.Target?
    /// The target is this site, which is fit.
    var isActive = false
  }

  /// A late update of the previous writer may have landed after ours, so each is sent once more after this time.
  private static let repeatAfter = TimeSpan.seconds(10)
  /// Later repetitions mend a server that has lost its journal.
  private static let refreshAfter = TimeSpan.seconds(300)
  /// A silent site may live behind a cut and write a worse answer, so the active one keeps repeating its own.
  private static let defendAfter = TimeSpan.seconds(3)

  private struct Job: Sendable {
    let record: Record
    var number: UInt64
    var due: Instant
    var isRepeat = false
    /// Its first success, and the first after a failure, are events.
    var isTold = false
    var backOff = BackOff(from: .seconds(1), to: .seconds(8))
    var fault: String?

    /// Updates go before trials.
    var urgency: (Int, Instant) { (record.target == nil ? 1 : 0, due) }
  }

  private struct State {
    var update: DNSConfiguration.Update?
    var epoch: [String] = []
    var isContested = false
    var jobs: [Job] = []
    var lastNumber: UInt64 = 0
    var isBusy = false
    var sent = 0
    var failed = 0
  }

  private let state = Mutex(State())
  private let user: String
  private let events: EventLog

  init(user: String, events: EventLog) {
    self.user = user
    self.events = events
  }

  var shown: APIDNS.Updates? {
    state.withLock { state in
      guard let update = state.update else { return nil }
      var shown = APIDNS.Updates(server: update.server.description)
      (shown.sent, shown.failed, shown.fault) = (state.sent, state.failed, state.jobs.compactMap(\.fault).first)
      return shown
    }
  }

  /// `records` are all that this node should have written. Another `epoch` writes them again, since a split may have
  /// given them a second writer. Call it often: it also starts the updates that are due.
  func want(_ records: [Record], at update: DNSConfiguration.Update?, epoch: [String], isContested: Bool) {
    let now = Clock.boot
    let next = state.withLock { state -> Job? in
      state.isContested = isContested
      if update != state.update { (state.update, state.jobs) = (update, []) }
      if exchange(&state.epoch, with: epoch) != epoch {
        for place in state.jobs.indices where state.jobs[place].fault == nil {
          state.lastNumber += 1
          (state.jobs[place].number, state.jobs[place].due, state.jobs[place].isRepeat) = (state.lastNumber, now, false)
        }
      }
      let before = state.jobs
      state.jobs.removeAll { !records.contains($0.record) }
      for record in records where update != nil && !state.jobs.contains(where: { $0.record == record }) {
        state.lastNumber += 1
        // An error stands until an update succeeds, or the status would be OK during the first try for a new target.
        let fault = before.first { $0.record.name == record.name }?.fault
        state.jobs.append(Job(record: record, number: state.lastNumber, due: now, fault: fault))
      }
      guard !state.isBusy, let job = state.jobs.filter({ $0.due <= now }).min(by: { $0.urgency < $1.urgency }) else {
        return nil
      }
      state.isBusy = true
      return job
    }
    guard let job = next, let update else { return }
    do {
      try Threads.start("dns update") { [self] in
        let (name, ttl) = (job.record.name.fullName, Int(job.record.name.ttl.milliseconds / 1_000))
        finish(
          job, update, ZoneUpdate.send(name: name, ttlSeconds: ttl, target: job.record.target, to: update, user: user))
      }
    } catch { finish(job, update, "\(error)") }
  }

  private func finish(_ job: Job, _ update: DNSConfiguration.Update, _ fault: String?) {
    var after = job
    (after.fault, after.isTold) = (fault, fault == nil)
    if fault != nil {
      after.due = Clock.boot + after.backOff.next()
    } else {
      (after.due, after.isRepeat) = (Clock.boot + (job.isRepeat ? Self.refreshAfter : Self.repeatAfter), true)
    }
    state.withLock { state in
      state.isBusy = false
      if fault == nil, state.isContested, job.record.isActive { after.due = Clock.boot + Self.defendAfter }
      if fault != nil { state.failed += 1 } else if job.record.target != nil { state.sent += 1 }
      if let place = state.jobs.firstIndex(where: { $0.number == job.number }) { state.jobs[place] = after }
    }
    let name = job.record.name
    if let fault, job.fault == nil {
      events.record("dns_update_failed", subject: name.name, cause: fault, level: .warning)
    } else if fault == nil, !job.isTold, let words = job.record.target {
      events.record(
        "dns_updated", subject: name.name, cause: "\(update.server) now resolves \(name.fullName) to \(words)")
    }
  }
}
