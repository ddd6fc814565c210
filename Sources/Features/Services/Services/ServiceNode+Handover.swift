// Planned handovers: to the node that an operator names, back to a preferred one, or from a drained one to the best that could lead.

internal import Primitives

extension ServiceNode {
  /// The time between two failbacks of one node doubles within these bounds. The preferred node may fail at each promotion, or its
  /// file may prefer this one.
  private static let failbackPauses = TimeSpan.seconds(10) ... .seconds(3600)

  mutating func move(to node: NodeName, isOrdered: Bool = false, _ now: Instant) {
    guard case .leading(var leadership) = phase, leadership.isOpen, leadership.handover == nil, !isPaused, node != me
    else { return }
    if setup.stopsWithLease {
      guard setup.databases.contains(node), standbys.contains(node, now) else { return }
      leadership.handover = Handover(successor: node, isOrdered: isOrdered, isAfterFailure: copy.report?.isFit == false)
      begin(&leadership, now)
    } else {
      guard let report = copy.report, report.flushed[node] != nil, leadership.record.copies.contains(node) else {
        return
      }
      // It begins after the next look, which prepares the end.
      leadership.handover = Handover(successor: node, isOrdered: isOrdered)
    }
    phase = .leading(leadership)
    copy.checkAt = now
  }

  /// From here on the service ends. The lease goes after that, or when it takes too long.
  mutating func begin(_ leadership: inout Leadership, _ now: Instant) {
    if leadership.isOpen { effects.append(.shutGate) }
    leadership.isOpen = false
    leadership.handover?.hasBegun = true
    triedSuccessor = leadership.handover?.successor
    standsUntil = now + setup.patience
    if let handover = leadership.handover, handover.isOrdered, let node = handover.successor {
      effects.append(.send(.placed(after: leadership.record.term), to: node))
    }
  }

  /// The next leader waits only `endsWithin`. The interruption is repeated, because the hook may not have begun yet.
  mutating func hurryStopIfNeeded(_ now: Instant) {
    guard copy.running == .demote, copy.isStopPatient, !hasLease, voter.managedRecord != nil else { return }
    effects.append(.interruptHook)
    wakeAt = min(wakeAt, now + setup.retry)
  }

  mutating func shutDown(_ now: Instant) {
    guard setup.waitsForStop, !isPaused, case .leading(var leadership) = phase, leadership.handover == nil else {
      return
    }
    leadership.handover = Handover()
    begin(&leadership, now)
    phase = .leading(leadership)
  }

  /// A drain was admitted with regard to the sites' health, or forced.
  mutating func leaveIfNeeded(_ now: Instant) {
    let isUnhealthy = copy.report?.role == .leader && copy.report?.isFit == false
    if isDraining || !mayLead || (isUnhealthy && !setup.isPinned) {
      leave(toAnySite: true, now)
    } else if (isStopping && !setup.isPinned) || (isUnroutable && setup.isAutomatic) {
      leave(toAnySite: false, now)
    }
  }

  /// Of the replicas at the healthiest sites, the one that has most leads next. Where none could, this node goes on.
  private mutating func leave(toAnySite: Bool, _ now: Instant) {
    guard case .leading(let leadership) = phase, leadership.isOpen, leadership.handover == nil else { return }
    let flushed = copy.report?.flushed ?? [:]
    var ready = sites.healthiest(
      of: setup.databases.filter { Successors.couldSucceed($0, after: self, leadership, now) })
    if !toAnySite { ready.removeAll(where: isAtWorseSite) }
    if ready.count > 1 { ready.removeAll { $0 == triedSuccessor } }
    guard let best = ready.max(by: { (flushed[$0] ?? 0, $1) < (flushed[$1] ?? 0, $0) }) else { return }
    move(to: best, now)
  }

  mutating func failBack(_ now: Instant) {
    guard let wait = setup.failback, placedAfter == nil, case .leading(let leadership) = phase else { return }
    // Only the best node that is ready counts, or the service would move twice.
    let preferred = setup.order.prefix { $0 != me }
    guard
      let best = preferred.first(where: {
        Successors.couldSucceed($0, after: self, leadership, now) && siteAllowsFailback(to: $0)
      }),
      let since = standbys.since(best, now), now >= max(since, sites.unhealthyAt[best] ?? since) + wait
    else { return }
    moveWithBackOff(to: best, now)
  }

  mutating func moveWithBackOff(to node: NodeName, _ now: Instant) {
    guard now >= failbackAt, !isHandingOver else { return }
    move(to: node, now)
    guard isHandingOver else { return }
    let (least, most) = (Self.failbackPauses.lowerBound, Self.failbackPauses.upperBound)
    failbackPause = now >= failbackAt + most ? least : min(failbackPause * 2, most)
    failbackAt = now + failbackPause
  }
}
