// Grades this node's clock, alike for all VIPs. After a start, it also delays a failback until this node's faults would be known.

internal import AgentKit
internal import Control
internal import Grading
internal import Kernel
internal import Primitives

struct ClockGrader: Sendable {
  /// A failback waits at most this long for the other members' clocks.
  private static let startTime: TimeSpan = .seconds(5)
  /// A check that has neither passed nor failed by then delays no failback.
  private static let checkTime: TimeSpan = .seconds(15)

  private let startedAt: Instant = Clock.monotonic
  private var told: [String: CheckFacts] = [:]

  /// Call before the elector runs, so that its first heartbeat has the grade.
  init(_ cluster: Cluster) { grade(cluster) }

  var isStarting: Bool { Clock.monotonic - startedAt < Self.startTime }

  mutating func grade(_ cluster: Cluster) {
    let plan: ClusterPlan = cluster.plan
    let facts: CheckFacts = cluster.time.facts(
      memberCount: plan.cluster.members.count, isStarting: isStarting)
    var all: [String: CheckFacts] = plan.cluster.vips.reduce(into: [:]) { $0[$1.name] = facts }
    if Clock.monotonic - startedAt < Self.checkTime, plan.paths == .act, plan.cluster.members.count > 1 {
      let elector: ElectorStatus? = cluster.controls.view.elector
      for vip in plan.cluster.vips
      where vip.failback != .never && MemberChecks.arePending(for: vip.name, on: plan.node, elector) {
        all[vip.name]?.faults[.clockPending] = "it has just started, and some of its checks have no result yet"
      }
    }
    if exchange(&told, with: all) != all { cluster.controls.setFacts(all, from: .clock) }
  }
}
