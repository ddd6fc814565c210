// Hooks that are programs: Afloat's own for PostgreSQL, and those of operators (`run:`).
// docs/reference/service-hooks.md is their contract.

package import Control
internal import FoundationEssentials
internal import Kernel
package import Primitives
package import Services
internal import Synchronization

package final class ProgramHooks: ServiceHooks {
  /// Context for the programs, besides their service.
  package struct Surroundings: Sendable {
    /// As for every program of operators: PATH, AFLOAT_NODE and AFLOAT_SOCKET.
    package var environment: ProgramEnvironment
    /// With their addresses.
    package var members: [NodeName: String]
    /// The agent's.
    package var runFolder: String

    package init(
      environment: ProgramEnvironment, members: [NodeName: String], runFolder: String
    ) {
      self.environment = environment
      self.members = members
      self.runFolder = runFolder
    }
  }

  /// A database of some terabytes takes hours.
  package static let rebuildLimit = TimeSpan.seconds(7 * 24 * 3600)
  /// A restart waits for a shutdown checkpoint.
  private static let restartLimit = TimeSpan.seconds(150)

  private let service: ServiceConfiguration
  private let surroundings: Surroundings
  private let program: any HookProgram
  private let mark: ServiceMark
  private let runner: ServiceProgramRunner
  /// By the last check. A service can also run without a promotion.
  private let wasLeader: Atomic<Bool>

  package init(
    _ service: ServiceConfiguration, _ program: any HookProgram, _ surroundings: Surroundings,
    runner: ServiceProgramRunner? = nil
  ) throws {
    self.program = program
    self.service = service
    self.surroundings = surroundings
    mark = ServiceMark(service: service.name, runFolder: surroundings.runFolder)
    self.runner = try runner ?? ServiceProgramRunner()
    wasLeader = Atomic(false)
  }

  package func interrupt() { runner.interrupt() }

  package func run(_ hook: Hook, _ context: HookContext) -> HookResult {
    runner.begin()
    let words = hook.words.split(separator: " ").map(String.init)
    guard let path = program.path(of: words[0]) else { return HookResult(.done) }
    if let refusal: String = refusal(of: hook, path) {
      let report = CopyReport(role: unsaidRole(isWell: false), isFit: false, reason: refusal)
      return HookResult(Files.exists(path) ? .refused : .retry, report: hook == .check ? report : nil, reason: refusal)
    }
    if case .promote(let term) = hook {
      do { try mark.set(term) } catch { return HookResult(.retry, reason: "\(error)") }
    }
    let environment = environment(hook, context)
    let end =
      program.staysRunning
      ? runner.call(path, HookCall(words: words, environment: environment), within: limit(of: hook))
      : runner.run(path, words, environment: environment, within: limit(of: hook), keepsOutput: hook == .check)
    if hook == .check { return checked(end, path) }
    let outcome = end.outcome(of: hook)
    if hook == .demote, outcome == .done {
      mark.clear()
      wasLeader.store(false, ordering: .relaxed)
    }
    // Afloat's own program looks at the copy after its work. Programs of operators print there whatever they like.
    let report = outcome == .done ? try? JSONDecoder().decode(CopyReport.self, from: Data(end.output)) : nil
    return HookResult(outcome, report: report, reason: end.isGood ? "" : end.reason(path, words[0], limit(of: hook)))
  }

  package func release(_ context: HookContext) -> HookResult {
    guard let path: String = program.path(of: "release") else { return HookResult(.done) }
    runner.begin()
    let call: HookCall = HookCall(words: ["release"], environment: environment(.check, context))
    let end: ServiceProgramEnd = runner.call(path, call, within: service.timeout)
    return end.isGood
      ? HookResult(.done, reason: end.lines.joined())
      : HookResult(.retry, reason: end.reason(path, "release", service.timeout))
  }

  /// Set if a user other than root could choose what the hook does.
  private func refusal(of hook: Hook, _ path: String) -> String? {
    guard let programs: ServiceConfiguration.Programs = service.programs else { return nil }
    let isRunning: Bool = mark.term != nil || wasLeader.load(ordering: .relaxed)
    // Two leaders would be worse.
    if hook == .demote, isRunning { return nil }
    // A node must not take over a service that it could start or stop only by such a hook.
    let others: [String] =
      isRunning ? [] : [programs.promote, programs.demote].filter { $0 != path && Files.exists($0) }
    for path in [path] + others {
      if let cause: String = surroundings.environment.refusal(ofHook: path) { return "cannot start \(path): \(cause)" }
    }
    return nil
  }

  private func limit(of hook: Hook) -> TimeSpan {
    switch hook {
    case .demote: service.demoteTimeout
    case .rebuild: Self.rebuildLimit
    case .restart: max(service.timeout, Self.restartLimit)
    default: service.timeout
    }
  }

  private func environment(_ hook: Hook, _ context: HookContext) -> [String] {
    var term = context.term
    if case .promote(let own) = hook { term = own }
    let members = surroundings.members.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
    var all = surroundings.environment.variables
    all += [
      "AFLOAT_SERVICE=\(service.name)", "AFLOAT_MEMBERS=\(members.joined(separator: ","))",
      "AFLOAT_TERM=\(term?.description ?? "")", "AFLOAT_PLANNED=\(context.isPlanned ? "yes" : "no")",
      "AFLOAT_ROLE=\(mark.term == nil ? "follower" : "leader")",
    ]
    return all + program.variables(context)
  }

  // MARK: What `check` says

  private func checked(_ end: ServiceProgramEnd, _ path: String) -> HookResult {
    var outcome = end.outcome(of: .check)
    var reason = end.isGood ? "" : end.reason(path, "check", service.timeout)
    var report: CopyReport
    if end.output.allSatisfy({ $0 <= 32 }) {
      // Without data, the exit status says it all.
      if service.hasCopies, end.isGood {
        outcome = .refused
        reason = "`\(path) check` must print the replica's state, such as {\"role\":\"follower\",\"position\":0}"
      }
      report = CopyReport(role: unsaidRole(isWell: end.isGood), isFit: reason.isEmpty)
    } else {
      do { report = try JSONDecoder().decode(CopyReport.self, from: Data(end.output)) } catch {
        return HookResult(.retry, reason: "`\(path) check` printed an invalid report: \(Self.words(error))")
      }
      if !report.reason.isEmpty { reason = report.reason }
      report.isFit = report.isFit && end.isGood
    }
    if !service.hasCopies { report.history = .withoutData(report.role == .leader ? mark.term : nil) }
    report.reason = reason
    wasLeader.store(report.role == .leader, ordering: .relaxed)
    var result = HookResult(outcome, report: report, reason: reason)
    result.findings = program.findings(in: end.output)
    return result
  }

  /// A follower has nothing that runs, so there is nothing to stop where it is not well.
  private func unsaidRole(isWell: Bool) -> CopyReport.Role {
    if service.hasCopies { return .stopped }
    return mark.term == nil ? .follower : isWell ? .leader : .stopped
  }

  private static func words(_ error: any Error) -> String {
    switch error as? DecodingError {
    case .keyNotFound(let key, _): "'\(key.stringValue)' is missing"
    case .typeMismatch(_, let context), .valueNotFound(_, let context):
      "'\(context.codingPath.first?.stringValue ?? "")': \(context.debugDescription)"
    case .dataCorrupted(let context): context.debugDescription
    default: "\(error)"
    }
  }
}

extension ServiceProgramEnd {
  fileprivate func outcome(of hook: Hook) -> HookOutcome {
    switch (way, hook) {
    case (.exited(0), _): .done
    case (.exited(3), .follow): .needsRebuild
    case (.exited(5), _), (.exited(6), _): .refused
    default: .retry
    }
  }

  /// The program's last output, or else the way it ended.
  fileprivate func reason(_ path: String, _ hook: String, _ limit: TimeSpan) -> String {
    let said = lines.joined(separator: " ")
    switch way {
    case .exited(let status): return said.isEmpty ? "\(path) \(hook): \(ProcessEnding.exited(status).words)" : said
    case .signalled(let signal): return "\(path) \(hook): \(signal)\(said.isEmpty ? "" : ": \(said)")"
    case .late:
      return
        "\(path) \(hook) took longer than \(limit.milliseconds) ms and was killed\(said.isEmpty ? "" : ": \(said)")"
    case .interrupted: return "\(path) \(hook) was killed: this node's leader lease has ended"
    case .notStarted(let cause): return cause
    }
  }
}
