// The removal of the package leaves a primary running without a fence. So no other member may be able to take over afterwards.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

extension ServiceCoordinator {
  /// More than the longest grace period of a primary without its lease.
  private static let demotionTimeout: TimeSpan = .seconds(15)

  /// An ordinary stop passes over a drained replica, and does not wait for a demotion.
  func giveUpPrimariesAtUninstall() async {
    guard Files.exists(PostgreSQLCommand.uninstallMark) else { return }
    let deadline: Instant = Clock.monotonic + Self.demotionTimeout
    for service in roster.lists.all where service.kind == .postgresql {
      func primary(_ phase: ServiceView.Phase) -> ServiceView? {
        services.views.first {
          $0.name == service.name && $0.role == .leader && $0.phase == phase && $0.leader != nil && !$0.isPaused
        }
      }
      if let own: ServiceView = primary(.leading), service.isAutomatic {
        let alive: [NodeName] = members.filter { $0.alive && $0.name != plan.node }.map(\.name)
        let replicas: [NodeName] = reportedViews(of: service.name).filter {
          alive.contains($0.key) && own.copies.contains($0.key) && $0.value.isFit
        }.keys.sorted()
        if let replica: NodeName = replicas.first { try? await services.move(service.name, to: replica) }
      }
      while primary(.following) != nil, Clock.monotonic < deadline { try? await Task.sleep(for: .milliseconds(50)) }
    }
  }
}
