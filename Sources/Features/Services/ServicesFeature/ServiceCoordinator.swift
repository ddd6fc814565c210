// Joins this member's services with the cluster: messages, leases, drains and pauses come in, and the members' reports go out.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Intents
internal import Kernel
internal import Primitives
internal import Quorum
internal import Settings
internal import Synchronization

final class ServiceCoordinator: AgentPart, ServiceControl, ClusterReading {
  private struct Seen {
    /// Services without a leader, and when that was noticed.
    var leaderlessSince: [String: Instant] = [:]
    /// By service.
    var reach: [String: LeaderReach] = [:]
    /// The last leader of each service, on an observer.
    var leaders: [String: NodeName] = [:]
    /// By service: the nodes that have reported writes which the leader lacks. They may be switched off before their removal.
    var ahead: [String: Set<NodeName>] = [:]
    var lags: ReplicaLags = ReplicaLags()
    var stopError: String?
  }

  /// A report lists the extensions of only so many services, so that it fits a frame of the channel.
  private static let maximumExtensionListCount: Int = 4

  let cluster: Cluster
  let services: ServicesKeeper
  let roster: ServiceRoster
  private let seen = Mutex(Seen())
  private let aheadStore: BackgroundStore<[String: Set<NodeName>]>
  private let probes = LeaderProbes()
  private let disk: DiskProbe

  init(_ cluster: Cluster, roster: ServiceRoster, directory: String, hooks: @escaping ServicesKeeper.MakeHooks) {
    let (controls, peers) = (cluster.controls, cluster.peers)
    var surroundings = ServiceSurroundings(
      send: { peers.send(ServicePeerMessage.service($0, $1, $3), to: $2) }, wish: { controls.setService($0) },
      record: { controls.record($0, subject: $1, cause: $2) },
      isFenced: { controls.view.gate?.fenced.contains(LeasedService.slotName(of: $0)) ?? false },
      changed: cluster.steps.post, resetClients: { controls.resetClients(of: $0, outgoing: $1) },
      endPause: { name, pause in Task { await Self.end(pause, of: name, in: cluster) } })
    surroundings.setPrimary = { controls.setPrimary($1, of: $0) }
    services = ServicesKeeper(
      .init(cluster.plan, roster.lists), directory: directory, hooks: hooks, surroundings)
    (self.cluster, self.roster) = (cluster, roster)
    disk = DiskProbe(directory)
    aheadStore = BackgroundStore(directory: directory, name: ".ahead")
    let ahead: [String: Set<NodeName>] = aheadStore.read() ?? [:]
    seen.withLock { $0.ahead = ahead }
  }

  var views: ServiceViews {
    let plan = plan
    if plan.cluster.services.isEmpty { return ServiceViews() }
    var byNode = freshReports.compactMapValues(\.services)
    let (probed, ahead) = (probes.results, seen.withLock { $0.ahead })
    let diskFault: String? = disk.poll(now: Clock.monotonic)?.message(about: disk.directory)
    byNode[plan.node] = services.views.map { view -> ServiceView in
      var view = view
      if let diskFault {
        view.problems = (view.problems ?? []) + ["\(diskFault), so this node cannot vote in a failover"]
      }
      view.leaderPorts = probed[view.name]
      view.nodesAhead = ahead[view.name].flatMap { $0.isEmpty ? nil : $0.sorted() }
      return view
    }
    let now = Clock.monotonic
    var all: ServiceViews = ServiceViews(
      byNode, leaderless: seen.withLock { $0.leaderlessSince }.mapValues { now - $0 })
    all.recentLags = seen.withLock { $0.lags.recent(now: now) }
    return all
  }

  func leaderlessSince(_ service: String) -> Instant? { seen.withLock { $0.leaderlessSince[service] } }

  // MARK: The life cycle

  func start(_ agent: any RunningAgent) {
    act(on: intents)
    services.start(returning: roster.previous.ending.map(\.name).filter(plan.services.map(\.name).contains))
  }

