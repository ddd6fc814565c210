// Servers that join a cluster by invitation, and rolling runs over them and the members. A member of a cluster is the zone's
// core; any other node may become a server.

package import APIModel
package import AgentKit
internal import Control
package import Primitives
internal import Settings

package enum ZoneFeature: JoiningFeature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    let store = start.plan.elector.map { _ in ZoneStore(directory: start.stateDirectory) }
    start.configuration.pools = ZonePools.fill(
      start.configuration.pools, from: store?.first.register, start.plan.elector)
    start.plan.balancer?.pools = start.configuration.pools
    return { context in
      guard let cluster = context.cluster, let store else { return await serverParts(context) }
      let core = try ZoneCore(cluster, store: store)
      let (orders, rolling) = (
        ZoneOrders(core),
        RollingKeeper(RollingCluster(core: core), directory: context.stateDirectory, runDirectory: context.runDirectory)
      )
      return [
        core, SilenceWatch(core: core), orders, rolling, ServerExpiry(orders, board: context.board),
        HealthyDrains(core: core), AbandonedDrains(core: core),
        ZoneRoutes.core(orders, rolling), RollingRisks(core: core),
      ]
    }
  }

  private static func serverParts(_ context: FeatureContext) async -> [any AgentPart] {
    let membership = ZoneMembership(directory: context.stateDirectory, controls: context.controls)
    await membership.begin()
    return [membership, ZoneRoutes.server(membership)] + (context.plan.balancer == nil ? [CodePageRelease()] : [])
  }

  package static func review(_ file: inout FileReview) {
    guard file.purpose != .check, file.elector != nil else { return }
    file.pools = ZonePools.fill(
      file.pools, from: ZoneStore(directory: file.stateDirectory).first.register, file.elector)
  }

  package static func storedName(in stateDirectory: String) -> NodeName? { ServerCredentials.name(in: stateDirectory) }
  package static func join(_ order: JoinOrder) throws -> String? {
    order.invitation.hasPrefix(JoinOrder.memberPrefix) ? nil : try ZoneJoin.join(order)
  }
}
