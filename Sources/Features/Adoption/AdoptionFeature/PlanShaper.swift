// Keeps the children's plan at the part that the adoption's phase allows. A phase reaches the children as a reload does, but from
// the plan in memory: the file is not read.

internal import APIModel
internal import AgentKit
internal import Control
internal import Settings
internal import Synchronization

final class PlanShaper: AgentPart {
  private struct State {
    /// The file's plan.
    var whole: SupervisorPlan
    /// Nil unless the agent has started with `cluster.adopt`.
    var shape: AdoptionShape?
    /// The plan in force has a balancer.
    var listens: Bool
  }

  private let state: Mutex<State>

  init(whole: SupervisorPlan, shape: AdoptionShape?, inForce: SupervisorPlan) {
    state = Mutex(State(whole: whole, shape: shape, listens: inForce.balancer != nil))
  }

  var listens: Bool { state.withLock { $0.listens } }

  /// The file's balancer, while its listeners are not open.
  var waitingBalancer: BalancerConfiguration? { state.withLock { $0.listens ? nil : $0.whole.balancer } }

  func reshape(_ order: AdoptionOrder, opensListeners: Bool = false, by plans: any PlanControl) async throws {
    let wanted = AdoptionShape(order: order, listens: opensListeners || listens)
    guard wanted != state.withLock({ $0.shape }) else { return }
    try await plans.replan(
      { wanted.applied(to: state.withLock { $0.whole }) }, done: { state.withLock { $0.shape = wanted } })
  }

  func follow(_ plan: SupervisorPlan) { state.withLock { $0.listens = plan.balancer != nil } }

  func prepare(_ reload: inout Reload) throws -> PreparedReload? {
    guard !reload.needsRestart else { return nil }
    let whole = reload.plan
    reload.plan = try shaped(whole, by: reload.configuration)
    return PreparedReload(commit: { self.state.withLock { $0.whole = whole } })
  }

  /// The part of a reloaded file that is carried out. Throws `Refusal` if the reload could give a VIP two holders.
  private func shaped(_ whole: SupervisorPlan, by configuration: Configuration) throws -> SupervisorPlan {
    let adopts = configuration.cluster?.adopt != nil
    guard let order = state.withLock({ $0.shape?.order }) else {
      if adopts { throw Refusal(.conflict, "cluster.adopt was added: restart the agent to apply it") }
      return whole
    }
    guard order.phase.isRest else {
      throw Refusal(.conflict, "a VIP handover between keepalived and Afloat is in progress (see afloat status)")
    }
    guard adopts || order.phase == .adopted else {
      throw Refusal(
        .conflict, "cluster.adopt cannot be removed while keepalived has the VIPs (run afloat adopt keepalived first)")
    }
    return adopts ? AdoptionShape(order: order, listens: listens).applied(to: whole) : whole
  }
}
