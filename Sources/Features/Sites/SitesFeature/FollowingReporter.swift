// Tells the other members about the names that follow a service: a drain waits for their TTL, and the witness shows their outage.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives

actor FollowingReporter: AgentPart {
  /// The other sites' name servers learn of a new leader within this time.
  private static let reportDelay = TimeSpan.seconds(1)

  private let keeper: SiteKeeper
  private let cluster: Cluster
  /// By service: until then a resolver may have an answer that names this site.
  private var cachedUntil: [String: Instant] = [:]

  init(_ keeper: SiteKeeper, _ cluster: Cluster) {
    self.keeper = keeper
    self.cluster = cluster
  }

  /// The services have stepped before.
  func step(_ step: inout ClusterStep) {
    guard let dns = keeper.current?.plan.dns, dns.isOneCluster == true else { return }
    let now = step.now
    cachedUntil = cachedUntil.filter { $0.value > now }
    for (index, view) in (step.report.services ?? []).enumerated() {
      let following = dns.names.filter { $0.follows == view.name }
      if view.leader == step.report.node, let ttl = following.map(\.ttl).max() {
        cachedUntil[view.name] = max(cachedUntil[view.name] ?? now, now + ttl + Self.reportDelay)
        let down = keeper.shown?.names.first { $0.follows == view.name && $0.outage != nil }
        step.report.services?[index].nameOutage = down?.outage
      }
      step.report.services?[index].cachedNameSeconds = cachedUntil[view.name].map {
        Int(($0 - now).milliseconds / 1_000) + 1
      }
    }
  }

  func contribute(to sources: inout APISources) {
    guard keeper.current == nil else { return }
    let outages = cluster.freshReports.values.flatMap { $0.services ?? [] }.compactMap(\.nameOutage)
    sources.conditions += outages.sorted().map { Condition(.critical, .nameOutage, .dns, $0) }
  }
}