  func prepareStop() async -> Bool {
    let earlier: [ServiceView] = services.views.filter { $0.stopError != nil }
    // Every wait of the handover has its own limit.
    let extensions = Task { [controls] in
      while true {
        try await Task.sleep(for: .seconds(1))
        controls.extendStop(by: .zero)
      }
    }
    defer {
      extensions.cancel()
      let killed: ServiceView? = services.views.first { view in
        view.stopError != nil && !earlier.contains { $0.name == view.name }
      }
      seen.withLock { $0.stopError = killed?.stopError }
    }
    let isFree: Bool = await services.handOver { service in
      let others = members.filter { $0.alive && $0.name != plan.node }.map(\.name)
      return reportedViews(of: service).filter { others.contains($0) && ($1.isFit || $1.phase != .following) }.map(
        \.value)
    }
    await giveUpPrimariesAtUninstall()
    return isFree
  }

  var stopError: String? { seen.withLock { $0.stopError } }
  func stop() { services.stop() }

  func follow(_ plan: SupervisorPlan) {
    let plan: ClusterPlan = self.plan
    roster.update(configured: plan.services) { services.take(.init(plan, $0)) }
  }

  func hear(_ notice: ChildNotice) {
    if case .lease(let service, let number) = notice { services.leaseIs(number, of: service) }
  }

  func prepare(_ reload: inout Reload) async throws -> PreparedReload? {
    guard !services.isStopping else { throw Refusal(.unavailable, "the agent is stopping") }
    reload.plan = await withCheckedContinuation { [plan = reload.plan, all = reload.configuration.services] done in
      DispatchQueue.global().async {
        var plan: SupervisorPlan = plan
        plan.fenceDatabases(of: all)
        done.resume(returning: plan)
      }
    }
    for service in reload.before.services where service.kind == .postgresql {
      guard !reload.configuration.services.contains(where: { $0.kind == .postgresql && $0.cluster == service.cluster })
      else { continue }
      // A major upgrade keeps the service, and gives it another cluster.
      let stays: Bool = reload.configuration.services.contains { $0.kind == .postgresql && $0.name == service.name }
      let effect: String = "replicas do not reconnect, and commits wait for them"
      let advice: String = "to go on without Afloat, see \"Return to a plain PostgreSQL\" in the guide"
      reload.warnings.append(
        stays
          ? "service \(service.name) no longer manages its former cluster: there, \(effect)"
          : "without service \(service.name), PostgreSQL's \(effect) (\(advice))")
    }
    return nil
  }

  func receive(_ event: PeerEvent) {
    if case .service(let service, let message, let mark)? = event.message(ServicePeerMessage.self) {
      return services.receive(message, of: service, from: event.peer, mark)
    }
    guard let (command, reply) = event.command(ServicePeerCommand.self) else { return }
    switch command {
    case .moveService(let request): return reply.send(after: { .moved(try await self.moveFromHere(request)) })
    case .chooseCopy(let service, let node, let acceptsLoss):
      services.choose(node, for: service, acceptsLoss: acceptsLoss)
    case .continueAlone(let service): services.continueAlone(service)
    case .commandMember(let service, let command): services.command(command, for: service)
    }
    reply.send(.recorded(digest: 0))
  }

  // MARK: Steps

  func step(_ step: inout ClusterStep) {
    act(on: step.intents)
    guard !plan.cluster.services.isEmpty else { return seen.withLock { $0.leaderlessSince = [:] } }
    let unroutable = controls.view.obstructedVIPs
    services.setUnroutable(
      Set(plan.services.filter { $0.vip.map(unroutable.contains) == true || hasBetterStandby($0) }.map(\.name)))
    // A stopping balancer makes this site look unhealthy, which must not begin a late handover.
    if !controls.view.isStopping, plan.cluster.members.contains(where: { $0.site != nil }) {
      for name in plan.services.map(\.name) {
        services.setUnservedNames(reportedViews(of: name).compactMapValues(\.siteFault?.nameCount), of: name)
      }
    }
    let views = views
    leaveIfUnreachable(views, step.now)
    noteLeaders(views, step.now)
    let (names, pools): ([String], [PoolConfiguration]) = (plan.services.map(\.name), plan.balancer?.pools ?? [])
    seen.withLock { $0.lags.update(views, services: names, pools: pools, now: step.now) }
    noteNodesAhead(views)
    probeLeaders(views, step.now)
    let voting = Set(plan.cluster.members.filter { $0.role != .observer }.map(\.name))
    let unheard = members.filter { $0.alive && voting.contains($0.name) && views.byNode[$0.name] == nil }.map(\.name)
    step.report.services = (views.byNode[plan.node] ?? []).enumerated().map { place, view in
      var view = view
      if place >= Self.maximumExtensionListCount { view.database?.extensions = nil }
      view.unheard = unheard.isEmpty ? nil : unheard
      view.siteFault = siteFault(of: view.name)
      return view
    }
  }

