// The use that clients make of a VIP on its holder, beyond the configuration's listeners.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Grading
internal import Kernel
internal import Primitives

struct HolderSurvey: Codable, Sendable {
  var ports: Set<UInt16> = []
  /// Programs listen on these at the VIP, whether or not the drill tests them.
  var openPorts: Set<TransportPort> = []
  /// Connections by NAT or IPVS. Idle ones do not survive the VIP's return.
  var hasForwarded: Bool = false

  /// Programs choose such ports by chance, so they differ between machines.
  private static let firstEphemeralPort: UInt16 = 32_768
  /// Programs send from higher UDP ports, and DHCP uses no VIP.
  private static let udpServerPorts: Set<UInt16> = Set<UInt16>(1..<1_024).subtracting([67, 68, 546, 547])

  /// The result is empty if the holder does not respond.
  static func ask(about name: String, _ cluster: Cluster) async -> HolderSurvey {
    guard let holder: NodeName = cluster.controls.view.elector?.vips.first(where: { $0.name == name })?.holder else {
      return HolderSurvey()
    }
    if holder == cluster.plan.node { return await take(of: name, cluster.plan) }
    return await cluster.peers.request(DrillProbe.Command.surveyVIP(name), of: holder, timeout: .seconds(3))?.decoded(
      as: Self.self) ?? HolderSurvey()
  }

  /// Those of the holder's VIPs whose survey would have `hasForwarded`. Empty if the holder does not respond.
  static func forwardedVIPs(among names: [String], on holder: NodeName, _ cluster: Cluster) async -> Set<String> {
    var found: Set<String> = []
    if holder == cluster.plan.node {
      found = await forwardedVIPs(cluster.plan)
    } else if cluster.peers.link.level(of: holder) >= .numbered {
      let answer = await cluster.peers.request(DrillProbe.Command.listForwardedVIPs, of: holder, timeout: .seconds(3))
      found = answer?.decoded(as: Set<String>.self) ?? []
    } else {
      for name in names where await ask(about: name, cluster).hasForwarded { found.insert(name) }
    }
    return found.intersection(names)
  }

  /// For all VIPs, from one reading of the kernel's tables.
  static func forwardedVIPs(_ plan: ClusterPlan) async -> Set<String> {
    let names: [IPAddress: String] = plan.cluster.vips.namesByAddress
    return await withCheckedContinuation { done in
      DispatchQueue.global().async {
        let counts: [Endpoint: Int] =
          ForwardedConnections.counts(addresses: names.mapValues { _ in ForwardedConnections.Scope() }) ?? [:]
        done.resume(returning: Set(counts.keys.compactMap { names[$0.address] }))
      }
    }
  }

  static func take(of name: String, _ plan: ClusterPlan) async -> HolderSurvey {
    guard let vip: VIPConfiguration = plan.cluster.vips.first(where: { $0.name == name }) else { return HolderSurvey() }
    let hasOwnPorts: Bool =
      plan.balancer?.listeners.contains { $0.receives(at: vip) } == true || plan.services.contains { $0.vip == name }
    return await withCheckedContinuation { done in
      DispatchQueue.global().async {
        done.resume(returning: read(vip, hasOwnPorts: hasOwnPorts, clusterPort: plan.cluster.group.port))
      }
    }
  }

  private static func read(_ vip: VIPConfiguration, hasOwnPorts: Bool, clusterPort: UInt16) -> HolderSurvey {
    let addresses: Set<IPAddress> = Set(vip.addresses.map(\.address))
    let listening: Set<UInt16> = ((try? ConnectionTable.listeningPorts(at: addresses)) ?? []).subtracting([clusterPort])
    var open: Set<TransportPort> = Set(listening.map { TransportPort($0) })
    for end in (try? ConnectionTable.listeners(isUDP: true)) ?? []
    where end.address.isUnspecified || addresses.contains(end.address) {
      open.insert(TransportPort(end.port, isUDP: true))
    }
    let forwarded: [Endpoint: Int] =
      ForwardedConnections.counts(addresses: addresses.reduce(into: [:]) { $0[$1] = ForwardedConnections.Scope() })
      ?? [:]
    var ports: Set<UInt16> = []
    // A plain `port` that is open only at another address may be a helper's, so it does not name the clients' port.
    let namesPorts: Bool = vip.requires.contains {
      if case .port(let port) = $0.kind { open.contains(port) } else { $0.kind.port != nil }
    }
    if !hasOwnPorts, !namesPorts {
      ports = listening.intersection(((try? ConnectionTable.open(addresses: addresses)) ?? []).map(\.local.port))
      ports.formUnion(forwarded.keys.map(\.port).filter { $0 != 0 })
      if ports.isSubset(of: [ServedPorts.ssh]) { ports = listening.filter { $0 < firstEphemeralPort } }
      ports.remove(ServedPorts.ssh)
    }
    ports.formUnion(vip.requiredPorts.filter { !$0.isUDP }.map(\.number))
    let likely: [TransportPort] = open.sorted { $0.number < $1.number }.filter { (port: TransportPort) -> Bool in
      if vip.requiredPorts.contains(port) { return true }
      return port.isUDP
        ? udpServerPorts.contains(port.number) : port.number < firstEphemeralPort && port.number != ServedPorts.ssh
    }
    return HolderSurvey(
      ports: Set(ports.sorted().prefix(DrillProbe.maximumCount)),
      openPorts: Set(likely.prefix(DrillProbe.maximumCount)), hasForwarded: !forwarded.isEmpty)
  }
}
