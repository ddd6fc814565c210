// The use that clients make of a VIP on its holder, beyond the configuration's listeners.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Kernel
internal import Primitives

struct HolderSurvey: Codable, Sendable {
  var ports: Set<UInt16> = []
  /// Connections by NAT or IPVS. Idle ones do not survive the VIP's return.
  var hasForwarded: Bool = false

  /// Programs choose such ports by chance, so they differ between machines.
  private static let firstEphemeralPort: UInt16 = 32_768

  /// The result is empty if the holder runs an earlier release.
  static func ask(about name: String, _ cluster: Cluster) async -> HolderSurvey {
    guard let holder: NodeName = cluster.controls.view.elector?.vips.first(where: { $0.name == name })?.holder else {
      return HolderSurvey()
    }
    if holder == cluster.plan.node { return await take(of: name, cluster.plan) }
    return await cluster.peers.request(DrillProbe.Command.surveyVIP(name), of: holder, timeout: .seconds(3))?.decoded(
      as: Self.self) ?? HolderSurvey()
  }

  static func take(of name: String, _ plan: ClusterPlan) async -> HolderSurvey {
    guard let vip: VIPConfiguration = plan.cluster.vips.first(where: { $0.name == name }) else { return HolderSurvey() }
    let hasOwnPorts: Bool =
      plan.balancer?.listeners.contains { $0.receives(at: vip) } == true || plan.services.contains { $0.vip == name }
    return await withCheckedContinuation { done in
      DispatchQueue.global().async {
        done.resume(returning: read(vip, namesPorts: hasOwnPorts || !vip.requiredPorts.isEmpty))
      }
    }
  }

  private static func read(_ vip: VIPConfiguration, namesPorts: Bool) -> HolderSurvey {
    let addresses: Set<IPAddress> = Set(vip.addresses.map(\.address))
    let listening: Set<UInt16> = (try? ConnectionTable.listeningPorts(at: addresses)) ?? []
    let forwarded: [Endpoint: Int] =
      ForwardedConnections.counts(addresses: addresses.reduce(into: [:]) { $0[$1] = ForwardedConnections.Scope() })
      ?? [:]
    var ports: Set<UInt16> = Set(vip.requiredPorts.filter { !$0.isUDP }.map(\.number))
    if !namesPorts {
      ports = listening.intersection(((try? ConnectionTable.open(addresses: addresses)) ?? []).map(\.local.port))
      ports.formUnion(forwarded.keys.map(\.port).filter { $0 != 0 })
      if ports.isSubset(of: [ServedPorts.ssh]) { ports = listening.filter { $0 < firstEphemeralPort } }
      ports.remove(ServedPorts.ssh)
    }
    return HolderSurvey(ports: Set(ports.sorted().prefix(DrillProbe.maximumCount)), hasForwarded: !forwarded.isEmpty)
  }
}
