// A node's next hook follows from its state alone, so a hook that was lost, killed or overtaken by events is simply chosen again.

internal import Primitives

enum HookChoice {
  /// The hook to run now, if any.
  static func next(for node: ServiceNode, _ now: Instant) -> Hook? {
    guard node.hasDatabase else { return nil }
    if node.setup.stopsWithLease, !node.hasLease, node.copy.mayRun, !node.isPaused {
      return now >= node.copy.retryAt ? .demote : nil
    }
    if node.mustDemote, now >= node.copy.retryAt { return .demote }
    if case .leading(let leadership) = node.phase, leadership.handover?.hasBegun ?? false, !node.isPaused,
      now >= node.copy.retryAt
    {
      return .demote
    }
    guard let report = node.copy.report else { return .check }
    let isDue = now >= node.copy.checkAt
    guard now >= node.copy.retryAt else { return node.copy.owed != nil || isDue ? .check : nil }
    if node.copy.command == .restart { return .restart }
    // A paused leader still tells its database which replicas acknowledge, or its commits would wait for one that is stopped.
    if case .leading(let leadership) = node.phase, leadership.isPromoted || !node.isPaused || report.role == .leader {
      return leadership.nextHook(report, isCheckDue: isDue, node.setup, promised: node.voter.promised, node.faults)
    }
    if node.overrides.isResuming, report.role == .stopped { return .demote }
    // The exempt node follows nobody, because that would bring the discarded writes back.
    if node.overrides.knowsPause { return node.copy.owed != nil || isDue ? .check : nil }

    if report.role == .leader, isDeposed(node) { return .demote }
    if node.copy.command == .reinit, report.role != .leader, let leader = rebuildSource(node) {
      return .rebuild(from: leader)
    }
    if report.role == .stopped { return .demote }
    if !node.setup.stopsWithLease, let lord = node.voter.promised?.node, lord != node.me, report.role != .leader {
      let isFenced = node.copy.source == lord || (node.faults.contains(.readsBeforeFence) && node.copy.owed != nil)
      if !isFenced, node.copy.divergedFrom != lord { return .follow(lord) }
      // Without its history, a running replica cannot tell whether it has writes that the leader lost.
      let isKnown = (report.role != .follower || report.history != nil) && !node.evidence.awaitsLeadersMark
      if node.copy.divergedFrom == lord, isKnown, !needsConsent(node), let leader = rebuildSource(node) {
        return .rebuild(from: leader)
      }
    }
    return node.copy.owed != nil || isDue ? .check : nil
  }

  /// No other node can start the service while this one has the lease, or before a first start, which waits for every member.
  static func mayWaitForStop(_ node: ServiceNode) -> Bool {
    guard node.setup.waitsForStop else { return false }
    if node.voter.managedRecord == nil { return true }
    guard node.hasLease, case .leading(let leadership) = node.phase else { return false }
    return leadership.handover?.isAfterFailure == false
  }

  /// Only a leader that was chosen in the very term that is sealed here: otherwise this copy may be the one that counts.
  private static func rebuildSource(_ node: ServiceNode) -> NodeName? {
    guard node.copy.owed == nil, let known = node.chosen, known.stamp.term == node.voter.promised,
      known.record.leader != node.me
    else {
      return nil
    }
    return known.record.leader
  }

  /// A rebuild could destroy writes that only `reinit` or `--accept-loss` may give up.
  private static func needsConsent(_ node: ServiceNode) -> Bool {
    (node.evidence.knowsLostWrites || node.evidence.hasOwnWrites) && !node.faults.contains(.overwritesNewer)
  }

  /// The database here leads, and must not any more.
  static func isDeposed(_ node: ServiceNode) -> Bool {
    guard let known = node.chosen, known.record.leader != node.me, !node.holdsForeignData else { return false }
    return node.voter.accepted.map { $0.stamp <= known.stamp } ?? true
  }
}
