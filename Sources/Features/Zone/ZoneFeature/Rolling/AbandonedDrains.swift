// Shows the cluster's drains to `DrainWatch`, and reports its findings as conditions.

internal import APIModel
internal import AgentKit
internal import Control
internal import Drains
internal import Intents
internal import Primitives
internal import Synchronization
internal import Zone

final class AbandonedDrains: AgentPart, ClusterReading {
  private let core: ZoneCore
  private let rolling: RollingCluster
  private let watch: Mutex<DrainWatch> = Mutex(DrainWatch())

  init(core: ZoneCore) { (self.core, rolling) = (core, RollingCluster(core: core)) }

  var cluster: Cluster { core.cluster }

  func step(_ step: inout ClusterStep) {
    let drains: [NodeName: DrainIntent] = core.drainView.all.filter { $0.value.owner != .operator }
    var all: [NodeName: DrainWatch.Observation] = [:]
    for age in drains.isEmpty ? [] : cluster.drainClock.ages(now: step.now) {
      // The clock may still have the node's previous drain.
      guard let drain = drains[age.node], drain.sinceUnixNanoseconds == age.sinceUnixNanoseconds else { continue }
      all[age.node] = observation(of: age.node, drain, elapsed: age.elapsed)
    }
    watch.withLock { [all, now = step.now] in $0.observe(all, now: now) }
  }

  func contribute(to sources: inout APISources) {
    // The findings are those of the last step, and an `undrain` may have come since.
    let drains: [NodeName: DrainIntent] = core.drainView.all
    sources.conditions += watch.withLock { $0.findings }.filter { drains[$0.node]?.owner == $0.owner }.map {
      Condition(
        $0.owner == .reboot ? .rebootOverdue : .drainAbandoned, .node($0.node.text), $0.message, remedy: $0.remedy,
        nodes: [$0.node.text])
    }
  }

  private func isMember(_ node: NodeName) -> Bool { plan.cluster.members.contains { $0.name == node } }

  /// Nil for a former member, whose drain ends by itself.
  private func observation(of node: NodeName, _ drain: DrainIntent, elapsed: TimeSpan) -> DrainWatch.Observation? {
    let isServer: Bool = core.isServer(node)
    guard isServer || isMember(node) else { return nil }
    var seen: DrainWatch.Observation = DrainWatch.Observation(drain, elapsed: elapsed, isServer: isServer)
    if let member: NodeName = drain.owner.runMember {
      seen.run = run(of: member, on: node)
      return seen
    }
    let blockers: [DrainBlocker] = core.drainView.progress(of: node).blockers
    (seen.isEmpty, seen.hasClients) = (blockers.isEmpty, blockers.contains { $0.connections > 0 })
    seen.isReachable =
      rolling.life(of: RollingTarget(name: node, serial: isServer ? core.zone.register[node]?.serial : nil)) != nil
    return seen
  }

  private func run(of member: NodeName, on node: NodeName) -> DrainOwner.Run {
    guard isMember(member) else { return .removed }
    guard let report: NodeReport = freshReports[member] else {
      return core.isolation == nil ? .unreachable : .mayBeWorking
    }
    return report.runTargets?.contains(node) == false ? .notWorking : .mayBeWorking
  }
}
