// The members tell each other of their traffic and transitions on request, and of faults of the network in every report.

package import API
internal import Control
internal import Kernel
internal import Primitives

extension ClusterRequests {
  private static let activityPatience = Duration.seconds(2)

  package func networkFaults() -> NetworkFaults { networkBook.faults }

  func noteNetwork(_ now: Instant) {
    let view = controls.view
    let links = view.elector == nil ? [] : view.links.known(to: plan.node)
    let sights = freshSights(now)
    for event in networkBook.note(links, sights: sights, now: now) {
      controls.record(event.kind, subject: event.subject, cause: event.cause)
    }
    if otherAddresses.note(sights, plan.cluster, now: now) {
      controls.setOtherAddresses(otherAddresses.byMember)
      zone.refillPools()
    }
    if let own = serving(view), let pools = view.balancer?.pools, view.elector != nil {
      var judge = servingJudge
      let others = sights.filter { $0.key != plan.node }.compactMap(\.value.serving)
      let hearsAll = others.count + 1 == plan.cluster.members.count { $0.role == .voter }
      judge.note(own, pools: pools, others: others, hearsAll: hearsAll) {
        sharedPools
      }
      servingJudge = judge
    }
    tellObstacles(view.elector?.vips ?? [])
  }

  /// One hidden port must not keep a VIP on a holder that cannot serve at all, so an obstacle counts only beside a better candidate.
  /// A holder whose port was open keeps its VIP: clients may pass where probes do not, as under a rate limit.
  private func tellObstacles(_ vips: [VIPStatus]) {
    let interface = probedInterface
    let probed = Set(plan.cluster.vips.filter { $0.interface == interface }.map(\.name))
    let closed = networkBook.closedPorts.filter { !$0.value.isEmpty }
    let wasOpen = closed[plan.node]?.isSubset(of: networkBook.reachedPorts[plan.node] ?? []) ?? true
    let unproven = vips.filter { $0.holder != plan.node || !wasOpen }.map(\.name)
    closedAsStandby = closed[plan.node] == nil ? [] : closedAsStandby.union(unproven)
    let next: [String: ServingObstacle] = vips.reduce(into: [:]) { all, vip in
      let isProbed = probed.contains(vip.name)
      let ports = isProbed && closedAsStandby.contains(vip.name) ? closed[plan.node] : nil
      let gap = networkBook.gaps[plan.node]
      guard ports != nil || gap != nil, !plan.services.contains(where: { $0.vip == vip.name }),
        vip.eligible.contains(where: { (!isProbed || closed[$0] == nil) && networkBook.gaps[$0] == nil })
      else { return }
      all[vip.name] = ServingObstacle(closedPorts: ports ?? [], gap: gap)
    }
    if next != toldObstacles { controls.setObstacles(next) }
    toldObstacles = next
  }

  /// Servers at a loopback address may run on the holder alone.
  private var sharedPools: Set<String> {
    let binds = Set(bindsOfVIPs ?? [])
    let used = Set((plan.balancer?.listeners ?? []).filter { !binds.isDisjoint(with: $0.bind) }.flatMap(\.pools))
    let pools = (plan.balancer?.pools ?? []).filter { !$0.servers.contains { $0.endpoint.address.isLoopback } }
    return used.intersection(pools.map(\.name))
  }

  func serving(_ view: NodeView) -> ServingState? {
    guard let binds = bindsOfVIPs, plan.cluster.members.contains(where: { $0.name == plan.node && $0.role == .voter })
    else { return nil }
    let holdsVIP = (view.elector?.vips ?? []).contains { vip in
      vip.role == .holder && !plan.services.contains { $0.vip == vip.name }
    }
    var state = ServingState(holdsVIP: holdsVIP, binds: binds, pools: view.balancer?.pools ?? [])
    state.gap = servingJudge.gap
    return state
  }

  private func freshSights(_ now: Instant) -> [NodeName: NetworkSights] {
    reports.filter { now - $0.value.at <= DrainProgress.freshFor }.compactMapValues { $0.report.network }
  }

  /// Call before `run`.
  func share(_ events: any EventSource, _ board: ConfigurationBoard) { (sharedEvents, sharedBoard) = (events, board) }

  package func activityOfOthers() async -> (nodes: [NodeActivity], missing: [String]) {
    let peers = plan.cluster.members.map(\.name).filter { $0 != plan.node }
    let able = freshSights(Clock.monotonic)
    let nodes = await withTaskGroup(of: NodeActivity?.self) { group in
      for peer in peers where able[peer] != nil { group.addTask { await self.activity(of: peer) } }
      var nodes: [NodeActivity] = []
      for await case let node? in group { nodes.append(node) }
      return nodes.sorted { $0.node < $1.node }
    }
    return (nodes, peers.map(\.text).filter { name in !nodes.contains { $0.node == name } })
  }

  private func activity(of peer: NodeName) async -> NodeActivity? {
    // `request` gives its command this number.
    let id = nextCommand
    let answer = await request(.tellActivity, of: peer, timeout: Self.activityPatience)
    let activity = arrivingActivity.removeValue(forKey: id)
    return answer == nil ? nil : activity
  }

  func receive(_ part: NodeActivity, for id: UInt64, from peer: NodeName) {
    guard pending[id]?.peer == peer, part.node == peer.text else { return }
    if arrivingActivity[id] == nil { arrivingActivity[id] = part } else { arrivingActivity[id]?.append(part) }
  }

  func tellActivity(_ id: UInt64, to peer: NodeName) {
    guard let events = sharedEvents else { return }
    // Encoding thousands of servers must not hold up this actor.
    Task.detached { [link, controls, node = plan.node] in
      let parts = await NodeActivity.read(node.text, controls, events).parts
      guard parts.allSatisfy({ link.send(.activity(id: id, $0), to: peer) }) else { return }
      link.send(.answer(id: id, .recorded(digest: 0)), to: peer)
    }
  }
}
