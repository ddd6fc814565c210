// Grades this node's clock, alike for all VIPs.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

struct ClockGrader: Sendable {
  /// A failback waits at most this long for the other members' clocks.
  private static let startTime: TimeSpan = .seconds(5)

  private let startedAt: Instant = Clock.monotonic
  private var told: [String: CheckFacts] = [:]

  /// Call before the elector runs, so that its first heartbeat has the grade.
  init(_ cluster: Cluster) { grade(cluster) }

  var isStarting: Bool { Clock.monotonic - startedAt < Self.startTime }

  mutating func grade(_ cluster: Cluster) {
    let plan: ClusterPlan = cluster.plan
    let facts: CheckFacts = cluster.time.facts(
      memberCount: plan.cluster.members.count, isStarting: isStarting)
    let all: [String: CheckFacts] = plan.cluster.vips.reduce(into: [:]) { $0[$1.name] = facts }
    if exchange(&told, with: all) != all { cluster.controls.setFacts(all, from: .clock) }
  }
}
