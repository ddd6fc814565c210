// The connections that a drained node still serves at the addresses of VIPs, whichever program or kernel path has them.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

extension DrainTracker {
  /// A report names only so many ports of other programs; its total has all of them.
  private static let maximumNamedPortCount = 8

  var keptVIPs: Set<String> {
    let view = controls.view
    let probed = plan.cluster.vips.filter(\.outlastsHolding).map(\.name)
    let released = (view.elector?.vips ?? []).filter { $0.role != .holder }.map(\.name)
    return view.keptVIPs.union(probed.filter(released.contains))
  }

  /// Once an address has left, nothing can arrive on its connections, so only those of VIPs that are held or kept count.
  func countClients(into report: inout NodeReport, isForced: Bool) {
    if let ends = plan.balancer?.followingEndpoints, !ends.isEmpty {
      let open = try? ConnectionTable.open(addresses: Set(ends.map(\.address)))
      return report.clientConnections = open?.count { ends.contains($0.local) } ?? 1
    }
    let here = keptVIPs.union(report.vipsHeld ?? [])
    let addresses = Set(plan.cluster.vips.filter { here.contains($0.name) }.flatMap { $0.addresses.map(\.address) })
    guard !addresses.isEmpty else { return }
    // Connections that cannot be counted are not known to be gone.
    guard let all = try? ConnectionTable.open(addresses: addresses) else { return report.clientConnections = 1 }
    let ports = plan.listenerPorts
    // This host's own connection to a direct server may come from the VIP, but this node does not serve it.
    let ends: Set<Endpoint> = Set(all.filter { $0.remote.address == $0.local.address }.map(\.local))
    let served = all.filter { $0.remote.address != $0.local.address || ends.contains($0.remote) }
    // A forced drain resets only the balancer's clients, and no longer waits for the others.
    let open = served.filter { !isForced || ports.contains($0.local.port) }
    var others: [String: Int] = [:]
    for connection in open where !ports.contains(connection.local.port) {
      others["\(connection.local) of another program", default: 0] += 1
    }
    guard let forwarded = isForced ? [:] : ForwardedConnections.counts(addresses: scopes(of: here)) else {
      return report.clientConnections = max(1, open.count)
    }
    for (endpoint, count) in forwarded {
      others[
        endpoint.port == 0 ? "\(endpoint.address) (source NAT)" : "\(endpoint) (forwarded by the kernel)"] =
        count
    }
    report.clientConnections = forwarded.values.reduce(open.count, +)
    let named = others.sorted { ($0.value, $1.key) > ($1.value, $0.key) }.prefix(Self.maximumNamedPortCount)
    report.otherClients =
      named.isEmpty ? nil : Dictionary(uniqueKeysWithValues: Array(named).map { ($0.key, $0.value) })
  }

  /// An address that this node only keeps has no age here, because the elector ends that in time.
  /// An address that every voter has came with this agent. The kernel remembers older connections that others have reset.
  private func scopes(of vips: Set<String>) -> [IPAddress: ForwardedConnections.Scope] {
    let held = (controls.view.elector?.vips ?? []).filter { $0.role == .holder && $0.sinceUnixNanoseconds > 0 }
    let standbyAge = Clock.monotonic - startedAt
    return plan.cluster.vips.filter { vips.contains($0.name) }.reduce(into: [:]) { scopes, vip in
      let age: TimeSpan? = held.first { $0.name == vip.name }?.changedAt.map { Clock.monotonic - $0 }
      for prefix in vip.addresses { scopes[prefix.address] = .init(age: vip.servers.areSteered ? standbyAge : age) }
    }
  }
}
