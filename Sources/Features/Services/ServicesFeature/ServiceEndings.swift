// Keeps the lease and the fence of a removed service in the elector's plan, until its lane says that it has ended.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Services
internal import Settings
internal import Synchronization

final class ServiceEndings: AgentPart, ClusterReading {
  private let coordinator: ServiceCoordinator
  /// The one in force.
  private let childrenPlan: Mutex<SupervisorPlan>
  private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
  /// The last error of the roster's file.
  private let storeError: Mutex<String?> = Mutex(nil)

  init(_ coordinator: ServiceCoordinator, plan: SupervisorPlan) {
    self.coordinator = coordinator
    childrenPlan = Mutex(plan)
  }

  var cluster: Cluster { coordinator.cluster }
  private var roster: ServiceRoster { coordinator.roster }

  func start(_ agent: any RunningAgent) { store() }

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    reload.plan.keep(roster.lists.changed(to: reload.configuration.services).ending, as: plan.cluster.services)
    return nil
  }

  /// The coordinator has followed already.
  func follow(_ plan: SupervisorPlan) {
    childrenPlan.withLock { $0 = plan }
    store()
  }

  func step(_ step: inout ClusterStep) {
    let (me, all): (NodeName, [ServiceConfiguration]) = (plan.node, roster.lists.all)
    // The coordinator's step follows the replicas' positions, and times its probes.
    if !all.isEmpty || !plan.services.isEmpty { step.hasDeadline = true }
    let reports: [NodeName: NodeReport] = all.isEmpty ? [:] : freshReports.filter { $0.key != me }
    for name in all.map(\.name) where ProtocolLevel.floor < .numbered {
      let lacks: [NodeName: Bool] = reports.mapValues { $0.services?.contains { $0.name == name } != true }
      // Later releases respond to the lane's own question.
      coordinator.services.setMembersWithout(
        lacks.filter { !$0.value || peers.link.level(of: $0.key) < .numbered && peers.connected.contains($0.key) },
        of: name)
    }
    if case let ended = coordinator.services.endedServices, !ended.isEmpty {
      roster.update(ended: ended) { coordinator.services.take(.init(plan, $0)) }
      for name in ended {
        controls.record("service_notice", subject: name, cause: "the service has ended on this node")
      }
    }
    if hasEndedServices { wakeUps.continuation.yield() }
  }

  private var hasEndedServices: Bool { plan.cluster.services.contains { !isKept($0) } }
  private func isKept(_ service: LeasedService) -> Bool { roster.lists.all.contains { $0.name == service.name } }

  func run(_ agent: any RunningAgent) async throws {
    await cancelWhenGracefulShutdown { [self] in
      // A reload may be under way. The next step then tries again.
      for await _ in wakeUps.stream where hasEndedServices {
        try? await agent.plans.replan(
          {
            var next: SupervisorPlan = childrenPlan.withLock { $0 }
            next.elector?.services.removeAll { !isKept($0) }
            return next
          }, done: {})
      }
    }
  }

  private func store() {
    var failure: String?
    do { try roster.store() } catch {
      failure = "cannot save the list of services, so a restart would end a removed one at once: \(error)"
    }
    storeError.withLock { [failure] in $0 = failure }
  }

  func contribute(to sources: inout APISources) {
    sources.warn(.serviceWarning, .node(plan.node.text), storeError.withLock { $0 })
    sources.conditions += roster.lists.ending.map {
      Condition(
        .serviceEnding, .service($0.name),
        "\(plan.node) has removed service \($0.name), and keeps its lease and its blocked ports until the leader and a "
          + "majority of the voters have removed it too")
    }
  }
}

extension SupervisorPlan {
  /// Their VIPs belong to the new configuration. They come last, so they keep a port that a new service names too.
  /// - Parameter before: the elector's services so far.
  mutating func keep(_ ending: [ServiceConfiguration], as before: [LeasedService] = []) {
    elector?.services += ending.map { service in
      var leased: LeasedService = before.first { $0.name == service.name } ?? LeasedService(service)
      leased.vip = nil
      return leased
    }
  }
}
