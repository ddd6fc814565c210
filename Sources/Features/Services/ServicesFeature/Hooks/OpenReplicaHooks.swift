// `open_replicas`: the ports stay open only while the hooks keep reporting a replica. They are shut before a promotion begins, so
// clients still reach a primary only under its lease.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Services
internal import Settings
internal import Synchronization

/// By service: the time of a promotion that may still take effect, although its hook has failed. It outlasts reloads.
final class PendingPromotions: Sendable {
  /// A database that streams this long after a failed promotion will stay a replica.
  private static let longestDelay: TimeSpan = .seconds(60)

  private let began: Mutex<[String: Instant]> = Mutex([:])

  func contains(_ service: String) -> Bool { began.withLock { $0[service] != nil } }
  func add(_ service: String) { began.withLock { $0[service] = Clock.monotonic } }

  func note(_ report: CopyReport, of service: String) {
    began.withLock { all in
      guard let time: Instant = all[service] else { return }
      if report.role != .follower || report.isStreaming && Clock.monotonic - time > Self.longestDelay {
        all[service] = nil
      }
    }
  }
}

struct OpenReplicaHooks: ServiceHooks {
  let name: String
  let hooks: any ServiceHooks
  let promotions: PendingPromotions
  let context: FeatureContext

  func run(_ hook: Hook, _ hookContext: HookContext) -> HookResult {
    if case .promote = hook {
      promotions.add(name)
      context.controls.openReplica(of: name, for: .zero)
    }
    let result: HookResult = hooks.run(hook, hookContext)
    guard let report: CopyReport = result.report else { return result }
    promotions.note(report, of: name)
    guard let service: ServiceConfiguration = context.board.configuration.services.first(where: { $0.name == name }),
      service.openReplicas
    else { return result }
    let isOpen: Bool = report.role == .follower && !promotions.contains(name)
    context.controls.openReplica(of: name, for: isOpen ? service.every + service.timeout : .zero)
    return result
  }

  func release(_ hookContext: HookContext) -> HookResult { hooks.release(hookContext) }
  func interrupt() { hooks.interrupt() }
}
