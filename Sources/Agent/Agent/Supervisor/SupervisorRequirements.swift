// What VIPs require at this node: the supervisor's side. Balancer and pools are known here, the rest comes from
// `RequirementWatch`; the elector hears of each VIP whether this node may hold it.

internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives

extension SupervisorLoop {
  /// At the start, and when the configuration has changed.
  func configureRequirements() {
    requirements.configure(
      plan.judgedVIPs ?? plan.elector?.vips ?? [], pools: plan.balancer?.pools ?? [],
      serviceVIPs: Set((plan.elector?.services ?? []).compactMap(\.vip)))
    requirements.withheld = plan.withheldVIPs
    hooks.configure(plan)
    // The elector forgets the standings of VIPs that it does not have.
    if plan.judgedVIPs != nil { requirements.forgetTold() }
    let outside = requirements.outside
    if requirementWatch == nil, !outside.isEmpty {
      do {
        requirementWatch = try RequirementWatch(environment: plan.programEnvironment, user: plan.user) {
          [supervisor] kind, answer in
          supervisor.post(.requirement(kind, answer))
        }
      } catch {
        for kind in outside { _ = requirements.note(kind, RequirementAnswer(met: false, cause: "\(error)")) }
      }
    }
    requirementWatch?.watch(outside)
    // What the balancer reports of pools comes by itself.
    if !balancer.isReady { _ = requirements.note(pools: nil, why: requirements.balancerCause) }
    tellStandings(isNews: true)
  }

  func requirementAnswered(_ kind: Requirement.Kind, _ answer: RequirementAnswer) {
    tellStandings(isNews: requirements.note(kind, answer))
  }

  func tellChecks() {
    if case let changes = requirements.changedChecks(), !changes.isEmpty { tellElector(.checks(changes)) }
  }

  /// The balancer serves, or why it does not.
  func balancerServes(_ serves: Bool, _ cause: String) {
    var isNews = requirements.note(.balancer, RequirementAnswer(met: serves, cause: cause))
    if !serves, requirements.note(pools: nil, why: cause) { isNews = true }
    tellStandings(isNews: isNews)
  }

  func poolsAre(_ pools: [PoolStatus]) {
    tellStandings(isNews: requirements.note(pools: pools, of: plan.balancer, switches: switches))
    guard let balancer: BalancerConfiguration = plan.balancer else { return }
    for server in drainedServers.overdue(in: pools, of: balancer, switches: switches, now: Clock.monotonic) {
      tellBalancer(.resetTunnels(pool: server.pool, server: server.name))
    }
  }

  /// A new elector knows nothing.
  func tellEveryStanding() {
    requirements.forgetTold()
    tellStandings(isNews: true)
  }

  func tellStandings(isNews: Bool) {
    guard isNews else { return }
    // A holder that is ineligible without a failed check would hand over, so a recovery goes before the checks.
    var changes: [VIPStanding] = requirements.changes()
    let split: Int = changes.partition { !$0.eligible || requirements.facts.told[$0.vip] == nil }
    if split > 0 { tellElector(.standings(Array(changes[..<split]))) }
    tellChecks()
    if split < changes.count { tellElector(.standings(Array(changes[split...]))) }
    hooks.note(strictFailures: requirements.strictFailures)
    let (shown, obstructed) = (requirements.shown, requirements.obstructedVIPs)
    supervisor.board.update { ($0.requirements, $0.obstructedVIPs) = (shown, obstructed) }
  }
}
