// Whether a node asks for the lease of its service.

internal import Primitives

extension ServiceNode {
  /// Whether this node should have the lease, as far as it knows.
  func wantsLease(_ now: Instant) -> Bool {
    if hasLease { return hasDatabase }
    guard hasDatabase, now >= restsUntil, let report = copy.report else { return false }
    let isRegistered = voter.record?.leader == me
    guard mayLeadWhileRemoving(after: voter.record), unfencedLeader == nil else { return false }
    if isPaused { return isRegistered && report.role == .leader }
    guard report.isFit, report.history != nil, mayLead || isRegistered else { return false }
    // No other node stands during the pause, so none would invite a drained one.
    if overrides.isResuming { return !isStopping }
    // A service that ends with its agent must not start here again.
    if now < invitedUntil { return !(isStopping && setup.stopsWithLease) }
    // A drained primary may have no successor, and would be demoted after a short stall.
    let isWilling: Bool = !isDraining || isLastResort(now) || (isRegistered && mayBePrimary && !setup.stopsWithLease)
    return isWilling && !isStopping && (now >= sites.yieldsUntil || overrides.namesThisNode) && mayFollow(voter.record)
  }

  /// Every other member has had its turn by now. The candidacy still decides whether this replica has every acknowledged write.
  private func isLastResort(_ now: Instant) -> Bool {
    let counts: Bool = mayLead && voter.record?.copies.contains(me) == true
    guard counts, setup.isAutomatic, !setup.stopsWithLease else { return false }
    return leaderSeenAt.map { now >= $0 + max(setup.patience, setup.every * 3) } ?? false
  }

  /// With `failover: manual` a node leads after itself only, or because somebody wants it to.
  func mayFollow(_ record: ServiceRecord?) -> Bool {
    setup.isAutomatic || record.map { $0.leader == me } ?? true || overrides.namesThisNode
  }
}
