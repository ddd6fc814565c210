// The risks for the VIPs' holders. A departure is a move of each VIP to the member that `Forecast` names.

internal import APIModel
internal import AgentKit
internal import Control
internal import Fitness
internal import Intents
internal import Kernel
internal import Primitives

struct HandoverRisks: AgentPart, ClusterReading {
  let view: DrainView
  let features: [any AgentPart]

  var cluster: Cluster { view.cluster }

  func risks(of change: ProposedChange) async -> [Risk] {
    var forecast: Forecast = Forecast(view)
    switch change {
    case .move(let vips, let target): return await risks(ofMoving: vips, to: target)
    case .order(let change): change(&forecast)
    case .configuration(let change): forecast.load(change.after)
    case .departure(let node):
      forecast.drain(node)
      var risks: [Risk] = forecast.risks
      if let cause: String = freshReports[node]?.siteDuties?.refusal {
        risks.append(Risk(.noSuccessor, cause, price: "the drain waits for these names"))
      }
      var moves: [NodeName: [VIPConfiguration]] = [:]
      for vip in electedVIPs {
        let placement: Placement = forecast.placement(of: vip).placement
        guard placement.holder == node else { continue }
        if let next = placement.relief { moves[next, default: []].append(vip) } else { risks += lack(vip, placement) }
      }
      for (next, vips) in moves.sorted(by: { $0.key < $1.key }) {
        risks += await self.risks(ofMoving: vips, to: next) + (await features.risks(of: .move(vips, to: next)))
      }
      return risks
    default: return []
    }
    return forecast.risks
  }

  /// For a VIP that no member would take from its holder.
  private func lack(_ vip: VIPConfiguration, _ placement: Placement) -> [Risk] {
    let others: [Contender] = placement.contenders.filter { $0.name != placement.holder }
    // The holder goes on serving until that member is ready.
    if vip.announcement == .arp, !vip.requires.contains(where: \.strict),
      others.contains(where: { $0.reason == .starting })
    {
      return []
    }
    let causes: [String] = others.compactMap { one in
      one.moveObstacle.map { "\(one.name) \(one.predicate($0, requires: vip.requires))" }
    }
    return [
      Risk(.noSuccessor, (["no other node is eligible for VIP \(vip.name)"] + causes.prefix(2)).joined(separator: "; "))
    ]
  }

  private func risks(ofMoving vips: [VIPConfiguration], to next: NodeName) async -> [Risk] {
    var risks: [Risk] = vips.flatMap { faults(of: next, for: $0) }
    var keeping: [VIPConfiguration] = []
    for vip in vips {
      if let cause: String = connectionLoss(of: vip) {
        risks.append(Risk(.connectionsReset, cause))
      } else {
        keeping.append(vip)
      }
    }
    let losses: [String: String] = await OwnConnections.losses(of: keeping, at: next, cluster)
    return risks + keeping.compactMap { losses[$0.name] }.map { Risk(.someConnectionsReset, $0) }
  }

  private func faults(of next: NodeName, for vip: VIPConfiguration) -> [Risk] {
    var risks: [Risk] = []
    let placement: Placement = placement(of: vip)
    let grades: Grades? = placement[next].flatMap { $0.grades.isBeaten ? $0.grades : nil }
    let path: String? = grades?.bad.pathFault.map { "\(next) \($0.predicate)" }
    // A program that has a listener's port responds to the probes, so that port does not count as closed.
    let listeners: String? = grades?.bad.contains(.listeners) == true ? "\(next) fails the check listeners" : nil
    if let fault: String = path ?? cluster.state.networkFaults.closedPorts[next]
      ?? placement.holder.flatMap({ unreachedPool(of: next, unlike: $0) }) ?? listeners
    {
      risks.append(
        Risk(
          .successorFaulty, "VIP \(vip.name) would go to \(next), but \(fault)",
          remedy: "fix that or move the VIP first"))
    }
    if let doubt: String = cluster.state.networkFaults.doubts[next] {
      risks.append(Risk(.successorInDoubt, "VIP \(vip.name) would go to \(next), but \(doubt)"))
    }
    return risks
  }

  /// Counts at once, whereas a fault in the status has to last first.
  private func unreachedPool(of next: NodeName, unlike holder: NodeName) -> String? {
    guard let balancer = plan.balancer, let live = freshReports[holder]?.network?.serving?.livePools else { return nil }
    let used = balancer.poolsInUse(DrainOrders.switches(intents))
    let dead = freshReports[next]?.network?.serving?.deadPools ?? []
    // Servers at a loopback address may run on the holder alone.
    let shared = balancer.pools.filter {
      $0.ofService == nil && !$0.servers.contains { $0.endpoint.address.isLoopback }
    }
    return shared.first { used.contains($0.name) && live.contains($0.name) && dead.contains($0.name) }
      .map { "\(next) cannot reach any server of pool \($0.name)" }
  }
}

extension ClusterReading {
  /// Nil if the VIP's connections survive a planned handover.
  func connectionLoss(of vip: VIPConfiguration) -> String? {
    var cause: String?
    if vip.handover == .resets {
      cause = vip.servers == .leaseHolder ? "it needs quorum" : "the cloud moves it"
    } else if !vip.outlastsHolding, controls.view.gate?.fenced.contains(vip.name) == false {
      cause = "the kernel gate is not active"
    } else if vip.announcement == .arp, vip.handover != .offers, !plan.cluster.interfaces.contains(vip.interface),
      !vip.keepsConnectionsWithoutHeartbeats(
        members: plan.cluster.members, own: NetlinkConnection.ownNetworks(of: vip.interface))
    {
      cause = "the members have no addresses on \(vip.interface)"
    }
    return cause.map { "a handover of VIP \(vip.name) ends its open connections, because \($0)" }
  }
}
