// The drains of members and of the zone's servers, and how far each has come.

package import APIModel
internal import Control
package import Drains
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

  /// The members report on each joined server apart.
  private func reports(on node: NodeName) -> [NodeName: NodeReport.Received] {
    isServer(node) ? registry?.reports(on: node) ?? [:] : reports
  }

  package func progress(of node: NodeName) -> DrainProgress {
    let (reports, fresh): ([NodeName: NodeReport.Received], [NodeName: NodeReport]) = (reports(on: node), freshReports)
    let drain: DrainIntent? = isServer(node) ? registry?.drains[node] : intents.drain(of: node)
    // A member counts while its agent speaks, even if its heartbeats do not arrive.
    let present: [ClusterMember] = members.map {
      ClusterMember(name: $0.name, alive: $0.alive || fresh[$0.name] != nil, mayHold: $0.mayHold)
    }
    var progress: DrainProgress = DrainProgress(
      of: node, sinceUnixNanoseconds: drain?.sinceUnixNanoseconds, members: present, reports: reports,
      now: Clock.monotonic)
    guard let held: [String] = reports[node]?.report.vipsHeld, !held.isEmpty else { return progress }
    // The report may be older than a handover.
    progress.vipsWithoutRelief = electedVIPs.filter { held.contains($0.name) }.compactMap { vip in
      let present = placement(of: vip)
      return present.holder == node && present.relief == nil ? vip.name : nil
    }
    return progress
  }

  /// Set if the drain had to kill a service's unit.
  package func error(of node: NodeName) -> String? {
    let errors: [String] = (reports[node]?.report.services ?? []).compactMap(\.drainError)
    return errors.isEmpty ? nil : errors.joined(separator: "; ")
  }

  /// The words of the VIPs' requirements that a member fails now. Nil if its results are unknown.
  package func unmetRequirements(of node: NodeName) -> [String]? {
    var unmet: [String] = []
    for vip in electedVIPs where !vip.outsideChecks.isEmpty {
      guard let own: Contender = placement(of: vip)[node], own.reason != .unreachable else { return nil }
      // A member without results has met nothing.
      unmet += vip.requires.enumerated().filter {
        $1.kind.isOutside && (!own.isGraded || own.grades.bad.contains(.requirement($0)))
      }.map(\.element.kind.words)
    }
    return unmet
  }

  package func drains(only: NodeName?) -> [APIDrain] {
    let now = Clock.monotonic
    return all.filter { $0.key == only ?? $0.key }.sorted { $0.key < $1.key }.map { node, intent in
      let blockers: [APIBlocker] = progress(of: node).blockers.map(APIBlocker.init)
      let late = cluster.drainClock.isOver(node, intent, for: intent.gracePeriod, now: now)
      let since = localTime(of: node, intent, now)
      let ended = reports(on: node).values.reduce(0) { $0 + ($1.report.ended?[node.text] ?? 0) }
      return APIDrain(
        node: node.text, phase: blockers.isEmpty ? .drained : late ? .deadlinePassed : .draining, by: intent.by,
        reason: intent.reason, since: APITime(unixNanoseconds: since),
        deadline: intent.span.map {
          APITime(unixNanoseconds: since.addingReportingOverflow($0.nanoseconds).partialValue)
        },
        untilReboot: intent.untilReboot, untilHealthy: intent.untilHealthy ? true : nil, blocking: blockers,
        ended: ended == 0 ? nil : ended, error: error(of: node))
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
