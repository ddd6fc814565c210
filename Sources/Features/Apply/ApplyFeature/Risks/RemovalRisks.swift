// The risks of removing a member on which the others still depend.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Primitives

struct RemovalRisks: AgentPart, ClusterReading {
  let place: ApplyPlace
  let driver: ApplyDriver

  var cluster: Cluster { place.cluster }

  func risks(of change: ProposedChange) async -> [Risk] {
    guard case .removal(let name, _) = change, place.reachable.contains(name),
      let agent: any RunningAgent = await driver.agent
    else { return [] }
    if let risk: Risk = risk(without: name) { return [risk] }
    if (try? await ApplyOrders(place, driver).settles({ await keepsServers(without: name, agent) })) == true {
      return []
    }
    return [
      Risk(
        .clusterSplit, "more joined servers reach it than any other member",
        remedy: "open cluster.zone_port (usually TCP \(ZoneTerms.usualPort)) on the other members")
    ]
  }

  /// Unlike a drain, a removal cannot be taken back. So problems count here before they have lasted.
  private func risk(without name: NodeName) -> Risk? {
    let (state, reachable) = (cluster.state, place.reachable.union([plan.node]))
    // The elector and the network monitor know a member for a moment after its removal.
    let staying: Set<NodeName> = Set(plan.cluster.members.map(\.name)).subtracting([name])
    if let link = controls.view.links.first(where: {
      $0.hearer == name && $0.isHeard && staying.contains($0.other) && !reachable.contains($0.other)
    }) {
      return Risk(
        .clusterSplit,
        "\(plan.node) cannot reach \(link.other) directly, and may lose all contact with it without \(name)")
    }
    if let link = state.networkFaults.links.first(where: { !$0.nodes.isEmpty && staying.isSuperset(of: $0.nodes) }) {
      return Risk(.clusterSplit, link.message)
    }
    let serving = freshReports.compactMapValues { $0.network?.serving }
    // A drained member takes no VIP, so the servers that it reaches do not help.
    let others = serving.filter { staying.contains($0.key) && intents.drain(of: $0.key) == nil }.values
    for pool in serving[name]?.livePools ?? []
    where !others.isEmpty && others.allSatisfy({ $0.deadPools.contains(pool) }) {
      let servers = plan.balancer?.pools.first { $0.name == pool }?.servers ?? []
      if servers.contains(where: { $0.endpoint.address.isLoopback }) { continue }
      let note: String = staying.contains { intents.drain(of: $0) != nil } ? ", except perhaps a drained one" : ""
      return Risk(.successorFaulty, "no other member reaches a server of pool \(pool)\(note)")
    }
    return state.suspicions.filter { staying.contains($0.key) }.map { "\($0.key) cannot serve clients: \($0.value)" }
      .min().map {
        Risk(.successorFaulty, $0)
      }
  }

  /// A member that does not respond is no obstacle.
  private func keepsServers(without name: NodeName, _ agent: any RunningAgent) async -> Bool {
    func count(of peer: NodeName) async -> Int? {
      await peers.request(HostWatch.Command.countLiveServers, of: peer, timeout: .seconds(2))?.decoded(as: Int.self)
    }
    guard let own = await agent.sources().shown.zone, own.silent + own.starting > 0, let needed = await count(of: name),
      needed > own.alive
    else { return true }
    for peer in place.reachable.subtracting([name]) where await count(of: peer) ?? needed >= needed { return true }
    return false
  }
}
