// Grades what this node could serve beside the other members: their listeners, their pools and their files.

internal import Control
internal import Findings
internal import Primitives

struct ServingGrader: Sendable {
  private var expectedPorts: ExpectedPorts = ExpectedPorts()
  private var pools: PoolGrader = PoolGrader()

  mutating func follow(_ view: CheckView, _ plan: CheckPlan) {
    guard let status: [PoolStatus] = view.balancer?.servingPools, let elector: ElectorStatus = view.elector,
      let own: ServingState = state(view, plan)
    else { return }
    let shared: [String] = plan.cluster.vips.with(.all).map(\.name)
    let isStandby: Bool = !own.holdsVIP || elector.vips.allSatisfy { $0.role != .holder || shared.contains($0.name) }
    let others: [ServingState] = view.sights.filter { $0.key != plan.node }.compactMap(\.value.serving)
    let hearsAll: Bool = others.count + 1 == plan.cluster.members.count { $0.role == .voter }
    expectedPorts.follow(own, others: others, hearsAll: hearsAll)
    pools.follow(status, others: others, isStandby: isStandby, isAlone: view.isAlone(plan.node), now: view.now)
  }

  /// Nil for a node that could hold no VIP.
  func state(_ view: CheckView, _ plan: CheckPlan) -> ServingState? {
    guard let binds: [Endpoint] = plan.binds, plan.cluster.isVoter else { return nil }
    let held: Set<String> = view.heldVIPs
    var state: ServingState = ServingState(
      holdsVIP: plan.electedVIPs.contains { held.contains($0.name) }, binds: binds,
      pools: view.balancer?.servingPools ?? [])
    state.gap = listenersGap(plan) ?? pools.gap(shared: plan.served.shared, now: view.now)
    if state.gap == nil, let partial: String = view.missingFiles.first?.cause {
      (state.gap, state.isGapPartial) = (partial, true)
    }
    return state
  }

  /// `hasLasted`: this node has reported a gap for some seconds.
  func grade(
    _ vip: VIPConfiguration, isHeld: Bool, own: ServingState?, hasLasted: Bool, _ view: CheckView, _ plan: CheckPlan,
    into facts: inout CheckFacts
  ) {
    let gap: String? = listenersGap(plan)
    pools.grade(vip, isHeld: isHeld, plan, now: view.now, into: &facts)
    if hasLasted { facts.faults[.listeners] = gap }
    // A deployment may replace a holder's files for a moment, so that gap has to last first.
    facts.faults[.files] = view.missingFiles.first { !($0.mayPass && isHeld && !hasLasted) }?.cause
    if gap == nil { facts.good.insert(.listeners) }
    if own?.gap == nil { facts.good.insert(.files) }
  }

  private func listenersGap(_ plan: CheckPlan) -> String? {
    plan.binds == nil ? nil : expectedPorts.gap ?? plan.served.fileGap
  }
}
