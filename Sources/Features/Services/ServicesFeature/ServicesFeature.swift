// Stateful services with one leader: PostgreSQL, units of systemd, and the operator's own programs.

package import AgentKit
internal import Control
internal import Glibc
internal import Logging
internal import Services
internal import Settings

package enum ServicesFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    let roster: ServiceRoster = ServiceRoster(directory: start.stateDirectory, configured: start.configuration.services)
    start.plan.keep(roster.lists.ending)
    start.plan.fenceDatabases(of: roster.lists.all)
    let kept: [ServiceConfiguration] = start.plan.elector == nil ? [] : roster.lists.all
    let clusters: [String] = kept.filter { $0.kind == .postgresql }.map(\.cluster)
    return { context in
      // This node has left its cluster, or an earlier release ran the service.
      for cluster in ManagedClusters.all where !clusters.contains(cluster) {
        let answer: HookAnswer = PostgreSQLCommand.runApart(
          "release", environment: ManagedClusters.environment(of: cluster))
        if !answer.reason.isEmpty { context.logger.warning("\(answer.reason)") }
      }
      let units: UnitGuard = UnitGuard(context, roster: roster)
      let writers: WriterController = WriterController(context)
      guard let cluster = context.cluster else {
        return [units, ServiceRoutes(coordinator: nil, board: context.board), writers]
      }
      let promotions: PendingPromotions = PendingPromotions()
      let coordinator = ServiceCoordinator(cluster, roster: roster, directory: context.stateDirectory) {
        service, members in
        LoggedHooks(
          service: service.name,
          hooks: OpenReplicaHooks(
            name: service.name, hooks: try service.kind.traits.makeHooks(service, members, context),
            promotions: promotions, context: context),
          logger: context.logger)
      }
      return [
        units, FormerReplica(coordinator: coordinator, context: context), coordinator,
        ServiceEndings(coordinator, plan: context.plan),
        PasswordController(coordinator: coordinator), HealthPorts(coordinator: coordinator, promotions: promotions),
        ServiceRoutes(coordinator: coordinator, board: context.board), writers,
      ]
    }
  }

  package static func review(_ file: inout FileReview) {
    guard file.purpose == .fallback else { return }
    let services: [ServiceConfiguration] = file.loaded.configuration.services
    let before: [ServiceConfiguration] = ServiceRoster(directory: file.stateDirectory, configured: services).previous
      .all
    file.errors += RenamedServices.risks(from: before, to: services).map { "\($0.cause) (\($0.remedy))" }
  }

  package static func runIfChild(_ arguments: [String]) {
    // The exit handlers of OpenSSL would free memory that a probe's thread still uses.
    if let status: Int32 = PostgreSQLCommand.run(arguments) { _exit(status) }
  }
}
