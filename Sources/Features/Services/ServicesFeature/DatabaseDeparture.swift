// Leaves PostgreSQL in a safe state when this agent does not come back: at a stop, a member's removal, or the package's removal.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Services

/// It comes before the coordinator among the parts, so it stops after the services' lanes.
struct DatabaseDeparture: AgentPart {
  let coordinator: ServiceCoordinator
  let context: FeatureContext

  func stop() async {
    let plan: ClusterPlan = coordinator.plan
    let hasLeft: Bool = Files.exists(context.stateDirectory + "/left-cluster")
    // The package's script makes this file before it stops the agent, and prints it afterwards.
    let uninstall: String = context.runDirectory + "/uninstall"
    let isUninstalled: Bool = Files.exists(uninstall)
    for service in plan.services where service.kind == .postgresql {
      guard let view: ServiceView = coordinator.services.views.first(where: { $0.name == service.name }),
        view.role != .witness, let hooks = try? service.kind.traits.makeHooks(service, plan.cluster.members, context)
      else { continue }
      // The hook `demote` also writes this password over the real one.
      var facts: HookContext = HookContext(secret: PasswordController.drawPassword(keyID: 0))
      (facts.isPaused, facts.isLeading) = (coordinator.intents.pauses[service.name] != nil, view.leader == plan.node)
      var result: HookResult?
      if hasLeft, view.role == .follower, !facts.isPaused {
        // The replica would otherwise try to log in at the leader ten times a second.
        result = hooks.run(.demote, facts)
      } else if isUninstalled {
        result = hooks.run(.release, facts)
      } else if view.role != .follower, PostgreSQLUnit.pendingJob(of: "afloat.service") == "stop" {
        result = hooks.run(.halt, facts)
      }
      if let result, !result.reason.isEmpty {
        coordinator.controls.record(result.eventKind, subject: service.name, cause: result.reason)
        if isUninstalled { try? Files.openToAppend(uninstall).writeAll(Array("afloat: \(result.reason)\n".utf8)) }
      }
    }
  }
}
