// A removed service keeps running without its fence, and its lease ends. A member that still had the service would then take over,
// and the service would run twice. So the leader's reload comes last.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

extension ServiceCoordinator {
  /// `apply` and `reload --all` reload all members at once. This is shorter than the time that either of them waits for a member.
  private static let removalTimeout: TimeSpan = .seconds(8)
  private static let removalPollInterval: Duration = .milliseconds(20)

  /// Returns once no other member would take over a service that this node leads and removes. Throws `Refusal` after the timeout.
  func waitForRemovalByOthers(_ reload: Reload) async throws {
    let removed: [ServiceConfiguration] = reload.before.services.filter { service in
      service.isAutomatic && !reload.configuration.services.contains { $0.name == service.name }
    }
    let names: [String] = removed.map(\.name)
    guard !reload.isCheck, !services.isStopping, takeover(of: names) != nil else { return }
    // The leaders of two removed services would wait for each other, so each renounces the other's service.
    let deadline: Instant = Clock.monotonic + Self.removalTimeout
    services.renounce(names, until: deadline + Self.removalTimeout)
    while let (service, successors) = takeover(of: names) {
      guard Clock.monotonic < deadline, (try? await Task.sleep(for: Self.removalPollInterval)) != nil else {
        services.renounce(names, until: Clock.monotonic)
        throw Refusal(
          .unavailable,
          "\(plan.node) leads service \(service), which would keep running here while \(successors.shortList) could take over",
          advice: "remove the service on the other members first, or run afloat pause \(service)")
      }
    }
  }

  private func takeover(of names: [String]) -> (service: String, successors: [String])? {
    for own in services.views where names.contains(own.name) && (own.role == .leader || own.phase != .following) {
      let successors: [String] = reportedViews(of: own.name).filter { node, view in
        node != plan.node && view.role != .witness && !view.isPaused && view.isRenounced != true
      }.keys.map(\.text).sorted()
      if !successors.isEmpty { return (own.name, successors) }
    }
    return nil
  }
}
