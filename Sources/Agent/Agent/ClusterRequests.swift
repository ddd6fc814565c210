// What operators ask of the cluster, on a node that is a member: keeps the intents, has this node act on them, tells the
// other agents, and watches drains. Election and data plane never wait for anything here.

package import API
internal import Control
internal import Dispatch
internal import Intents
internal import Kernel
internal import Primitives
internal import Quorum
internal import ServiceLifecycle
internal import Zone

package actor ClusterRequests: OperatorRequests, Service {
  /// Between two reports, however much changes.
  static let shortestReportInterval = TimeSpan.milliseconds(100)
  static let longestReportInterval = TimeSpan.seconds(1)
  /// Between two sendings of the whole document to one peer.
  static let pushInterval = TimeSpan.seconds(1)
  /// Events of the channel that may wait; older ones are dropped, and peers ask or tell again.
  static let maximumWaitingEventCount = 4096
  static let partByteCount = 48 * 1024

  struct Pending {
    var peer: NodeName
    var continuation: CheckedContinuation<ChannelAnswer?, Never>
  }

  private struct Use {
    var requests: UInt64
    var at: Instant
  }

  private(set) var plan: ClusterPlan
  private var keyIDs: [UInt32]
  nonisolated let store: IntentsStore
  nonisolated let controls: any NodeControls
  nonisolated let link: ClusterLink
  /// Nil where the disk does not let this node vote.
  nonisolated let voters: VotersKeeper?
  private nonisolated let votersFault: String?
  nonisolated let services: ServicesKeeper
  nonisolated let zone: ZoneKeeper
  /// Yields when the others are to hear of a service soon.
  private let serviceChanges: AsyncStream<Void>
  private let linkEvents: AsyncStream<ClusterLink.Event>
  /// Writes to the disk happen here, not on a thread that tasks need.
  nonisolated let disk = DispatchQueue(label: "intents")

  var acme: ACMEKeeper?
  var alerts: AlertKeeper?
  var reports: [NodeName: DrainProgress.Received] = [:]
  var lastPush: [NodeName: Instant] = [:]
  var pending: [UInt64: Pending] = [:]
  var nextCommand: UInt64 = 1
  var adoption: AdoptionKeeper?
  var jointReload: JointReload?
  var drainTurn = DrainTurn()
  /// The drains that wait behind the one being decided here; nil while none is.
  var drainQueue: [CheckedContinuation<Void, Never>]?
  private var comingPools: [PoolConfiguration] = []
  var zoneRepairs = RepairSchedule()
  var serverReports = ServerReports()
  private let boot: DrainBoot
  let bootID = DrainBoot.kernelBoot
  let startedAt = Clock.monotonic
  private var reported: NodeReport?
  /// The orders follow from these and from the plan. Making them walks every server of every pool.
  private var ordersMadeOf:
    (intents: UInt64, zone: UInt64, forced: Set<NodeName>, excluded: [ServerName: ServicePools.Exclusion])?
  private var switchesSent: [RouteSwitch]?
  private var digestSent: UInt64?
  /// When each server of a draining member was last seen in use, by the count of its requests.
  private var uses: [ServerName: Use] = [:]
  private var drainsSeen: [NodeName: DrainIntent]?
  private var drained: Set<NodeName> = []
  /// Authors of undrains that this node was asked for, until the event is written.
  var undrainedBy: [NodeName: String] = [:]
  var disputeBook = DisputeBook()
  var networkBook = NetworkBook()
  var listenerProbes: [ListenerProbe] = []
  nonisolated let probing = DispatchQueue(label: "probes")
  var sharedEvents: (any EventSource)?
  var sharedBoard: ConfigurationBoard?
  /// By service that this node leads: since then no replica has reached its port.
  var closedSince: [String: Instant] = [:]
  var toldObstacles: [String: ServingObstacle] = [:]
  var servingJudge = ServingJudge()
  /// The VIPs that this node has not served all along since its ports were found closed.
  var closedAsStandby: Set<String> = []
  var otherAddresses = OtherAddresses()
  /// By the number of the command that waits for it.
  var arrivingActivity: [UInt64: NodeActivity] = [:]
  /// By member and VIP, see `NodeReport.vipAddresses`.
  var addressesTold: [NodeName: [String: [String]]] = [:]
  /// Whose drains this node has ended, or has tried to, since its configuration changed.
  var formerMembersSeen: Set<NodeName> = []
  /// Since when all members that are there have said so of a node with a drain.
  var formerMembersSince: [NodeName: Instant] = [:]
  var drainClock = DrainClock()
  var clockSkews = ClockSkews()
  /// Services without a leader, and when that was noticed.
  var leaderlessSince: [String: Instant] = [:]
  /// The last leader of each service, on an observer.
  var observedLeaders: [String: NodeName] = [:]
  /// See ClusterRequestsForce.swift.
  var ending = EndingOfConnections()
  /// Between two tries to write what the disk has not taken.
  static let writeInterval = TimeSpan.seconds(5)
  private var nextWrite = Instant(nanoseconds: 0)

  /// Reads the intents and has this node act on them at once: call it before the elector and the balancer are started.
  /// Throws if this node is no member or the channel cannot be set up.
  package init(
    plan: ClusterPlan, controls: any NodeControls, directory: String, zoneStore: ZoneStore? = nil,
    hooks: @escaping ServicesKeeper.MakeHooks = { _, _ in NoHooks() }
  ) throws {
    guard let settings = plan.link else {
      throw ChannelFault.unexpected("\(plan.node) is not among the members of cluster \(plan.cluster.clusterName)")
    }
    let store = IntentsStore(directory: directory)
    let (stream, continuation) = AsyncStream.makeStream(
      of: ClusterLink.Event.self, bufferingPolicy: .bufferingNewest(Self.maximumWaitingEventCount))
    self.plan = plan
    keyIDs = ReloadKeys.names(of: plan.cluster.keys)
    self.store = store
    self.controls = controls
    linkEvents = stream
    let hello: @Sendable () -> ChannelHello = {
      ChannelHello(node: plan.node, version: plan.version, intentsDigest: store.intents.digest)
    }
    let link = try ClusterLink(settings, hello: hello) { continuation.yield($0) }
    self.link = link
    let zone = ZoneKeeper(
      ZonePlan(plan), store: zoneStore ?? ZoneStore(directory: directory), wake: try WakeUp(),
      .init(spread: { link.send(.zone($0), to: nil) }, record: { controls.record($0, subject: $1, cause: $2) }))
    self.zone = zone
    let (changes, changed) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    serviceChanges = changes
    let services = ServicesKeeper(
      .init(plan), directory: directory, hooks: hooks,
      .init(
        send: { _ = link.send(.service($0, $1, $3), to: $2) }, wish: { controls.setService($0) },
        record: { controls.record($0, subject: $1, cause: $2) },
        isFenced: { controls.view.gate?.fenced.contains(LeasedService.slotName(of: $0)) ?? false },
        changed: { changed.yield() }, resetClients: { controls.resetClients(of: $0, outgoing: $1) }))
    self.services = services
    controls.watchLeases { services.leaseIs($1, of: $0) }
    do throws(SystemError) {
      voters = try VotersKeeper(
        .init(plan.cluster), directory: directory,
        .init(
          send: { _ = link.send(.voters($0), to: $1) },
          adopt: {
            controls.setVoters($0)
            services.take($0)
          },
          record: { controls.record($0, subject: plan.node.text, cause: $1) },
          isHandedOver: { services.isHandedOver($0) }))
      votersFault = nil
    } catch {
      voters = nil
      votersFault = "this node cannot vote: \(error)"
    }
    boot = DrainBoot(directory: directory)
    Self.endDrainUntilReboot(plan.node, store, controls, boot)
    let intents = store.intents
    let drains = intents.drains.merging(zone.state.drains) { $1 }
    drainsSeen = drains
    drainClock.follow(drains, now: Clock.monotonic, unixNow: Clock.unixNanoseconds)
    controls.setDraining(intents.drain(of: plan.node) != nil)
    services.setDraining(intents.drain(of: plan.node) != nil)
    services.setPaused(Set(intents.pauses.keys))
    controls.setIntentsDigest(intents.digest)
    controls.setOrders(Self.orders(plan.balancer?.pools ?? [], intents, drains, zone.state, forced: []))
    controls.setSwitches(DrainOrders.switches(intents))
  }

  /// Goes on with other members, addresses, keys or pools; the node and the cluster are the same ones.
  package func take(_ next: ClusterPlan) {
    precondition(next.node == plan.node, "a node does not change its name while it runs")
    plan = next
    keyIDs = ReloadKeys.names(of: next.cluster.keys)
    // The next member may be reloaded at once, and asks which keys this one accepts.
    reported = nil
    formerMembersSeen = []
    addressesTold = addressesTold.filter { told in next.cluster.members.contains { $0.name == told.key } }
    reports = reports.filter { report in next.cluster.members.contains { $0.name == report.key } }
    if let settings = next.link { link.update(settings) }
    voters?.take(.init(next.cluster))
    services.take(.init(next))
    zone.take(ZonePlan(next))
    take(pools: next.balancer?.pools ?? [])
  }

  /// The balancer has other servers in its pools.
  func take(pools: [PoolConfiguration]) {
    plan.balancer?.pools = pools
    expect(pools: [])
  }

  /// Call before the balancer gets these pools, so that a drained server enters them drained. An empty list ends the expectation.
  func expect(pools: [PoolConfiguration]) {
    comingPools = pools
    ordersMadeOf = nil
    step()
  }

  /// Until a graceful shutdown.
  package func run() async throws {
    try link.start()
    voters?.start()
    services.start()
    zone.start { await self.answer($1, of: $0, needsMajority: $2) }
    let changes = controls.changes()
    await cancelWhenGracefulShutdown {
      await withTaskGroup(of: Void.self) { group in
        group.addTask { await self.probeListeners() }
        group.addTask { for await _ in changes { await self.step() } }
        group.addTask { for await event in self.linkEvents { await self.handle(event) } }
        group.addTask { for await _ in self.serviceChanges { await self.step() } }
        group.addTask {
          while !Task.isCancelled {
            await self.step()
            try? await Task.sleep(for: .milliseconds(500))
          }
        }
      }
    }
    services.stop()
    voters?.stop()
    link.stop()
    await zone.stop()
  }

  nonisolated var votersWarnings: [String] { (voters?.warnings ?? []) + [votersFault].compactMap { $0 } }

  /// Acts on the intents, reports, and notes what came to its end.
  func step() {
    let now = Clock.monotonic
    let intents = store.intents
    noteDisputes(now)
    noteNetwork(now)
    noteLeaders(now)
    let state = zone.state
    let drains = allDrains
    act(on: intents, drains, state, now)
    endWhatIsLeft(drains, now)
    writeAgain(now)
    let view = controls.view
    let uses = plan.balancer == nil ? [] : view.balancer.map { servers(in: $0, at: view.balancerAt ?? now, of: drains) }
    reportOnServers(uses, now)
    let report = makeReport(intents, uses?.filter { state.drains[$0.member] == nil })
    let since = reports[plan.node].map { now - $0.at } ?? Self.longestReportInterval
    if reported == nil || since >= (report == reported ? Self.longestReportInterval : Self.shortestReportInterval) {
      link.send(.report(timed(report)), to: nil)
      reported = report
      reports[plan.node] = .init(report: report, at: now)
    }
    noteDrained(drains)
    endDrainsOfFormerMembers(intents, now)
    // Heartbeats tell of a difference too, sooner than the next report of a busy agent.
    for member in controls.view.elector?.members ?? [] where member.name != plan.node && member.state == .alive {
      if let digest = member.intentsDigest, digest != 0 { push(to: member.name, ifOtherThan: digest) }
    }
  }

  /// Tries again to write the intents that the disk has refused.
  private func writeAgain(_ now: Instant) {
    guard now >= nextWrite, store.unwritten != nil else { return }
    nextWrite = now + Self.writeInterval
    disk.async { [store, controls] in
      if store.writeAgain() {
        controls.record("intents_written", subject: store.path, cause: "the disk takes what operators asked for again")
      }
    }
  }

  /// With what depends on the moment at which it is sent.
  func timed(_ report: NodeReport) -> NodeReport {
    var report = report
    let ages = drainClock.ages(now: Clock.monotonic).filter { report.draining.contains($0.node) }
    report.clock = .init(unixNanoseconds: Clock.unixNanoseconds, drains: ages)
    return report
  }

  private func act(on intents: Intents, _ drains: [NodeName: DrainIntent], _ state: ZoneState, _ now: Instant) {
    drainClock.follow(drains, now: now)
    let (digest, forced) = (intents.digest, drainClock.forced(drains, now: now))
    let excluded = excludedServers(of: (plan.balancer?.pools ?? []) + comingPools)
    if ordersMadeOf.map({ $0 != (digest, state.revision, forced, excluded) }) ?? true {
      ordersMadeOf = (digest, state.revision, forced, excluded)
      var named: Set<ServerName> = []
      var coming = Self.orders(comingPools, intents, drains, state, forced: forced)
      // The present pools may still need their silent servers.
      for index in coming.indices { coming[index].isSilent = nil }
      let orders = Self.orders(plan.balancer?.pools ?? [], intents, drains, state, forced: forced) + coming
      let single = orders.filter { named.insert(ServerName(pool: $0.pool, server: $0.server)).inserted }
      controls.setOrders(ServicePools.orders(besides: single, excluding: excluded))
    }
    let switches = DrainOrders.switches(intents)
    if switches != switchesSent {
      switchesSent = switches
      controls.setSwitches(switches)
    }
    if digest != digestSent {
      services.setPaused(Set(intents.pauses.keys))
      digestSent = digest
      controls.setIntentsDigest(digest)
    }
    guard drains != drainsSeen else { return }
    let before = drainsSeen ?? [:]
    drainsSeen = drains
    controls.setDraining(drains[plan.node] != nil)
    services.setDraining(drains[plan.node] != nil)
    if let drain = drains[plan.node] { Self.note(drain, boot, controls) }
    for (node, drain) in drains.sorted(by: { $0.key < $1.key }) where before[node] == nil {
      controls.record(
        "draining", subject: node.text,
        cause: "asked by \(drain.by.isEmpty ? "an operator" : drain.by)"
          + (drain.reason.isEmpty ? "" : ": \(drain.reason)"))
    }
    for node in before.keys.sorted() where drains[node] == nil {
      drained.remove(node)
      serverReports.received[node] = nil
      let isMember = plan.cluster.members.contains { $0.name == node } || isServer(node)
      let by = undrainedBy.removeValue(forKey: node) ?? "an operator"
      controls.record(
        "undrained", subject: node.text, cause: isMember ? "asked by \(by)" : "it is no member any more")
    }
  }

  func noteDrained(_ drains: [NodeName: DrainIntent]) {
    for node in drains.keys.sorted() where !drained.contains(node) && progress(of: node).blockers(of: node).isEmpty {
      drained.insert(node)
      controls.record("drained", subject: node.text, cause: "no VIP and no connection is left")
    }
  }

  // MARK: what is known

  var members: [DrainProgress.Member] {
    let states = Dictionary(
      (controls.view.elector?.members ?? []).map { ($0.name, $0.state) }, uniquingKeysWith: { $1 })
    return plan.cluster.members.map { member in
      DrainProgress.Member(
        name: member.name, alive: member.name == plan.node || states[member.name] != .dead,
        mayHold: member.role == .voter)
    }
  }

  private func makeReport(_ intents: Intents, _ uses: [NodeReport.Server]?) -> NodeReport {
    let view = controls.view
    let drains = intents.drains
    var report = NodeReport(node: plan.node, intentsDigest: intents.digest, draining: drains.keys.sorted())
    let ended = ending.counts.filter { count in drains.contains { $0.key.text == count.key } }
    report.ended = ended.isEmpty ? nil : ended
    report.zoneDigest = zone.register.digest
    report.vipsHeld = view.elector.map { $0.vips.filter { $0.role == .holder }.map(\.name).sorted() }
    report.rivals = rivals(view)
    report.network = NetworkSights(
      view.elector, pools: view.balancer?.pools ?? [], usesMulticast: plan.cluster.transport == .multicast)
    report.network?.add(listenerProbes)
    report.network?.serving = serving(view)
    report.network?.otherAddresses = otherAddresses.byMember[plan.node]
    report.network?.isFallback = sharedBoard?.isFallback == true ? true : nil
    report.vipAddresses = addressesInQuestion(view)
    report.formerMembers = formerMembers(intents)
    report.keyIDs = keyIDs
    report.boot = bootID
    report.reloadsJointly = true
    report.services = plan.services.isEmpty ? nil : ownServiceViews
    report.servers = uses.map { Array($0.prefix(NodeReport.maximumServerCount)) }
    if let drain = drains[plan.node] {
      countClients(into: &report, isForced: !drainClock.forced([plan.node: drain], now: Clock.monotonic).isEmpty)
    }
    return report
  }

  /// A server is known to be quiet only up to `seenAt`, the time of the status.
  private func servers(in status: BalancerStatus, at seenAt: Instant, of drains: [NodeName: DrainIntent]) -> [NodeReport
    .Server]
  {
    let clock = Clock.monotonic
    var before = uses
    uses = [:]
    var servers: [NodeReport.Server] = []
    for pool in plan.balancer?.pools ?? [] where !drains.isEmpty {
      let seen = status.pools.first { $0.name == pool.name }?.servers ?? []
      for (place, server) in pool.servers.enumerated() {
        guard let member = server.member, drains[member] != nil else { continue }
        // Both lists have one order, except for a moment after a change.
        guard
          let now = seen.dropFirst(place).first(where: { $0.name == server.name })
            ?? seen.first(where: { $0.name == server.name })
        else {
          // The status lags behind a new server, which may have clients already.
          servers.append(.init(pool: pool.name, server: server.name, member: member, state: .starting, connections: 0))
          continue
        }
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

  // MARK: the document

  /// Changes the intents, on the disk on return if that takes them (`store.unwritten`), and acts on them.
  func update(_ change: @escaping @Sendable (inout Intents) throws -> Void) async throws -> Intents {
    let store = store
    let intents = try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Intents, any Error>) in
      disk.async { continuation.resume(with: Result { try store.update(change) }) }
    }
    step()
    return intents
  }
}
