// A VIP stays on a holder without a balancer if no other node is eligible, and then its clients fail. Every member finds that
// outage in the members' reports.

internal import APIModel
package import AgentKit
internal import Control
internal import Primitives
internal import Settings
internal import Synchronization

package final class BalancerWatch: AgentPart {
  /// Longer than a restart of the balancer, or a handover of the VIP.
  private static let gracePeriod = TimeSpan.seconds(5)

  private struct Holding: Hashable, Sendable {
    var node: NodeName
    var vip: String
  }

  private struct State: Sendable {
    /// When each holder was first seen without a balancer.
    var since: [Holding: Instant] = [:]
    var lasting: [Holding] = []
  }

  private let cluster: Cluster
  private let state = Mutex(State())

  package init(_ cluster: Cluster) { self.cluster = cluster }

  package func step(_ step: inout ClusterStep) {
    let now = step.now
    var found: [Holding] = []
    // A node without listeners reports an empty list of servers.
    for (node, report) in cluster.freshReports where report.servers == nil {
      for vip in report.vipsHeld ?? [] { found.append(Holding(node: node, vip: vip)) }
    }
    state.withLock { state in
      var since: [Holding: Instant] = [:]
      for holding in found { since[holding] = state.since[holding] ?? now }
      state.since = since
      state.lasting = found.filter { now - (since[$0] ?? now) >= Self.gracePeriod }
    }
  }

  package func contribute(to sources: inout APISources) {
    let lasting = state.withLock { $0.lasting }
    guard !lasting.isEmpty else { return }
    let served = servedVIPs(sources.configuration)
    for node in Set(lasting.map(\.node)).sorted() {
      let vips = lasting.filter { $0.node == node && served.contains($0.vip) }.map(\.vip).sorted()
      guard !vips.isEmpty else { continue }
      sources.conditions.append(
        Condition(
          as: .critical, .nodeCannotServe, .node(node.text),
          "\(node) holds VIP \(vips.shortList), but its balancer is not running",
          remedy: "run afloat status on that node for the cause"))
    }
  }

  /// The VIPs whose clients need the balancer. A listener on all addresses is meant for a service's VIP only if there is no other.
  private func servedVIPs(_ configuration: Configuration) -> Set<String> {
    let vips = cluster.plan.cluster.vips
    let binds: [IPAddress] = configuration.listeners.flatMap(\.bind).map(\.address)
    let ofServices = Set(configuration.services.compactMap(\.vip))
    let hasOthers = vips.contains { !ofServices.contains($0.name) }
    var served: Set<String> = []
    for vip in vips {
      let usable = hasOthers && ofServices.contains(vip.name) ? binds.filter { !$0.isUnspecified } : binds
      for address in vip.addresses.map(\.address) where usable.contains(where: { $0.receives(at: address) }) {
        served.insert(vip.name)
      }
    }
    return served
  }
}
