// Hooks of `kind: unit`: units of systemd that run where the service leads, and nowhere else.

package import Control
internal import Kernel
internal import Primitives
package import Services

package final class UnitHooks: ServiceHooks {
  private let service: ServiceConfiguration
  private let mark: ServiceMark
  private let systemd: Systemd
  private static let leastShare = TimeSpan.milliseconds(100)
  private static let polls: BackOff = BackOff(from: .milliseconds(10), to: .milliseconds(100))
  /// Between two of its jobs, systemd runs none for a moment.
  private static let deadlockTimeout: TimeSpan = .milliseconds(500)
  private static let patienceAfterKill = TimeSpan.seconds(2)

  /// - Parameter systemctl: another program in tests.
  package init(_ service: ServiceConfiguration, runFolder: String, systemctl: String = "/usr/bin/systemctl") throws {
    self.service = service
    mark = ServiceMark(service: service.name, runFolder: runFolder)
    systemd = Systemd(path: systemctl, runner: try ServiceProgramRunner())
  }

  package func interrupt() { systemd.runner.interrupt() }

  package func run(_ hook: Hook, _ context: HookContext) -> HookResult {
    systemd.runner.begin()
    return switch hook {
    case .check: check()
    case .promote(let term): promote(term)
    case .demote: demote(isPatient: context.isPatient)
    case .follow, .sync, .rebuild, .restart: HookResult(.done)
    }
  }

  private func check() -> HookResult {
    let states: [UnitState]
    do throws(UnitFailure) { states = try systemd.look(at: service.units, within: service.timeout) } catch {
      return HookResult(.retry, reason: error.reason)
    }
    let term = mark.term
    let running = states.count(where: \.isRunning)
    let role: CopyReport.Role =
      if running == states.count || (running > 0 && term == nil) { .leader } else if term == nil { .follower } else {
        .stopped
      }
    let missing = states.compactMap(\.reasonNotToStart)
    let ended = role == .stopped ? states.filter { !$0.isRunning }.map { "\($0.name) is \($0.activity)" } : []
    let reason = (missing + ended + states.compactMap(\.warning)).joined(separator: "; ")
    return HookResult(
      missing.isEmpty ? .done : .refused,
      report: CopyReport(
        role: role, history: .withoutData(role == .leader ? term : nil), holdsUserData: false,
        isFit: missing.isEmpty && ended.isEmpty, reason: reason, process: role == .leader ? states.last?.process : nil),
      reason: reason)
  }

  /// Starts the units in their order.
  private func promote(_ term: Term) -> HookResult {
    let deadline = Clock.monotonic + service.timeout
    do {
      try mark.set(term)
      for unit in service.units {
        // systemd refuses to start a unit that has failed too often, also after hours.
        _ = try? systemd.run(["reset-failed", unit], until: deadline)
        try systemd.run(["start", unit], until: deadline)
      }
      let ended = try systemd.look(at: service.units, within: max(.seconds(1), deadline - Clock.monotonic)).filter {
        !$0.isRunning
      }
      guard let first = ended.first else { return HookResult(.done) }
      return HookResult(.retry, reason: "\(first.name) was started but is \(first.activity)\(first.hint)")
    } catch let failure as UnitFailure {
      return HookResult(.retry, reason: failure.reason)
    } catch {
      return HookResult(.retry, reason: "\(error)")
    }
  }

  /// Stops the units in the reverse order. One that takes longer than its share of the time is killed before the next one's turn, which
  /// may depend on that: a file system on the programs that use it. A patient stop leaves the timeouts to systemd.
  private func demote(isPatient: Bool) -> HookResult {
    let deadline = Clock.monotonic + (isPatient ? ServiceConfiguration.longestStop : service.demoteTimeout)
    var killed: [String] = []
    var result: HookResult = HookResult(.done)
    do throws(UnitFailure) {
      for (index, unit) in service.units.reversed().enumerated() {
        let now = Clock.monotonic
        let share = max(Self.leastShare, (deadline - now) / Int64(isPatient ? 1 : service.units.count - index))
        let late: [String] = try stop(unit, until: now + share, isPatient: isPatient)
        killed += late
        let left: [String] = try kill(late)
        if !left.isEmpty {
          throw UnitFailure(reason: "\(left.joined(separator: ", ")) cannot be stopped, not even by SIGKILL")
        }
      }
      mark.clear()
      if !killed.isEmpty {
        let limit: String = isPatient ? "TimeoutStopSec" : "demote_timeout"
        result.reason = "\(killed.joined(separator: ", ")) did not stop in time (\(limit)) and was killed"
      }
    } catch {
      result = HookResult(.retry, reason: error.reason)
    }
    result.killed = killed
    return result
  }

  /// Waits for the unit and for those that stop with it. Returns the ones that missed the deadline or their own timeout.
  private func stop(_ unit: String, until deadline: Instant, isPatient: Bool) throws(UnitFailure) -> [String] {
    let group: [UnitState] = try systemd.stopGroup(of: unit, within: service.timeout)
    let before: [UnitState] = group.filter(\.isRunning)
    // After a failed unmount, a unit is active and has no job.
    let required: Set<String> = UnitState.dependentMounts(in: group).union([unit])
    var forced: Set<String> = []
    let options: [String] = isPatient ? ["--no-block"] : []
    try? systemd.run(["stop", unit] + options, until: max(deadline, Clock.monotonic + Self.leastShare))
    var (pollCount, progressAt): (Int, Instant) = (0, Clock.monotonic)
    while true {
      let states: [UnitState] = try systemd.look(at: Set(before.map(\.name) + [unit]).sorted(), within: service.timeout)
      let busy: [UnitState] = states.filter { required.union(forced).contains($0.name) ? $0.isRunning : $0.isStopping }
      // Nothing below a file system that is still mounted may be stopped or killed.
      let refusing: [UnitState] = busy.filter { forced.contains($0.name) && !$0.isStopping }
      if !refusing.isEmpty || !busy.contains(where: \.isStopping) || Clock.monotonic >= deadline {
        let timedOut: [UnitState] = states.filter { state in
          state.hasTimedOut && !state.isRunning && before.contains { $0.name == state.name }
        }
        return ((refusing.isEmpty ? busy : refusing) + timedOut).map(\.name)
      }
      // At a shutdown, systemd stops file systems and sockets after the agent, so the two would wait for each other.
      if !isPatient || busy.contains(where: { $0.activity == "deactivating" })
        || !systemd.isStoppingOnlyAgent(within: service.timeout)
      {
        progressAt = Clock.monotonic
      } else if Clock.monotonic >= progressAt + Self.deadlockTimeout {
        let waiting: [String] = busy.filter(\.isStopping).map(\.name)
        // A forced stop ignores systemd's order, so the agent keeps it.
        let next: String =
          busy.first { $0.isStopping && !$0.precedes.contains(where: waiting.contains) }?.name ?? waiting[0]
        forced.insert(next)
        try? systemd.run(["stop", next, "--no-block", "--job-mode=ignore-dependencies"], until: deadline)
        progressAt = Clock.monotonic
      }
      Threads.sleep(Self.polls.delay(afterFailures: pollCount))
      pollCount += 1
    }
  }

  /// Returns the units that survive. Their stop is still asked for, so systemd does not start them again.
  /// With `SendSIGKILL=no`, a unit has processes left after its own timeout.
  private func kill(_ units: [String]) throws(UnitFailure) -> [String] {
    let deadline = Clock.monotonic + Self.patienceAfterKill
    var left: [String] = units
    while !left.isEmpty, Clock.monotonic < deadline {
      try? systemd.run(["kill", "--signal=KILL"] + left, until: deadline)
      left = try systemd.look(at: left, within: service.timeout).filter { $0.isRunning || $0.hasTasks }.map(\.name)
      if !left.isEmpty { Threads.sleep(.milliseconds(20)) }
    }
    return left
  }
}
