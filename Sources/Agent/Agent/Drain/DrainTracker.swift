// Has this node act on the drains and the other overrides, reports what drains still wait for here, and records their events.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Drains
internal import Intents
internal import Kernel
internal import Primitives

actor DrainTracker: AgentPart, ClusterReading {
  private struct Use {
    var requests: UInt64
    var at: Instant
  }

  /// The orders follow from these alone. Making them walks every server of every pool.
  private struct OrderInputs: Equatable {
    var intents: UInt64
    var zone: UInt64?
    var pools: UInt64
    var forced: Set<NodeName>
    var excluded: [ServerName: RoleExclusion]
  }

  nonisolated let view: DrainView
  private let services: (any ServiceControl)?
  private let flows: (any FlowCounting)?
  private let boot: DrainBoot
  private var ordersMadeOf: OrderInputs?
  private var switchesSent: [RouteSwitch]?
  private var digestSent: UInt64?
  /// When each server of a draining member was last seen in use, by the count of its requests.
  private var uses: [ServerName: Use] = [:]
  private var drainsSeen: [NodeName: DrainIntent]
  private var drained: Set<NodeName> = []
  /// For the drains that this node ends, until the event is written.
  private var endCauses: [NodeName: String] = [:]
  /// Whose drains this node has ended, or has tried to, since its configuration changed.
  var formerMembersSeen: Set<NodeName> = []
  /// Since when all members that are there have said so of a node with a drain.
  var formerMembersSince: [NodeName: Instant] = [:]
  /// This node's own drain for a reboot, from its arrival until the peers have told its age.
  var arrivedDrain: (drain: DrainIntent, until: Instant)?
  let startedAt = Clock.monotonic
  var ending = EndingOfConnections()
  private var requests: RequestWait
  private var isStopping: Bool = false
  private var resetCountSeen: Int = 0
  nonisolated let resetting = DispatchQueue(label: "resets")

  nonisolated var cluster: Cluster { view.cluster }

  /// Acts on the stored overrides at once, so that the children start with them.
  init(_ view: DrainView, features: [any AgentPart], directory: String) {
    let (controls, plan) = (view.controls, view.plan)
    self.view = view
    services = features.first(offering: (any ServiceControl).self)
    flows = features.first(offering: (any FlowCounting).self)
    requests = RequestWait(view.cluster)
    boot = DrainBoot(directory: directory)
    Self.endDrainUntilReboot(plan.node, view.cluster.overrides, controls, boot)
    let intents = view.intents
    let drains = intents.drains.merging(view.registry?.drains ?? [:]) { $1 }
    drainsSeen = drains
    view.cluster.update { $0.drainClock.follow(drains, now: Clock.monotonic, unixNow: Clock.unixNanoseconds) }
    controls.setDraining(intents.drain(of: plan.node) != nil, for: .order)
    controls.setIntentsDigest(intents.digest)
    controls.setOrders(Self.orders(plan.balancer?.pools ?? [], intents, drains, view.registry, forced: []))
    controls.setSwitches(DrainOrders.switches(intents))
  }

  func step(_ step: inout ClusterStep) {
    let (intents, now) = (step.intents, step.now)
    // The revision comes first, so that a change in between makes the next step act again.
    let zone = view.registry?.revision
    let drains = view.all(by: intents)
    cluster.update { $0.drainClock.follow(drains, now: now) }
    if !drains.isEmpty { step.hasDeadline = true }
    sendOrders(intents, drains, zone: zone, now)
    noteChanges(drains)
    endDrainOfEarlierBoot(now)
    followHandovers(drains[plan.node], now)
    endWhatIsLeft(drains, now)
    endDrainsOfFormerMembers(intents, now)
    let seen = controls.view
    let uses = plan.balancer == nil ? [] : seen.balancer.map { servers(in: $0, at: seen.balancerAt ?? now, of: drains) }
    view.registry?.report(uses, of: drains, resetCounts: ending.counts, now: now)
    let ofServers = view.registry?.drains ?? [:]
    step.report.servers = uses.map {
      Array($0.filter { ofServers[$0.member] == nil }.prefix(NodeReport.maximumServerCount))
    }
    step.report.formerMembers = formerMembers(intents)
    let ofMembers = intents.drains
    let ended = ending.counts.filter { count in ofMembers.contains { $0.key.text == count.key } }
    step.report.ended = ended.isEmpty ? nil : ended
    guard let drain = ofMembers[plan.node] else { return }
    countClients(into: &step.report, isForced: !cluster.drainClock.forced([plan.node: drain], now: now).isEmpty)
  }

  func prepareStop() async -> Bool {
    let deadline: Instant = Clock.monotonic + plan.stopTimeout
    isStopping = true
    requests.begin()
    if requests.isWaiting { controls.extendStop(by: plan.stopTimeout) }
    while requests.isWaiting, Clock.monotonic < deadline, (try? await Task.sleep(for: .milliseconds(50))) != nil {
      requests.poll()
    }
    requests.end()
    return true
  }

  /// `drain` is this node's own.
  private func followHandovers(_ drain: DrainIntent?, _ now: Instant) {
    let total: Int = controls.view.elector?.resetCount ?? 0
    let new: Int = total - exchange(&resetCountSeen, with: total)
    if new > 0, drain != nil { ending.counts[plan.node.text, default: 0] += new }
    guard requests.isWaiting, !isStopping else { return }
    // A WebSocket never ends, so a drain without a deadline has a limit too.
    let span: TimeSpan = drain?.span ?? plan.drainTimeout
    let isLate: Bool =
      cluster.drainClock.elapsed(of: plan.node, now: now) >= span - min(span / 2, RequestWait.longestHandover)
    if drain == nil || isLate { requests.end() } else { requests.poll() }
  }

  func receive(_ event: PeerEvent) { if case .report = event.kind { noteDrained() } }
  func follow(_ plan: SupervisorPlan) { formerMembersSeen = [] }

  /// Nil ends the expectation.
  func expectEnd(of node: NodeName, cause: String?) { endCauses[node] = cause }

  private static func orders(
    _ pools: [PoolConfiguration], _ intents: Intents, _ drains: [NodeName: DrainIntent],
    _ registry: (any ServerRegistry)?,
    forced: Set<NodeName>
  ) -> [ServerOrder] {
    let orders = DrainOrders.orders(intents, drains: drains, pools: pools, forced: forced)
    return registry?.orders(besides: orders, pools: pools) ?? orders
  }

  private func sendOrders(_ intents: Intents, _ drains: [NodeName: DrainIntent], zone: UInt64?, _ now: Instant) {
    let state = cluster.state
    let pools = state.plan.balancer?.pools ?? []
    let inputs = OrderInputs(
      intents: intents.digest, zone: zone, pools: state.poolsRevision,
      forced: state.drainClock.forced(drains, now: now),
      excluded: services?.exclusions(in: pools + state.comingPools) ?? [:])
    if inputs != ordersMadeOf {
      ordersMadeOf = inputs
      var named: Set<ServerName> = []
      var coming = Self.orders(state.comingPools, intents, drains, view.registry, forced: inputs.forced)
      // The present pools may still need their silent servers.
      let present: Set<String> = Set(pools.map(\.name))
      for index in coming.indices where present.contains(coming[index].pool) { coming[index].isSilent = nil }
      let orders = Self.orders(pools, intents, drains, view.registry, forced: inputs.forced) + coming
      let single = orders.filter { named.insert(ServerName(pool: $0.pool, server: $0.server)).inserted }
      controls.setOrders(DrainOrders.orders(besides: single, excluding: inputs.excluded))
    }
    let switches = DrainOrders.switches(intents)
    if exchange(&switchesSent, with: switches) != switches { controls.setSwitches(switches) }
    if exchange(&digestSent, with: inputs.intents) != inputs.intents { controls.setIntentsDigest(inputs.intents) }
  }

  private func noteChanges(_ drains: [NodeName: DrainIntent]) {
    guard drains != drainsSeen else { return }
    let before = exchange(&drainsSeen, with: drains)
    if drains[plan.node] != nil, before[plan.node] == nil, !isStopping { requests.begin() }
    controls.setDraining(drains[plan.node] != nil, for: .order)
    if let drain = drains[plan.node] { Self.note(drain, boot, controls) }
    if let drain = drains[plan.node], drain.untilReboot, before[plan.node] == nil {
      arrivedDrain = (drain: drain, until: Clock.monotonic + DrainClock.patience)
    }
    for (node, drain) in drains.sorted(by: { $0.key < $1.key }) where before[node] == nil {
      controls.record("draining", subject: node.text, cause: drain.causeOfStart)
    }
    for (node, drain) in before.sorted(by: { $0.key < $1.key }) where drains[node] == nil {
      drained.remove(node)
      let isMember = plan.cluster.members.contains { $0.name == node } || view.isServer(node)
      let cause: String = endCauses.removeValue(forKey: node) ?? drain.causeOfEnd
      guard view.registry?.keptServer(node) == nil else { continue }
      controls.record("undrained", subject: node.text, cause: isMember ? cause : "the node is no longer a member")
    }
  }

  func noteDrained() {
    for node in drainsSeen.keys.sorted()
    where !drained.contains(node) && view.progress(of: node).blockers.isEmpty {
      drained.insert(node)
      controls.record("drained", subject: node.text, cause: "no VIPs or connections remain")
    }
  }

  /// A server is known to be quiet only up to `seenAt`, the time of the status.
  private func servers(in status: BalancerStatus, at seenAt: Instant, of drains: [NodeName: DrainIntent]) -> [ServerUse]
  {
    let (clock, flows) = (Clock.monotonic, flows?.counts.flows ?? [:])
    var before = uses
    uses = [:]
    var servers: [ServerUse] = []
    for pool in plan.balancer?.pools ?? [] where !drains.isEmpty {
      let seen = status.pools.first { $0.name == pool.name }?.servers ?? []
      for (place, server) in pool.servers.enumerated() {
        guard let member = server.member, drains[member] != nil else { continue }
        // Both lists have one order, except for a moment after a change.
        guard
          var now = seen.dropFirst(place).first(where: { $0.name == server.name })
            ?? seen.first(where: { $0.name == server.name })
        else {
          // The status lags behind a new server, which may have clients already.
          servers.append(.init(pool: pool.name, server: server.name, member: member, state: .starting, connections: 0))
          continue
        }
        now.connections += flows[pool.name]?[server.name] ?? 0
        let name = ServerName(pool: pool.name, server: server.name)
        var use = before.removeValue(forKey: name) ?? Use(requests: now.requests, at: seenAt)
        if now.connections > 0 || now.requests != use.requests { use = Use(requests: now.requests, at: seenAt) }
        uses[name] = use
        // In steps, so that a report of nothing new is equal to the one before.
        let quiet = min(DrainProgress.quietFor, .milliseconds((seenAt - use.at).milliseconds / 500 * 500))
        servers.append(
          .init(
            pool: pool.name, server: server.name, member: member, state: now.state, connections: now.connections,
            quiet: quiet))
        servers[servers.count - 1].passedAgo = now.passedAt.map {
          .milliseconds(((clock - $0).milliseconds / 250 + 1) * 250)
        }
      }
    }
    // Reports keep the first ones, so the busy and the unhealthy come first.
    let never = TimeSpan.nanoseconds(.max)
    return servers.sorted {
      ($0.connections, $1.quiet, $0.passedAgo ?? never) > ($1.connections, $0.quiet, $1.passedAgo ?? never)
    }
  }
}
