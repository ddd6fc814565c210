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
    let addresses: Set<IPAddress> = told.isEmpty ? [] : Set(plainVIPs.flatMap(\.addresses).map(\.address))
    return told.filter { addresses.contains($0.address) }
  }

  func noteClients(_ view: NodeView, now: Instant) {
    let plan: ClusterPlan = plan
    let held: Set<String> = Set((view.elector?.vips ?? []).filter { $0.role == .holder }.map(\.name))
    let before: [IPAddress: (tcp: SYNWatcher, udp: SYNWatcher?)] = exchange(&watchers, with: [:])
    let probers: [IPAddress] = plan.cluster.members.flatMap(\.addresses) + otherAddresses.byMember.values.joined()
    var reached: Set<Endpoint> = []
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
      reached.formUnion(targets(watchers[address]?.tcp))
      reached.formUnion(targets(watchers[address]?.udp).filter { $0.port == ServedPorts.dns })
    }
    var named: [IPAddress: Set<UInt16>] = [:]
    for vip in plan.cluster.vips where !vip.requiredPorts.isEmpty {
      for prefix in vip.addresses { named[prefix.address] = Set(vip.requiredPorts.map(\.number)) }
    }
    servedPorts.note(reached, named: named, now: now)

    hookedPorts.note(survey, hooked: plan.cluster.vips.hooked, held: held, now: now)
    let served: [String] = plan.cluster.vips.filter { held.contains($0.name) || $0.standbysServe }.map(\.name)
    passedPorts.note(
      survey, suspected: networkBook.suspectedPorts(of: plan.node), served: served, members: probers, now: now)
  }

  /// A VIP's required TCP ports that only a helper listens on, such as a status page beside the port that clients use.
  var unusedPorts: Set<VIPPort> {
    let (served, binds): ([Endpoint], [Endpoint]) = (servedByAnyMember, bindsOfVIPs ?? [])
    var unused: Set<VIPPort> = []
    for vip in plan.cluster.vips where !plan.services.contains(where: { $0.vip == vip.name }) {
      let addresses: [IPAddress] = vip.addresses.map(\.address)
      let used: Set<UInt16> = Set(
        (served + binds).filter { end in addresses.contains(where: end.address.receives(at:)) }.map(\.port))
      for port in vip.requiredPorts where !used.isEmpty && !port.isUDP && !used.contains(port.number) {
        unused.formUnion(addresses.map { VIPPort(vip.name, $0, port) })
      }
    }
    return unused
  }

  /// The ports at which clients have passed wherever a probe has failed.
  var overruledPorts: [UInt16] {
    let failed: [ListenerProbe] = networkBook.suspectedProbes.filter { $0.member == plan.node }
    return Dictionary(grouping: failed, by: \.port).filter { port, probes in
      probes.allSatisfy { probe in
        passedPorts.ports.contains { $0.port.number == port && $0.address == probe.vip ?? $0.address }
      }
    }.keys.sorted()
  }

  var unprobedPorts: [UInt16] {
    let absent: Set<UInt16> = Set(servedByAnyMember.map(\.port)).subtracting(servedPorts.listening)
      .subtracting(plan.cluster.vips.flatMap(\.requiredPorts).map(\.number)).subtracting(bindsOfVIPs?.map(\.port) ?? [])
    return absent.union(survey?.unsurePorts ?? []).sorted()
  }

  func pollListeningPorts() async {
    let began: Instant = Clock.monotonic
    // A port whose program has been retired must not look blocked until the next poll.
    let isDue: Bool = began >= nextPortsPoll || !networkBook.suspectedPorts(of: plan.node).isEmpty
    guard isDue, !watchers.isEmpty || !servedByAnyMember.isEmpty else { return }
    let addresses: Set<IPAddress> = Set(plainVIPs.flatMap(\.addresses).map(\.address))
    if let ports: Set<UInt16> = await perform(on: probing, { try? ConnectionTable.listeningPorts(at: addresses) }) {
      servedPorts.listening = ports
    }
    nextPortsPoll = began + min(Clock.monotonic - began, .seconds(1)) * Self.pollShare
  }
}
