// The nodes that could take a service over from its leader.

internal import Primitives

enum Successors {
  /// Whether this node could lead now, if the lease were here.
  static func isReady(_ node: ServiceNode) -> Bool {
    guard node.mayLead, !node.isDraining, !node.isStopping, !node.isUnroutable, !node.isPaused, !node.isRemoving,
      let report = node.copy.report,
      !report.isDelayed
    else {
      return false
    }
    return report.isFit && report.history != nil && report.role == .follower
  }

  static func couldSucceed(_ other: NodeName, after node: ServiceNode, _ leadership: Leadership, _ now: Instant) -> Bool
  {
    guard node.standbys.contains(other, now), !node.setup.neverLeading.contains(other) else { return false }
    // An unhealthy leader may be the reason why its probes fail.
    if let report = node.copy.report, report.isFit, report.unreachable.contains(other) { return false }
    return node.setup.stopsWithLease
      || (node.copy.report?.flushed[other] != nil && leadership.record.copies.contains(other))
  }

  /// The replicas that may take over at once when the leader's database has ended. A move or a drain still counts.
  static func replicasAfterEnd(on node: ServiceNode, of leadership: Leadership) -> [NodeName] {
    let replicas = leadership.record.commitRule.copies.filter { $0 != node.me }
    guard node.setup.spansSites else { return replicas }
    if let successor = leadership.handover?.successor, replicas.contains(successor) { return [successor] }
    if node.isDraining || !node.mayLead { return node.sites.healthiest(of: replicas) }
    return node.setup.isPinned ? [] : replicas.filter { !node.isAtWorseSite($0) }
  }
}
