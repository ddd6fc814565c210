// A removed service keeps running without its fence, and its lease ends. If another member then took over, it would run twice.
// So the leader announces the removal, and goes on once the others have renounced the service. They keep to that for as long as
// the leader's agent reports without the service.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

extension ServiceCoordinator {
  /// This is shorter than the time that `apply` and `reload --all` wait for a member.
  private static let removalTimeout: TimeSpan = .seconds(8)
  private static let removalPollInterval: Duration = .milliseconds(20)
  /// This covers the rest of the reload. A reload that is refused after all delays a failover by as much.
  private static let announcementLifetime: TimeSpan = .seconds(3)
  /// Each step renews a renouncement, and steps come twice a second.
  private static let renouncementLifetime: TimeSpan = .seconds(2)

  /// Returns once no other member would take over a removed service from this node. Throws `Refusal` after the timeout.
  func announceRemovals(_ reload: Reload) async throws {
    let removed: [ServiceConfiguration] = reload.before.services.filter { service in
      service.isAutomatic && !reload.configuration.services.contains { $0.name == service.name }
    }
    guard !reload.isCheck, !services.isStopping else { return }
    let deadline: Instant = Clock.monotonic + Self.removalTimeout
    while true {
      for service in removed {
        services.announceRemoval(of: service.name, until: Clock.monotonic + Self.announcementLifetime)
      }
      guard let service: ServiceConfiguration = removed.first(where: { !rivals(for: $0).isEmpty }) else { return }
      guard Clock.monotonic < deadline, (try? await Task.sleep(for: Self.removalPollInterval)) != nil else {
        throw Refusal(
          .unavailable,
          "\(plan.node) leads service \(service.name), which would keep running here while "
            + "\(rivals(for: service).shortList) could take over",
          advice: "remove it on all members at once, with afloat apply or afloat reload --all")
      }
    }
  }

  /// The members that could take the service over from this node.
  private func rivals(for service: ServiceConfiguration) -> [String] {
    let me: NodeName = plan.node
    guard let own: ServiceView = services.views.first(where: { $0.name == service.name }),
      own.role == .leader || own.claimsLeadership(as: me)
    else { return [] }
    return reportedViews(of: service.name).filter { node, view in
      node != me && view.role != .witness && !view.isPaused
        && (view.isRenounced != true || view.claimsLeadership(as: node))
    }.keys.map(\.text).sorted()
  }

  func renounceRemovedServices(now: Instant) {
    let (plan, reports): (ClusterPlan, [NodeName: NodeReport]) = (plan, freshReports)
    for own in services.views {
      guard let leader: NodeName = own.leader, leader != plan.node, let report: NodeReport = reports[leader],
        plan.cluster.members.contains(where: { $0.name == leader && $0.role == .voter }),
        report.services?.contains(where: { $0.name == own.name && $0.isRemoving != true }) != true
      else { continue }
      services.renounce(own.name, until: now + Self.renouncementLifetime)
    }
  }
}

extension ServiceView {
  fileprivate func claimsLeadership(as node: NodeName) -> Bool { phase != .following || leader == node }
}
