// A leader whose firewall has closed its port passes its own checks, and serves no new client. It hands over.

internal import API
internal import APIModel
internal import Control
internal import Intents
internal import Primitives

extension ClusterRequests {
  /// Within this time the leader's own probes find a replica that is closed too.
  private static let closedGracePeriod = TimeSpan.seconds(15)

  func leaveIfClosed(_ views: ServiceViews, _ now: Instant) {
    for service in plan.services where service.isAutomatic {
      let name = service.name
      let replicas = views.leader(of: name) == plan.node ? views.replicasShutOut(in: name) : []
      closedSince[name] = replicas.isEmpty ? nil : closedSince[name] ?? now
      guard let since = closedSince[name], now >= since + Self.closedGracePeriod, let own = views[plan.node, name],
        !own.isPaused
      else { continue }
      let successor = replicas.first { node in
        own.copies.contains(node) && store.intents.drain(of: node) == nil
          && views[node, name].map { $0.isFit && $0.isStreaming && $0.isDelayed != true } == true
      }
      guard let successor else { continue }
      closedSince[name] = now
      controls.record(
        "service_notice", subject: name, cause: "no replica reaches the port here, so \(successor) takes over")
      services.leave(name, to: successor)
    }
  }
}
