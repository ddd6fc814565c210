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
    case .demote: demote()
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
  /// may depend on that: a file system on the programs that use it.
  private func demote() -> HookResult {
    let deadline = Clock.monotonic + service.demoteTimeout
    var killed: [String] = []
    var left: [String] = []
    do throws(UnitFailure) {
      for (index, unit) in service.units.reversed().enumerated() {
        let now = Clock.monotonic
        let share = max(Self.leastShare, (deadline - now) / Int64(service.units.count - index))
        do throws(UnitFailure) { try systemd.run(["stop", unit], until: now + share) } catch {
          guard try isRunning(unit) else { continue }
          if try kill(unit) { killed.append(unit) } else { left.append(unit) }
        }
      }
    } catch {
      return HookResult(.retry, reason: error.reason)
    }
    if !left.isEmpty {
      return HookResult(.retry, reason: "\(left.joined(separator: ", ")) cannot be stopped, not even by SIGKILL")
    }
    mark.clear()
    return HookResult(
      .done,
      reason: killed.isEmpty
        ? "" : "\(killed.joined(separator: ", ")) did not stop in time (demote_timeout) and was killed")
  }

  /// True when it has ended. Its stop is still asked for, so systemd does not start it again.
  private func kill(_ unit: String) throws(UnitFailure) -> Bool {
    let deadline = Clock.monotonic + Self.patienceAfterKill
    while Clock.monotonic < deadline {
      _ = try? systemd.run(["kill", "--signal=KILL", unit], until: deadline)
      if try !isRunning(unit) { return true }
      Threads.sleep(.milliseconds(20))
    }
    return false
  }

  private func isRunning(_ unit: String) throws(UnitFailure) -> Bool {
    try systemd.look(at: [unit], within: service.timeout).contains(where: \.isRunning)
  }
}
