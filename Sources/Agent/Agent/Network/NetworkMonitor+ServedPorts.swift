// Feeds `ServedPorts` with the SYNs and datagrams that pass this holder's firewall, and with the kernel's list of listening sockets.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

extension NetworkMonitor {
  /// The ports of further addresses stay unknown.
  private static let maximumWatchedCount: Int = 8
  /// The kernel's table grows with the connections, so its polls take one part in so many of a core.
  private static let pollShare: Int64 = 1_000

  /// The VIPs whose clients go to the user's own programs.
  var plainVIPs: [VIPConfiguration] {
    let (plan, interface): (ClusterPlan, String?) = (plan, probedInterface)
    guard plan.paths != .off, let binds: [Endpoint] = bindsOfVIPs else { return [] }
    return plan.cluster.vips.filter { vip in
      !vip.needsBalancer && vip.announcement == .arp && !vip.servers.areSteered && vip.interface == interface
        && !plan.services.contains { $0.vip == vip.name }
        && !vip.addresses.contains { prefix in binds.contains { $0.address.receives(at: prefix.address) } }
    }
  }

  var servedByAnyMember: [Endpoint] {
    let told: Set<Endpoint> = Set(freshReports.values.flatMap { $0.network?.servedPorts ?? [] })
      .subtracting(freshReports.values.flatMap { $0.network?.restrictedPorts ?? [] })
    let addresses: Set<IPAddress> = told.isEmpty ? [] : Set(plainVIPs.flatMap(\.addresses).map(\.address))
    return told.filter { addresses.contains($0.address) }
  }

  func noteClients(_ view: NodeView, now: Instant) {
    let plan: ClusterPlan = plan
    let held: Set<String> = Set((view.elector?.vips ?? []).filter { $0.role == .holder }.map(\.name))
    let before: [IPAddress: (tcp: SYNWatcher, udp: SYNWatcher?)] = exchange(&watchers, with: [:])
    let probers: [IPAddress] = plan.cluster.members.flatMap(\.addresses) + otherAddresses.byMember.values.joined()
    var (byTCP, byUDP): (Set<Endpoint>, Set<Endpoint>) = ([], [])
    for address in plainVIPs.filter({ held.contains($0.name) }).flatMap(\.addresses).prefix(Self.maximumWatchedCount)
      .map(\.address)
    {
      func targets(_ watcher: SYNWatcher?) -> [Endpoint] {
        (watcher?.attempts() ?? []).filter { $0.source != address && !probers.contains($0.source) }
          .map { Endpoint(address: address, port: $0.port) }
      }
      watchers[address] = before[address] ?? (try? (SYNWatcher(at: address), nil))
      if watchers[address]?.udp == nil, servedPorts.listening.contains(ServedPorts.dns) {
        watchers[address]?.udp = try? SYNWatcher(ofDatagramsAt: address)
      }
      byTCP.formUnion(targets(watchers[address]?.tcp))
      byUDP.formUnion(targets(watchers[address]?.udp).filter { $0.port == ServedPorts.dns })
    }
    let suspected: [UInt16] = networkBook.suspectedProbes.filter { $0.member == plan.node }.map(\.port)
    servedPorts.note(byTCP: byTCP, byUDP: byUDP, suspected: Set(suspected), now: now)
  }

  func pollListeningPorts() async {
    let began: Instant = Clock.monotonic
    guard began >= nextPortsPoll, !watchers.isEmpty || !servedByAnyMember.isEmpty else { return }
    let addresses: Set<IPAddress> = Set(plainVIPs.flatMap(\.addresses).map(\.address))
    if let ports: Set<UInt16> = await onProbingQueue({ try? ConnectionTable.listeningPorts(at: addresses) }) {
      servedPorts.listening = ports
    }
    nextPortsPoll = began + min(Clock.monotonic - began, .seconds(1)) * Self.pollShare
  }
}
