// A PostgreSQL service without `ports` is fenced at the port that its cluster has on this machine.

internal import AgentKit
internal import Control
internal import Services

extension SupervisorPlan {
  /// Blocks for a moment if there is such a service. A witness has no cluster, and needs no fence.
  mutating func fenceDatabases(of services: [ServiceConfiguration]) {
    for service in services where service.kind == .postgresql && service.ports.isEmpty {
      guard let place: Int = elector?.services.firstIndex(where: { $0.name == service.name && $0.ports.isEmpty }) else {
        continue
      }
      let review: HookAnswer = PostgreSQLCommand.runApart(
        "review", environment: ManagedClusters.environment(of: service.cluster))
      // The user postgres chooses this number, and must not be able to block a port of the system.
      guard let port = UInt16(review.output.prefix { $0 != "\n" }), port >= 1024 else { continue }
      elector?.services[place].ports = [port]
    }
  }
}
