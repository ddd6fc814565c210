// Runs the `check` requirements on the thread of `RequirementLoop`. The probes, and the rules for rise and fall, are those of pools.

internal import AgentKit
internal import Control
internal import Health
internal import Kernel
internal import Primitives
internal import Probes
internal import TLS

final class OwnChecks {
  /// The loop passes on the events from this token upwards.
  static let firstToken: UInt64 = CheckSockets.tokens.lowerBound

  private struct Entry {
    var probe: HealthProbe
    var health: HealthState
    /// Of the present run.
    var token: UInt64 = 0

    var due: Instant { probe.isRunning ? probe.deadline : health.nextCheck }
  }

  private let sockets: CheckSockets = CheckSockets()
  private let threads: ScriptRuns
  private let memory: ProbeMemory = ProbeMemory()
  private var entries: [OwnCheck: Entry] = [:]
  private var lastToken: UInt64 = 0

  init(user: String) { threads = ScriptRuns { LoginProgram.ask($0, as: user) } }

  var nextDue: Instant { entries.values.map(\.due).min() ?? .distantFuture }

  /// A check whose settings change keeps its verdict until its results say otherwise.
  func adopt(_ wanted: [OwnCheck], now: Instant) {
    var before: [OwnCheck: Entry] = exchange(&entries, with: [:])
    for check in wanted { entries[check] = before.removeValue(forKey: check) }
    for check in wanted where entries[check] == nil {
      let settings: HealthSettings = HealthSettings(check.settings)
      var health: HealthState =
        before.first { $0.key.words == check.words }?.value.health
        ?? HealthState(settings: settings, now: now, seed: lastToken)
      health.adopt(settings, now: now)
      entries[check] = Entry(probe: probe(for: check), health: health)
    }
    for var entry in before.values { entry.probe.close() }
  }

  /// Starts the checks that are due, and ends the late ones.
  func step(_ poller: borrowing Poller, now: Instant) {
    threads.reap()
    for (check, var entry) in entries where now >= entry.due {
      var outcome: CheckOutcome? = entry.probe.isRunning ? entry.probe.timedOut() : entry.probe.start(now: now)
      if outcome == nil {
        lastToken += 1
        entry.token = lastToken
        do { try entry.probe.watch(poller, lastToken) } catch { outcome = .notMade(error.cause) }
      }
      store(entry, of: check, outcome, now)
    }
  }

  func handle(_ event: PolledEvent, now: Instant) {
    let tokens: [UInt64?] = event.token == ScriptRuns.token ? threads.takeAll() : [sockets.owner(of: event.token)]
    for (check, var entry) in entries where entry.probe.isRunning && tokens.contains(entry.token) {
      let outcome: CheckOutcome? = entry.probe.advance(event.readiness, now: now, memory)
      store(entry, of: check, outcome, now)
    }
  }

  /// Without the checks that have no result yet. A pass has no time in its words, so it is news only once.
  var answers: [OwnCheck: RequirementAnswer] {
    entries.filter { !$0.value.health.lastCheck.isEmpty }.mapValues { entry in
      let (met, isChanging): (Bool, Bool) = (entry.health.verdict == .up, entry.health.streak > 0)
      let words: String = met != isChanging ? "it passes" : entry.health.lastCheck
      return RequirementAnswer(met: met, cause: words + (isChanging ? " (\(entry.health.streak) in a row)" : ""))
    }
  }

  private func store(_ entry: consuming Entry, of check: OwnCheck, _ outcome: CheckOutcome?, _ now: Instant) {
    if var outcome {
      entry.probe.close()
      // As for a script that cannot be started, an earlier pass must not keep the VIP here.
      if case .notMade(let cause?) = outcome { outcome = .failure(cause) }
      _ = entry.health.handle(outcome, now: now)
    }
    entries[check] = entry
  }

  private func probe(for check: OwnCheck) -> HealthProbe {
    let server: ServerConfiguration = ServerConfiguration(name: "", endpoint: check.endpoint)
    let pool: PoolConfiguration = PoolConfiguration(
      name: "", balance: .first, affinity: .none, servers: [server], check: check.settings)
    sockets.vault.prepare([pool])
    var pattern: BodyPattern?
    if case .http(_, _, _, let expected) = check.settings.kind {
      pattern = expected.bodyPattern.flatMap(BodyPattern.init)
    }
    return HealthProbe(server, pool, pattern, scripts: threads, sockets: sockets)
  }
}
