// Stateful services with one leader: PostgreSQL, units of systemd, and the operator's own programs.

package import AgentKit
internal import Control
internal import Glibc
internal import Logging
internal import Services
internal import Settings

package enum ServicesFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    let clusters: [String] = start.configuration.services.filter { $0.kind == .postgresql }.map(\.cluster)
    return { context in
      // The service was removed while no agent ran.
      for cluster in ManagedClusters.all where !clusters.contains(cluster) {
        let answer: HookAnswer = PostgreSQLCommand.runApart(
          "release", environment: ManagedClusters.environment(of: cluster))
        if !answer.reason.isEmpty { context.logger.warning("\(answer.reason)") }
      }
      let units: UnitGuard = UnitGuard(context)
      guard let cluster = context.cluster else {
        return [units, ServiceRoutes(coordinator: nil, board: context.board)]
      }
      let promotions: PendingPromotions = PendingPromotions()
      let coordinator = ServiceCoordinator(cluster, directory: context.stateDirectory) { service, members in
        LoggedHooks(
          service: service.name,
          hooks: OpenReplicaHooks(
            name: service.name, hooks: try service.kind.traits.makeHooks(service, members, context),
            promotions: promotions, context: context),
          logger: context.logger)
      }
      return [
        units, FormerReplica(coordinator: coordinator, context: context), coordinator,
        PasswordController(coordinator: coordinator), HealthPorts(coordinator: coordinator, promotions: promotions),
        ServiceRoutes(coordinator: coordinator, board: context.board),
      ]
    }
  }

  package static func runIfChild(_ arguments: [String]) {
    // The exit handlers of OpenSSL would free memory that a probe's thread still uses.
    if let status: Int32 = PostgreSQLCommand.run(arguments) { _exit(status) }
  }
}
