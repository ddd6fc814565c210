// Detaches the PostgreSQL replicas of a removed member. They would otherwise try to log in at the leader ten times a second.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Services

/// It comes before the coordinator among the parts, so it stops after the services' lanes.
struct FormerReplica: AgentPart {
  let coordinator: ServiceCoordinator
  let context: FeatureContext

  func stop() async {
    guard Files.exists(context.stateDirectory + "/left-cluster") else { return }
    let plan: ClusterPlan = coordinator.plan
    let replicas: [String] = coordinator.services.views.filter { $0.role == .follower && !$0.isPaused }.map(\.name)
    for service in plan.services where service.kind == .postgresql && replicas.contains(service.name) {
      guard let hooks = try? service.kind.traits.makeHooks(service, plan.cluster.members, context) else { continue }
      // The hook also writes this password over the real one.
      let result: HookResult = hooks.run(.demote, HookContext(secret: PasswordController.drawPassword(keyID: 0)))
      if result.outcome != .done {
        coordinator.controls.record("service_hook_failed", subject: service.name, cause: "demote: \(result.reason)")
      }
    }
  }
}
