// Failover between sites by DNS: the link to the other sites, the name server's orders, and updates of other name servers.

package import AgentKit
internal import Control
internal import DNSClient
internal import Settings

package enum SitesFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    start.configuration.warnings += start.configuration.updateKeyWarnings
    let plan = SitePlan(start.loaded, node: start.plan.node)
    return { context in
      let first = try await openingPorts(context.logger) { isLastTry in
        try plan.map { SiteKeeper.Setup(plan: $0, sockets: try SiteSockets($0, before: nil, skipsBusy: isLastTry)) }
      }
      let keeper = try SiteKeeper(context, first: first)
      guard let cluster = context.cluster else { return [keeper] }
      return [keeper, FollowingReporter(keeper, cluster, context.controls), DutyReporter(keeper, cluster)]
    }
  }

  package static func runIfChild(_ arguments: [String]) { UpdateProgram.runIfChild(arguments) }
}

extension Configuration {
  var updateKeyWarnings: [String] {
    (needsUpdateSecret ? dns?.update : nil).flatMap(ZoneUpdate.faultOfSecret).map { ["dns.update: \($0)"] } ?? []
  }
}
