// Ends a `drain --until-healthy` once its node has restarted, and `HealthWait` finds it healthy.

internal import APIModel
internal import AgentKit
internal import Drains
internal import Intents
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Synchronization
internal import Zone

final class HealthyDrains: AgentPart, ClusterReading {
  /// Every member watches. Each waits this much longer than the one before it in the order of names, so usually one acts.
  private static let turn = TimeSpan.seconds(2)

  private static let warningTime = TimeSpan.seconds(60)

  private let core: ZoneCore
  private let reasons = Mutex<[NodeName: String]>([:])
  private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(core: ZoneCore) { self.core = core }

  var cluster: Cluster { core.cluster }

  private var waiting: [NodeName: DrainIntent] {
    core.drainView.all.filter { $0.value.awaitsHealth }
  }

  func step(_ step: inout ClusterStep) { if !waiting.isEmpty { wakeUps.continuation.yield() } }

  func contribute(to sources: inout APISources) {
    let known = reasons.withLock { $0 }
    for name in known.isEmpty ? [] : waiting.keys.sorted() {
      sources.warn(
        .zoneWarning, .node(name.text),
        known[name].map { "\(name) has rebooted, and stays drained until it is healthy: \($0)" })
    }
  }

  func run(_ agent: any RunningAgent) async {
    var seen: [NodeName: (drain: DrainIntent, wait: HealthWait)] = [:]
    for await _ in wakeUps.stream.cancelOnGracefulShutdown() {
      let (waiting, now) = (waiting, Clock.monotonic)
      seen = seen.filter { waiting[$0.key] == $0.value.drain }
      for (name, drain) in waiting {
        var wait: HealthWait = seen[name]?.wait ?? HealthWait(since: now)
        let target = RollingTarget(name: name, serial: core.isServer(name) ? core.zone.register[name]?.serial : nil)
        var health: DrainHealth = RollingCluster(core: core).sight(of: target).health
        // A member of a minority could end a newer drain that it has not heard of.
        health.ailment = core.isolation ?? health.ailment
        let delay: TimeSpan = Self.turn * Int64(freshReports.keys.count { $0 < plan.node })
        let state: HealthWait.State = wait.observe(health, delay: delay, now: now)
        seen[name] = (drain, wait)
        var reason: String?
        switch state {
        case .unhealthy(let cause), .settling(let cause?): if now - wait.since >= Self.warningTime { reason = cause }
        case .settling(nil): break
        case .healthy:
          try? await agent.drains.end(drain, of: name, cause: "it has rebooted, and is healthy (drain --until-healthy)")
        }
        reasons.withLock { [reason] in $0[name] = reason }
      }
    }
  }
}
