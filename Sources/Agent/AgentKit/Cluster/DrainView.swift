// The drains of members and of the zone's servers, and how far each has come.

package import APIModel
internal import Control
internal import Fitness
package import Intents
internal import Kernel
package import Primitives

package struct DrainView: ClusterReading, Sendable {
  package let cluster: Cluster
  package let registry: (any ServerRegistry)?

  package init(_ cluster: Cluster, registry: (any ServerRegistry)?) {
    self.cluster = cluster
    self.registry = registry
  }

  package func isServer(_ node: NodeName) -> Bool { registry?.isServer(node) ?? false }

  package var all: [NodeName: DrainIntent] { all(by: intents) }

  /// A former member's drain does not hold for a server of its name.
  package func all(by intents: Intents) -> [NodeName: DrainIntent] {
    intents.drains.filter { !isServer($0.key) }.merging(registry?.drains ?? [:]) { $1 }
  }

  package func progress(of node: NodeName) -> DrainProgress {
    if let registry, registry.isServer(node) { return registry.progress(of: node) }
    var progress: DrainProgress = DrainProgress(members: members, reports: reports, now: Clock.monotonic)
    let held: [String] = progress.reports[node]?.report.vipsHeld ?? []
    progress.vipsWithoutRelief = electedVIPs.filter { held.contains($0.name) && placement(of: $0).relief == nil }.map(
      \.name)
    return progress
  }

  package func drains(only: NodeName?) -> [APIDrain] {
    let now = Clock.monotonic
    return all.filter { $0.key == only ?? $0.key }.sorted { $0.key < $1.key }.map { node, intent in
      let progress = progress(of: node)
      let blockers = progress.blockers(of: node)
      let late = cluster.drainClock.isOver(node, intent, for: intent.gracePeriod, now: now)
      let since = localTime(of: node, intent, now)
      let ended = progress.reports.values.reduce(0) { $0 + ($1.report.ended?[node.text] ?? 0) }
      return APIDrain(
        node: node.text, phase: blockers.isEmpty ? .drained : late ? .deadlinePassed : .draining, by: intent.by,
        reason: intent.reason, since: APITime(unixNanoseconds: since),
        deadline: intent.span.map {
          APITime(unixNanoseconds: since.addingReportingOverflow($0.nanoseconds).partialValue)
        },
        untilReboot: intent.untilReboot, untilHealthy: intent.untilHealthy, blocking: blockers,
        ended: ended == 0 ? nil : ended, error: progress.error(of: node))
    }
  }

  /// When the drain began by this node's clock: as it is recorded, unless the clock of the node that was asked is another one.
  private func localTime(of node: NodeName, _ intent: DrainIntent, _ now: Instant) -> Int64 {
    let here = Clock.unixNanoseconds - cluster.drainClock.elapsed(of: node, now: now).nanoseconds
    let (difference, overflow) = here.subtractingReportingOverflow(intent.sinceUnixNanoseconds)
    return overflow || abs(difference) >= ClockSkews.limit.nanoseconds ? here : intent.sinceUnixNanoseconds
  }

  /// Empty where this node has no balancer that could tell.
  package func losses(of node: NodeName, for origin: NodeName) -> [PoolLoss] {
    guard let balancer = plan.balancer, let status = controls.view.balancer else { return [] }
    return PoolLoss.losses(of: node, balancer, status, intents: intents, drains: all).map { loss in
      var loss = loss
      // A server learns nothing of other servers.
      if origin != plan.node, !loss.missing.isEmpty { loss.missing = ["\(loss.missing.count) down or drained"] }
      return loss
    }
  }
}