  /// Without its database, this site serves none of the names that follow the service.
  private func siteFault(of service: String) -> ServiceView.SiteFault? {
    guard let balancer = plan.balancer, let count = balancer.dns?.names.count(where: { $0.follows == service }),
      count > 0
    else { return nil }
    return ServicePools.override(on: plan.node, of: service, in: balancer.pools, intents).map {
      .init(nameCount: count, cause: $0)
    }
  }

  func contribute(to sources: inout APISources) {
    let (plan, intents) = (plan, intents)
    for service in plan.services.map(\.name) {
      for member in plan.cluster.members where member.site != nil {
        guard let cause = ServicePools.override(on: member.name, of: service, in: plan.balancer?.pools ?? [], intents)
        else { continue }
        sources.conditions.append(
          Condition(.serviceMemberProblem, .service(service), "service \(service): \(cause)"))
      }
    }
  }

  private func act(on intents: Intents) {
    services.setPauses(intents.pauses)
    services.setDraining(intents.drain(of: plan.node) != nil)
    services.setDrainedMembers(Set(plan.cluster.members.map(\.name).filter { intents.drain(of: $0) != nil }))
  }

  /// Unlike `views`, this has the sites' health for this node too.
  func reportedViews(of service: String) -> [NodeName: ServiceView] {
    freshReports.compactMapValues { $0.services?.first { $0.name == service } }
  }

  func outage(of service: String, afterMoveTo target: String) -> String? {
    let all = reportedViews(of: service)
    return leader(of: service).flatMap { all[$0] }?.outage(
      afterHandoverTo: all.filter { $0.key.text == target }.map(\.value))
  }

  /// Notes when a service has lost its leader: later, nobody could say.
  private func noteLeaders(_ views: ServiceViews, _ now: Instant) {
    let plan = plan
    let vacant = plan.services.map(\.name).filter { views.leader(of: $0) == nil }
    seen.withLock { seen in
      seen.leaderlessSince = Dictionary(uniqueKeysWithValues: vacant.map { ($0, seen.leaderlessSince[$0] ?? now) })
    }
    // An observer has no part in a service, so only the reports tell it to reset its connections to a former leader.
    guard plan.cluster.members.contains(where: { $0.name == plan.node && $0.role == .observer }) else { return }
    for name in plan.services.map(\.name) {
      guard let leader = views.leader(of: name),
        seen.withLock({ $0.leaders.updateValue(leader, forKey: name) }) ?? leader != leader
      else { continue }
      controls.resetClients(of: name, outgoing: true)
    }
  }

  private func noteNodesAhead(_ views: ServiceViews) {
    let (services, members) = (plan.services.map(\.name), plan.cluster.members.map(\.name))
    seen.withLock { seen in
      let next: [String: Set<NodeName>] = services.reduce(into: [:]) { ahead, name in
        let found: [NodeName] = views.nodesAhead(in: name)
        let settled = views.nodes(in: name) { $0.isStreaming || $0.phase == .leading }
        ahead[name] = seen.ahead[name, default: []].subtracting(settled).union(found).intersection(members)
      }
      if next != seen.ahead || aheadStore.error != nil { aheadStore.write(next) }
      seen.ahead = next
    }
  }

  /// PostgreSQL is left out: the checks of its replicas probe the leader.
  private func probeLeaders(_ views: ServiceViews, _ now: Instant) {
    let plan = plan
    let kept = controls.view.keptVIPs
    var targets: [LeaderProbes.Target] = []
    for service in plan.services where !service.ports.isEmpty {
      guard let leader = views.leader(of: service.name), leader != plan.node,
        let member = plan.cluster.members.first(where: { $0.name == leader })
      else { continue }
      // A VIP whose connections this node keeps would lead back here.
      if let name = service.vip, kept.contains(name) { continue }
      let vip: IPAddress? = plan.cluster.vips.first { $0.name == service.vip }?.addresses.first?.address
      let pooled: Endpoint? = plan.balancer?.pools.filter { $0.ofService?.service == service.name }.flatMap(\.servers)
        .first { $0.endpoint.address == vip }?.endpoint
      // PostgreSQL's replicas test the leader's port themselves.
      let ports: [UInt16] = service.kind == .postgresql ? [] : service.ports
      guard !ports.isEmpty || pooled != nil else { continue }
      targets.append(
        LeaderProbes.Target(
          service: service.name, ports: ports, leader: leader, address: member.address, vip: vip, pooled: pooled))
    }
    probes.probeIfDue(targets, now: now)
  }

