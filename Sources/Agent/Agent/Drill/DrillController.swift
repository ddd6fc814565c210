// The routes of `afloat drill`, and this member's probes for the drills of others.

internal import APIModel
internal import AgentKit
internal import Control
internal import Fitness
internal import Grading
internal import Primitives

actor DrillController: AgentPart, ClusterReading {
  nonisolated let cluster: Cluster
  private var running: Task<APIDrill, Never>?

  init(_ cluster: Cluster) { self.cluster = cluster }

  nonisolated func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.drillPlans) { _ in await self.surveyedPlans() }
    table.post(Endpoints.drill) { request, _ in try await self.drill(request, agent) }
  }

  nonisolated func receive(_ event: PeerEvent) {
    guard let (command, reply) = event.command(DrillProbe.Command.self) else { return }
    reply.send(after: {
      switch command {
      case .probeVIP(let vip, let ports):
        return try ChannelAnswer(encoding: await DrillProbe(cluster: self.cluster, furtherPorts: ports).run(at: vip))
      case .surveyVIP(let vip): return try ChannelAnswer(encoding: await HolderSurvey.take(of: vip, self.cluster.plan))
      case .askPrograms(let ports):
        return try ChannelAnswer(
          encoding: await DrillProbe(cluster: self.cluster, furtherPorts: []).responses(at: ports))
      case .countOwnConnections(let name):
        return try ChannelAnswer(encoding: await OwnConnections.counts(to: self.plan.cluster.vips)[name] ?? 0)
      case .countAllOwnConnections:
        return try ChannelAnswer(encoding: await OwnConnections.counts(to: self.plan.cluster.vips))
      case .listForwardedVIPs: return try ChannelAnswer(encoding: await HolderSurvey.forwardedVIPs(self.plan))
      case .isDrilling: return try ChannelAnswer(encoding: await self.running != nil)
      }
    })
  }

  /// The drill ends early, and returns the VIP.
  func prepareStop() async -> Bool {
    running?.cancel()
    _ = await running?.value
    return true
  }

  private nonisolated var plans: [APIDrillPlan] {
    let plan: ClusterPlan = cluster.plan
    let vips: [APIDrillPlan] = electedVIPs.filter { vip in !plan.services.contains { $0.name == vip.name } }.map {
      APIDrillPlan(
        name: $0.name, vip: nil, hooks: $0.hooks, cost: connectionLoss(of: $0))
    }
    return vips
      + plan.services.map { service in
        let own: [String] = (service.programs?.all ?? []).filter { $0.name != "check" }.map(\.path) + service.units
        let ofVIP: [String] = plan.cluster.vips.first { $0.name == service.vip }?.hooks ?? []
        return APIDrillPlan(
          name: service.name, vip: service.vip, hooks: Set(own).sorted() + ofVIP,
          cost: "each move of service \(service.name) disconnects its clients")
      }
  }

  /// Each member reads the kernel's tables once, however many VIPs there are.
  private func surveyedPlans() async -> [APIDrillPlan] {
    var all: [APIDrillPlan] = plans
    let free: Set<String> = Set(all.filter { $0.cost == nil }.map(\.name))
    var held: [NodeName: [String]] = [:]
    var awaited: [NodeName: [VIPConfiguration]] = [:]
    for vip in electedVIPs where free.contains(vip.name) {
      let placement: Placement = placement(of: vip)
      if let holder: NodeName = placement.holder { held[holder, default: []].append(vip.name) }
      for standby in placement.standbys { awaited[standby, default: []].append(vip) }
    }
    var costs: [String: String] = [:]
    for (holder, names) in held {
      for name in await HolderSurvey.forwardedVIPs(among: names, on: holder, cluster) {
        costs[name] = "the return of VIP \(name) would reset its idle connections behind NAT or IPVS"
      }
    }
    for (standby, vips) in awaited.sorted(by: { $0.key < $1.key }) {
      costs.merge(await OwnConnections.losses(of: vips, at: standby, cluster)) { first, _ in first }
    }
    for index in all.indices where all[index].cost == nil { all[index].cost = costs[all[index].name] }
    return all
  }

  /// This member counts as drilling already, so of two drills that begin together at most one runs.
  private func drillAlone(_ name: String, watch: TimeSpan, _ agent: any RunningAgent) async -> APIDrill {
    for peer in peers.connected.sorted() {
      guard
        await peers.request(DrillProbe.Command.isDrilling, of: peer, timeout: .seconds(1))?.decoded(as: Bool.self)
          == true
      else { continue }
      return APIDrill(name: name, error: "another drill is under way on \(peer)")
    }
    let survey: HolderSurvey = await HolderSurvey.ask(about: name, cluster)
    var others: [String: HolderSurvey] = [:]
    for vip in plan.cluster.vips.moving(with: name) where vip.name != name {
      others[vip.name] = await HolderSurvey.ask(about: vip.name, cluster)
    }
    let drill: Drill = Drill(
      cluster: cluster, agent: agent, name: name, watch: watch, survey: survey, groupSurveys: others)
    return await drill.run()
  }

  private func drill(_ request: APIDrillRequest, _ agent: any RunningAgent) async throws -> APIDrill {
    let watch: Int64 = request.watchMilliseconds ?? APIDrillRequest.usualWatchMilliseconds
    guard APIDrillRequest.watchMilliseconds.contains(watch) else {
      throw Refusal(.invalid, "the watch must last from 1 s to 60 s")
    }
    guard plans.contains(where: { $0.name == request.name }) else {
      throw Refusal(.notFound, "there is no VIP or service \(request.name)")
    }
    guard running == nil else { throw Refusal(.conflict, "another drill is under way") }
    // A task of its own goes on when the client leaves.
    let task: Task<APIDrill, Never> = Task { await drillAlone(request.name, watch: .milliseconds(watch), agent) }
    running = task
    defer { running = nil }
    let result: APIDrill = await task.value
    controls.record("drill", subject: request.name, cause: result.error ?? "every member that was tried has served it")
    return result
  }
}

extension VIPConfiguration {
  fileprivate var hooks: [String] {
    guard case .program(let path)? = reach else { return [onChange].compactMap(\.self) }
    return [onChange, path].compactMap(\.self)
  }
}
