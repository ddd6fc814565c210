// Tells the other members about the names that follow a service: a drain waits for their TTL.

internal import APIModel
internal import AgentKit
internal import Control
internal import DNSClient
internal import Primitives

actor FollowingReporter: AgentPart {
  /// The other sites' name servers learn of a new leader within this time.
  private static let reportDelay = TimeSpan.seconds(1)

  private let keeper: SiteKeeper
  private let cluster: Cluster
  private let children: any ChildControls
  private var endsKeepAlive = false
  /// By service: until then a resolver may have an answer that names this site.
  private var cachedUntil: [String: Instant] = [:]
  private var known: Set<String> = []

  init(_ keeper: SiteKeeper, _ cluster: Cluster, _ children: any ChildControls) {
    self.children = children
    self.keeper = keeper
    self.cluster = cluster
  }

  /// The services have stepped before.
  func step(_ step: inout ClusterStep) {
    let isDrained = step.report.draining.contains(step.report.node)
    let leaving = isDrained ? cluster.plan.balancer?.followingEndpoints ?? [] : []
    if exchange(&endsKeepAlive, with: !leaving.isEmpty) || endsKeepAlive {
      children.endKeepAlive(at: Set(leaving.map(\.address)).sorted(), for: "sites")
    }
    guard let dns = keeper.current?.plan.dns, dns.isOneCluster else { return }
    let now = step.now
    cachedUntil = cachedUntil.filter { $0.value > now }
    known.formIntersection(cluster.plan.services.map(\.name))
    let unwritten = cluster.freshReports.values.flatMap { $0.services ?? [] }.filter { $0.hasPendingNames == true }
    for (index, view) in (step.report.services ?? []).enumerated() {
      let following = dns.names.filter { $0.follows == view.name }
      let leads = view.leader == step.report.node
      let isStillNamed = cachedUntil[view.name] != nil && unwritten.contains { $0.name == view.name }
      // The previous agent may have handed over just before its end.
      let isFirstStep = known.insert(view.name).inserted
      if leads || isStillNamed || isFirstStep, let ttl = following.map(dns.cacheTime).max() {
        cachedUntil[view.name] = max(cachedUntil[view.name] ?? now, now + ttl + Self.reportDelay)
      }
      let shown = keeper.shown?.names.filter { $0.follows == view.name } ?? []
      step.report.services?[index].siteFault =
        view.siteFault ?? Self.fault(of: dns.site, shown, configuredCount: following.count)
      if leads, !following.isEmpty {
        if keeper.shown?.updates?.pending ?? 0 > 0 { step.report.services?[index].hasPendingNames = true }
      }
      step.report.services?[index].cachedNameSeconds = cachedUntil[view.name].map {
        Int(($0 - now).milliseconds / 1_000) + 1
      }
    }
  }

  /// A name whose checks have not finished counts too: a site that has just started may turn out to be unhealthy.
  private static func fault(of site: String, _ names: [APIDNS.Name], configuredCount: Int) -> ServiceView.SiteFault? {
    let unfinished = "its checks have not finished"
    let causes = names.compactMap { name -> String? in
      guard let own = name.candidates.first(where: { $0.site == site }) else { return unfinished }
      if own.health == .fit { return name.portFault(afterMoveFrom: name.site ?? site, to: site) }
      return own.health == .unfit ? own.cause : unfinished
    }
    let count = causes.count + max(0, configuredCount - names.count)
    return count == 0 ? nil : .init(nameCount: count, cause: causes.first ?? unfinished)
  }
}
