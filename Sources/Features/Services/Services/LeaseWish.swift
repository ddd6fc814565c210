// Whether a node asks for the lease of its service.

internal import Primitives

enum LeaseWish {
  /// Whether this node should have the lease, as far as it knows.
  static func stands(_ node: ServiceNode, _ now: Instant) -> Bool {
    if node.hasLease { return node.hasDatabase }
    // Its last report is from before the rebuild, and no check can run until the end.
    if case .rebuild = node.copy.running { return false }
    guard node.hasDatabase, now >= node.restsUntil, let report = node.copy.report else { return false }
    let isRegistered = node.voter.record?.leader == node.me
    guard Removal.mayLead(node, after: node.voter.record), node.unfencedLeader == nil else { return false }
    if node.isPaused { return isRegistered && report.role == .leader }
    // A primary may have no successor, even if it is unhealthy or drained. It would then be demoted after a short stall.
    let isLastPrimary: Bool = isRegistered && node.mayBePrimary && !node.setup.stopsWithLease
    guard report.isFit || isLastPrimary && report.role == .leader, report.history != nil, node.mayLead || isRegistered
    else { return false }
    // No other node stands during the pause, so none would invite a drained one.
    if node.overrides.isResuming { return !node.isStopping }
    // A service that ends with its agent must not start here again.
    if now < node.invitedUntil { return !(node.isStopping && node.setup.stopsWithLease) }
    let isWilling: Bool =
      !node.isDraining || isLastResort(node, now) || isLastPrimary
    return isWilling && !node.isStopping && (now >= node.sites.yieldsUntil || node.overrides.namesThisNode)
      && mayFollow(node, node.voter.record)
  }

  /// Every other member has had its turn by now. The candidacy still decides whether this replica has every acknowledged write.
  private static func isLastResort(_ node: ServiceNode, _ now: Instant) -> Bool {
    let counts: Bool = node.mayLead && node.voter.record?.copies.contains(node.me) == true
    guard counts, node.setup.isAutomatic, !node.setup.stopsWithLease else { return false }
    return node.leaderSeenAt.map { now >= $0 + max(node.setup.patience, node.setup.every * 3) } ?? false
  }

  /// With `failover: manual` a node leads after itself only, or because somebody wants it to.
  static func mayFollow(_ node: ServiceNode, _ record: ServiceRecord?) -> Bool {
    node.setup.isAutomatic || record.map { $0.leader == node.me } ?? true || node.overrides.namesThisNode
  }
}