  private func leaveIfUnreachable(_ views: ServiceViews, _ now: Instant) {
    let (plan, before): (ClusterPlan, [String: LeaderReach]) = (plan, seen.withLock { $0.reach })
    var reach: [String: LeaderReach] = [:]
    for service in plan.services where service.isAutomatic {
      let name: String = service.name
      guard
        let (successor, cause) = reach[name, default: before[name] ?? LeaderReach()].handover(
          of: service, plan, grades: grades(for: service), views, now: now,
          couldLead: { couldSucceed($0, after: plan.node, in: service, views) }
        )
      else { continue }
      controls.record("service_notice", subject: name, cause: "\(cause), so \(successor) takes over")
      services.leave(name, to: successor)
    }
    seen.withLock { $0.reach = reach }
  }

  /// A planned move should then not come to this node, which would only hand the service on.
  private func hasBetterStandby(_ service: ServiceConfiguration) -> Bool {
    let better: [NodeName] = seen.withLock { $0.reach[service.name] }?.members(beating: plan.node) ?? []
    guard !better.isEmpty, case let views = views, let leader: NodeName = views.leader(of: service.name),
      leader != plan.node
    else { return false }
    return better.contains { $0 != leader && couldSucceed($0, after: leader, in: service, views) }
  }

  private func couldSucceed(
    _ node: NodeName, after leader: NodeName, in service: ServiceConfiguration, _ views: ServiceViews
  ) -> Bool {
    guard let own: ServiceView = views[leader, service.name], !own.isPaused,
      let other: ServiceView = views[node, service.name],
      other.isFit, other.isDelayed != true, own.database?.closedPorts?.contains(node.text) != true
    else { return false }
    return (!service.hasCopies || own.copies.contains(node) && other.isStreaming) && intents.drain(of: node) == nil
      && outage(of: service.name, afterMoveTo: node.text) == nil
  }

  // MARK: ServiceControl

  func leader(of service: String) -> NodeName? { views.leader(of: service) }
  func take(_ standing: VoterStanding) { services.take(standing) }
  func isHandedOver(_ document: AcceptedDocument) -> Bool { services.isHandedOver(document) }

  func reach(of service: String) -> LeaderReach? { seen.withLock { $0.reach[service] } }

  func move(_ service: ServiceConfiguration, _ request: APIMoveRequest) async throws -> APIMoveAnswer {
    var lost: [String] = []
    let began = Clock.monotonic
    let replicas = leader(of: service.name).flatMap { views[$0, service.name] }?.acknowledgements ?? 0
    var answer = try await moveService(APIMoveRequest(vip: service.name, to: request.to))
    if service.hasCopies, replicas > 0, try await !regainsReplicas(replicas, of: service.name, moveBegan: began) {
      lost.append(
        "\(service.name) has fewer synchronous replicas than before the move (see afloat services \(service.name))")
    }
    (answer.vip, answer.service, answer.warnings) = (request.vip, service.name, lost.isEmpty ? nil : lost)
    return answer
  }

  func exclusions(in pools: [PoolConfiguration]) -> [ServerName: RoleExclusion] {
    guard pools.contains(where: { $0.ofService != nil }) else { return [:] }
    let (views, dead, all) = (views, Set(members.filter { !$0.alive }.map(\.name)), plan.cluster.members)
    let stale: Set<ServerName> = seen.withLock { $0.lags.staleServers(now: Clock.monotonic) }
    let ofReplicas = ServicePools.excluded(from: pools, views, dead: dead, stale: stale)
    let isCutOff: Bool = !voterSet.hasMajority { !dead.contains($0) }
    // A pool that goes to a VIP has one server, whose address is no member's.
    let direct = pools.filter { pool in all.contains { $0.address == pool.servers.first?.endpoint.address } }
    return ofReplicas.merging(ServicePools.nonLeaders(in: direct, views, dead: dead, isCutOff: isCutOff)) { $1 }
  }

}
