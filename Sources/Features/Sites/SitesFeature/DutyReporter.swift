// Drains in a cluster that spans sites, for the names that follow no service. Automatic names leave a drained site, and manual
// ones need an operator. The drain ends when no cached answer names the site.

internal import APIModel
internal import AgentKit
internal import Control
internal import DNSClient
internal import Primitives

actor DutyReporter: AgentPart {
  /// The other sites' name servers learn of a new active site within this time.
  private static let reportDelay = TimeSpan.seconds(1)

  private let keeper: SiteKeeper
  private let cluster: Cluster
  /// By TTL in milliseconds: the last moment at which an answer named this site.
  private var namedAt: [Int64: Instant] = [:]
  private var isFirstStep = true

  init(_ keeper: SiteKeeper, _ cluster: Cluster) {
    self.keeper = keeper
    self.cluster = cluster
  }

  func step(_ step: inout ClusterStep) {
    step.report.siteDuties = nil
    if keeper.current?.plan.dns.isOneCluster == true { step.hasDeadline = true }
    reportDuties(&step)
    guard keeper.current?.plan.dns.isOneCluster == true, let conditions = keeper.shown?.conditions, !conditions.isEmpty
    else { return }
    step.report.siteDuties = step.report.siteDuties ?? SiteDuties()
    step.report.siteDuties?.conditions = conditions.foldingNames
  }

  /// The witness shows the conditions of the sites.
  func contribute(to sources: inout APISources) {
    guard keeper.current == nil else { return }
    for report in cluster.freshReports.values.sorted(by: { $0.node.text < $1.node.text }) {
      for var condition in report.siteDuties?.conditions ?? []
      where sources.conditions.first(condition.code, of: condition.subject)?.severity != condition.severity {
        condition.message = "\(report.node) reports: \(condition.message)"
        sources.conditions.append(condition)
      }
    }
  }

  private func reportDuties(_ step: inout ClusterStep) {
    guard let dns = keeper.current?.plan.dns, dns.isOneCluster, dns.names.contains(where: { $0.follows == nil })
    else { return keeper.drainedNames = [] }
    let members = cluster.plan.cluster.members.filter { $0.role != .witness }
    let drained = Set(members.filter { step.report.draining.contains($0.name) }.compactMap(\.site))
    func canLeave(_ name: APIDNS.Name) -> Bool {
      name.manual?.site != dns.site
        && name.candidates.contains {
          $0.site != dns.site && $0.health == .fit && !drained.contains($0.site)
            && name.portFault(afterMoveFrom: dns.site, to: $0.site) == nil
        }
    }
    let names = keeper.shown?.names.filter { $0.follows == nil } ?? []
    keeper.drainedNames = drained.contains(dns.site) ? Set(names.filter(canLeave).map(\.name)) : []
    let here = names.filter { $0.manual?.site == dns.site || $0.state == .served && $0.site == dns.site }
    let (manual, stuck) = (
      here.filter { $0.manual?.site == dns.site }.map(\.name), here.filter { !canLeave($0) }.map(\.name)
    )
    var duties = SiteDuties()
    duties.hasPendingUpdates = keeper.shown?.updates?.pending ?? 0 > 0
    if let first = manual.first {
      duties.refusal =
        "site \(dns.site) is active for DNS names with `failover: manual`: \(manual.shortList) "
        + "(run `afloat dns move \(manual.count == 1 ? first : "NAME...") SITE`)"
    } else if !stuck.isEmpty {
      duties.refusal = "no other site can serve these DNS names: \(stuck.shortList) (see `afloat dns`)"
    }
    let seconds = cachedSeconds(Set(here.map(\.name)), dns, step.now)
    if !here.isEmpty {
      duties.obstacle = duties.refusal ?? "DNS names still point here: \(here.map(\.name).shortList)"
    } else if names.isEmpty || names.contains(where: { $0.state == .waiting }) {
      duties.obstacle = "the active sites of the DNS names are not known yet"
    } else {
      duties.obstacle = seconds.map { "cached DNS answers may send clients here for another \($0) s" }
    }
    step.report.siteDuties = duties
  }

  private func cachedSeconds(_ here: Set<String>, _ dns: DNSConfiguration, _ now: Instant) -> Int64? {
    if cluster.freshReports.values.contains(where: { $0.siteDuties?.hasPendingUpdates == true }) {
      namedAt = namedAt.mapValues { _ in now }
    }
    // The previous agent may have had a name until its end.
    let isFirst = exchange(&isFirstStep, with: false)
    for name in dns.names where here.contains(name.name) || isFirst && name.follows == nil {
      namedAt[dns.cacheTime(of: name).milliseconds] = now
    }
    func left(_ ttl: Int64, _ at: Instant) -> Int64 { ttl + (at + Self.reportDelay - now).milliseconds }
    namedAt = namedAt.filter { left($0, $1) > 0 }
    return namedAt.map { left($0, $1) / 1_000 + 1 }.max()
  }
}
