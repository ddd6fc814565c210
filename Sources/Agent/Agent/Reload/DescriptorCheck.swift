// Makes a reload say so if the open file limit keeps higher limits of connections from taking effect.

internal import AgentKit
internal import Control
internal import Kernel
internal import Settings

struct DescriptorCheck: AgentPart {
  /// The agent's limit, which the balancer inherits.
  let descriptorLimit: Int

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    guard let balancer: BalancerConfiguration = reload.plan.balancer else { return nil }
    let budget: ConnectionBudget = ConnectionBudget(
      balancer, descriptorLimit: descriptorLimit, filesPerThread: OpenFiles.capacity)
    let before: Int = reload.before.listeners.reduce(0) { $0 + $1.limits.connections }
    if budget.wanted > before, let warning: String = budget.warning { reload.warnings.append(warning) }
    return nil
  }
}
