// In a cluster that spans sites, DNS names follow the leader. So the service avoids a site that would serve fewer of them.

internal import Primitives

struct SiteComparison: Sendable {
  /// By node: the number of following names that its site cannot serve. Empty without such names.
  var unserved: [NodeName: Int] = [:]
  /// By node: when its site last ruled out a failback. The delay counts from then.
  var unhealthyAt: [NodeName: Instant] = [:]
  /// No operator chose this leader, and its site has not served all names since its promotion.
  var isMakeshift = false
  /// Since then a node at a healthier site has been ready.
  var betterSince: Instant?
  /// Until then this node leaves the lease to a leader whose agent restarts.
  var yieldsUntil = Instant(nanoseconds: .min)
  /// Until then this node keeps the lease for its database, which has ended.
  var restartsUntil: Instant?

  subscript(node: NodeName) -> Int { unserved[node] ?? 0 }

  func healthiest(of nodes: [NodeName]) -> [NodeName] {
    let least = nodes.map { self[$0] }.min()
    return nodes.filter { self[$0] == least }
  }
}

extension ServiceNode {
  /// After this time a stopped leader counts as failed, and any site may take over.
  static let restartGracePeriod = TimeSpan.seconds(30)
  /// Health checks that use the database recover at different times after a promotion.
  private static let siteSettlingTime = TimeSpan.seconds(10)

  func isAtWorseSite(_ node: NodeName) -> Bool { sites[node] > sites[me] }

  /// A tie is not enough: this site may only be waiting for its first checks.
  func siteAllowsFailback(to node: NodeName) -> Bool { sites[node] == 0 || sites[node] < sites[me] }

  /// Otherwise the end of the lease would cause the very move that the stop has avoided.
  mutating func holdBackWorseSites() {
    guard isStopping, !isHandingOver, case .leading(let leadership) = phase else { return }
    for node in setup.databases where isAtWorseSite(node) {
      effects.append(.send(.stopping(leadership.registered.stamp.term), to: node))
    }
  }

  /// A candidacy keeps the report of the stopped database. So it gets no verdict, and a new one begins after the restart.
  mutating func awaitsRestart(_ candidacy: Candidacy, _ now: Instant) -> Bool {
    func isBack(_ report: CopyReport?) -> Bool {
      report.map { $0.role == .leader || ($0.isFit && $0.history != nil) } ?? false
    }
    guard let end = sites.restartsUntil, now < end, !isDraining, !isPaused, overrides.chosenNode == nil,
      !isBack(candidacy.copies[me])
    else { return false }
    standsUntil = now + setup.patience
    shortage = .unfit("its database is restarting")
    if candidacy.copies[me] != nil, isBack(copy.report) { stand(now) }
    return true
  }

  /// A failover takes any site. If that site never becomes healthy, the service leaves it for a better one.
  mutating func leaveMakeshiftSite(_ now: Instant) {
    if sites[me] == 0 { sites.isMakeshift = false }
    guard sites.isMakeshift, setup.isAutomatic, case .leading(let leadership) = phase,
      let best = sites.healthiest(
        of: setup.databases.filter { Successors.couldSucceed($0, after: self, leadership, now) }
      ).first,
      sites[best] < sites[me]
    else { return sites.betterSince = nil }
    let since = sites.betterSince ?? now
    sites.betterSince = since
    if now >= since + Self.siteSettlingTime { moveWithBackOff(to: best, now) }
  }
}
