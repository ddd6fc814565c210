// The agent's part for BGP VIPs. It polls the daemon, and passes the result to the election, the peers and the status.

internal import APIModel
internal import AgentKit
internal import BGP
internal import Control
internal import Dispatch
internal import Kernel
internal import Logging
internal import Primitives
internal import ServiceLifecycle
internal import Settings

actor BGPController: AgentPart, ClusterReading {
  enum Message: Codable { case bgpReport(MemberReport) }

  private static let tick = Duration.milliseconds(100)
  private static let reportInterval = TimeSpan.milliseconds(500)
  private static let stopTimeout = TimeSpan.seconds(1)
  private static let routerLag = TimeSpan.seconds(2)
  /// The sessions of a restarted router return within this time.
  private static let sessionDelay: TimeSpan = .seconds(3)

  nonisolated let cluster: Cluster
  private let context: FeatureContext
  private let fuse: FuseSupervisor
  /// Keeps the blocking calls in order.
  private let gateQueue = DispatchQueue(label: "bgp-gate")
  private var own: BGPPlan?
  private var tracker: AnnouncementTracker?
  private var heard: [NodeName: (report: MemberReport, at: Instant)] = [:]
  /// Nil until the first poll has ended.
  private var told: MemberReport?
  private var toldProblems: [String: String]?
  /// By VIP that this node has held: the reason why its drain is not complete.
  private var drainBlockers: [String: (cause: String, until: Instant)] = [:]
  private var reportAt = Instant(nanoseconds: 0)
  /// Nil during a poll.
  private var polledAt: Instant? = Instant(nanoseconds: 0)
  /// Nil during a round of probes.
  private var probedAt: Instant? = Instant(nanoseconds: 0)
  private var probes = ProbeTracker()
  private var rejoin = RejoinTracker()
  private var toldFacts: [String: CheckFacts] = [:]
  /// By VIP.
  private var sessionlessSince: [String: Instant] = [:]
  private var defaultRoutes = DefaultRouteTracker()
  private var isAlone = false
  /// The other voters were already silent while this node's sessions worked, so their silence says nothing about its daemon.
  private var isSurvivor = false
  private var isStopping = false
  /// An interface stays an uplink after its session ends, because the router may keep the route.
  private var uplinks: Set<String> = []
  private var isGuarding = false
  private var sectionOfUplinks: BGPConfiguration?
  /// A silent member keeps its entry, because its kernel still uses the tunnel.
  private var tunnelSources: [NodeName: [IPAddress]] = [:]

  init(_ cluster: Cluster, _ context: FeatureContext) {
    (self.cluster, self.context, fuse) = (cluster, context, FuseSupervisor(context))
  }

  // MARK: Life cycle

  nonisolated var outlastsChildren: Bool { true }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(untilPollEvery: own == nil ? .seconds(1) : Self.tick)) != nil { await advance() }
    }
  }

  func stop() async {
    isStopping = true
    configureFuse()
    let deadline = Clock.monotonic + Self.stopTimeout
    while fuse.isRunning, Clock.monotonic < deadline, (try? await Task.sleep(for: .milliseconds(5))) != nil {}
  }

  /// A changed section gets its first poll ahead of the commit, so that the reload moves no VIP.
  func prepare(_ reload: inout Reload) async -> PreparedReload? {
    let next = BGPPlan(reload.plan, reload.configuration)
    let first = next?.section == own?.section ? nil : await next?.poll()
    return PreparedReload(commit: {
      if let next, let first { await self.guardUplinks(of: first, next) }
      await self.configure(next, first: first)
    })
  }

  func configure(_ next: BGPPlan?, first: BGPPlan.Poll? = nil) {
    guard next != nil || own != nil else { return }
    if next?.section != own?.section {
      tracker = next.map { AnnouncementTracker(daemon: $0.dialect.name) }
      rejoin = RejoinTracker()
    }
    tracker?.retry()
    if let first { tracker?.take(first.result, startedAt: first.startedAt) }
    (own, toldProblems, probes) = (next, nil, ProbeTracker())
    configureFuse()
    guard next == nil else { return advance() }
    (told, drainBlockers) = (nil, [:])
    gradeSessions()
    tell(problems: [:])
    Task { await tellGate() }
  }

  private func configureFuse() {
    let withholdsRoutes = isStopping || rejoin.withholdsRoutes
    fuse.configure(detectionTime: withholdsRoutes ? nil : own?.detectionTime)
  }

  // MARK: Steps

  func step(_ step: inout ClusterStep) {
    advance()
    guard step.report.draining.contains(plan.node) else { return }
    let blockers = drainBlockers.filter { step.report.vipsHeld?.contains($0.key) != true }.mapValues(\.cause)
    if !blockers.isEmpty { step.report.vipsRouted = blockers.merging(step.report.vipsRouted ?? [:]) { $1 } }
  }

  func receive(_ event: PeerEvent) {
    guard case .bgpReport(let report)? = event.message(Message.self) else { return }
    heard[event.peer] = (report, Clock.monotonic)
    let sources = Array((report.tunnelSources ?? []).prefix(MemberReport.maximumAddressCount))
    if tunnelSources.updateValue(sources, forKey: event.peer) ?? [] != sources { Task { await tellGate() } }
  }

  private func advance() {
    guard own != nil || !heard.isEmpty else { return }
    let (view, now) = (controls.view, Clock.monotonic)
    let dead = Set((view.elector?.members ?? []).filter { $0.state == .dead }.map(\.name))
    heard = heard.filter { now - $0.value.at <= NodeReport.freshFor && !dead.contains($0.key) }
    guard let own else { return }
    followRejoin(own, view, now: now)
    let vips = own.vips.reduce(into: [:]) { $0[$1.name] = observe($1, view) }
    tracker?.follow(vips, now: now)
    for vip in own.vips where vip.servers != .all { followHandover(of: vip.name, vips[vip.name], view, now: now) }
    drainBlockers = drainBlockers.filter { now < $0.value.until }
    guard let tracker else { return }
    if let last = polledAt, now >= last + tracker.pollInterval {
      polledAt = nil
      Task { await poll(own) }
    }
    var report = tracker.report
    probe(own, view, report, now: now)
    probes.add(to: &report)
    report.tunnelSources = tunnelSources[plan.node]
    let judged = own.vips.map(\.name).filter { !tracker.keepsStaleRoute($0) }
    tell(problems: judged.reduce(into: [:]) { $0[$1] = report.problem(of: $1) })
    gradeSessions()
    guard tracker.hasPolled, report != told || now >= reportAt else { return }
    recordChanges(to: report)
    (told, reportAt) = (report, now + Self.reportInterval)
    peers.send(Message.bgpReport(report), to: nil)
  }

  private func followRejoin(_ own: BGPPlan, _ view: NodeView, now: Instant) {
    guard let tracker, tracker.hasPolled else { return }
    let voters = plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node }.map(\.name)
    let alive = (view.elector?.members ?? []).filter { member in
      member.state != .dead && member.lastHeardAgo.map { $0 <= member.detectionTime ?? own.detectionTime } == true
    }.map(\.name)
    let (reports, didWithhold) = (freshReports, rejoin.withholdsRoutes)
    let serving = ServingState(holdsVIP: false, binds: [], pools: view.balancer?.pools ?? [])
    let lacksPool = voters.filter(alive.contains).contains {
      !Set(serving.deadPools).isSubset(of: reports[$0]?.network?.serving?.deadPools ?? [])
    }
    var families = tracker.establishedFamilies ?? [.v4, .v6]
    // The voters' silence suggests that a hung daemon has lost its sessions, or that the heartbeats need the missing family.
    let lacksOwnFamily = own.vips.flatMap(\.addresses).map(\.address.family).contains {
      $0 == own.members.first?.family && !families.contains($0)
    }
    isAlone = !voters.isEmpty && !voters.contains(where: alive.contains)
    if !isAlone || isSurvivor { families.formUnion(tracker.restartingFamilies) }
    let leased = own.vips.with(.leaseHolder).map(\.name)
    let holdsLease = (view.elector?.vips ?? []).contains { $0.role == .holder && leased.contains($0.name) }
    if isAlone, !isSurvivor, !holdsLease, tracker.establishedFamilies == nil || lacksOwnFamily { families = [] }
    // A leaf without its spines keeps the sessions. When it returns, this node must not displace the real holder.
    let lostDefault = own.members.first.map { defaultRoutes.lost.contains($0.family) } == true
    if isAlone, !holdsLease, lostDefault, !serving.deadPools.isEmpty, serving.livePools.isEmpty { families = [] }
    // A lease shows that the silent voters are cut off, and this node is not.
    let seen = RejoinTracker.Observation(
      families: families, heard: voters.map { holdsLease || alive.contains($0) }, lacksPool: lacksPool)
    rejoin.follow(seen, detectionTime: own.detectionTime, now: now)
    if rejoin.withholdsRoutes != didWithhold { configureFuse() }
  }

  private func gradeSessions() {
    var facts: [String: CheckFacts] = [:]
    let (before, now): ([String: Instant], Instant) = (exchange(&sessionlessSince, with: [:]), Clock.monotonic)
    if let own, let tracker, let established: Set<IPAddress.Family> = tracker.establishedFamilies {
      for vip in own.vips where !own.serviceVIPs.contains(vip.name) {
        let families: [IPAddress.Family] = vip.addresses.map(\.address.family)
        if !established.isDisjoint(with: families) {
          facts[vip.name] = CheckFacts(.sessions, fault: nil)
        } else if tracker.restartingFamilies.isDisjoint(with: families) {
          let since: Instant = before[vip.name] ?? now
          sessionlessSince[vip.name] = since
          if now - since >= Self.sessionDelay {
            facts[vip.name] = CheckFacts(.sessions, fault: "it has no BGP session")
          }
        }
      }
    }
    if exchange(&toldFacts, with: facts) != facts { context.controls.setFacts(facts, from: .bgp) }
  }

  private func followHandover(of vip: String, _ seen: AnnouncementTracker.VIP?, _ view: NodeView, now: Instant) {
    guard let seen, seen.isHeld || drainBlockers[vip] != nil else { return }
    if seen.isAnnouncedElsewhere, !seen.isHeld {
      drainBlockers[vip]?.cause = "routers may still send it new connections"
    } else if view.elector?.vips.first(where: { $0.name == vip })?.holder != nil {
      drainBlockers[vip] = ("no other member announces it", now + Self.routerLag)
    }
  }

  private func observe(_ vip: VIPConfiguration, _ view: NodeView) -> AnnouncementTracker.VIP {
    let isHeld = view.elector?.vips.first { $0.name == vip.name }?.role == .holder
    let sharesRoute = view.elector?.steering?.vips[vip.name]?.sharesRoute == true
    var seen = AnnouncementTracker.VIP(addresses: vip.addresses.map(\.address), isHeld: isHeld || sharesRoute)
    seen.isAnnouncedElsewhere = heard.values.contains { [.announced, .partial].contains($0.report.exports[vip.name]) }
    seen.isReached = Set(heard.values.flatMap { $0.report.reached ?? [] }).isSuperset(of: seen.addresses)
    let lacksGate = vip.servers == .leaseHolder && view.gate?.fenced.contains(vip.name) != true
    seen.obstacle = fuse.problem ?? (lacksGate ? "with quorum, the kernel gate must guard every interface" : nil)
    // A longer wait could make a service fail over.
    let isWaiting =
      rejoin.isWaiting(for: seen.addresses, isHolder: isHeld) && own?.serviceVIPs.contains(vip.name) != true
    let isNeeded = !seen.isAnnouncedElsewhere && heard.values.contains { $0.report.exports[vip.name] == .missing }
    if seen.obstacle == nil, isWaiting && !isNeeded || rejoin.withholdsRoutes {
      seen.obstacle = "it has not reached all voters and pools since a session was down"
    }
    return seen
  }

  /// A standby with a problem of its own may have lost its routers.
  private func probe(_ own: BGPPlan, _ view: NodeView, _ report: MemberReport, now: Instant) {
    let holders: [IPAddress: NodeName] = own.probed.reduce(into: [:]) { holders, target in
      guard let holder = view.elector?.vips.first(where: { $0.name == target.vip })?.holder,
        [.announced, .partial].contains(heard[holder]?.report.exports[target.vip]),
        report.problem(of: target.vip) == nil || tracker?.awaitsRouter(target.vip) == true
      else { return }
      holders[target.endpoint.address] = holder
    }
    probes.follow(holders, reachedByOthers: heard.values.flatMap { $0.report.reached ?? [] })
    guard !holders.isEmpty, let last = probedAt, now >= last + ListenerProbe.interval else { return }
    probedAt = nil
    let targets = own.probed.map(\.endpoint).filter { holders[$0.address] != nil }
    Task {
      for (address, isReached) in await BGPPlan.onThread({ BGPPlan.probe(targets) }) {
        if let holder = holders[address] { probes.note(address, at: holder, isReached: isReached) }
      }
      probedAt = now
    }
  }

  private func tellGate() async {
    guard sectionOfUplinks != nil else { return }
    let sources = Set(plan.cluster.members.map(\.name).filter { $0 != plan.node }.flatMap { tunnelSources[$0] ?? [] })
    await withCheckedContinuation { [uplinks, children = context.controls] done in
      gateQueue.async { done.resume(returning: children.setRouting(uplinks: uplinks, tunnelSources: sources)) }
    }
  }

  private func guardUplinks(of poll: BGPPlan.Poll, _ polled: BGPPlan) async {
    let (section, current) = (polled.section, own?.section)
    let found = await BGPPlan.onThread {
      (try? NetlinkConnection().links()).map { links in
        let uplinks = polled.uplinks(of: (try? poll.result.get())?.sessions ?? [], among: links)
        return (all: links.map(\.name), uplinks: uplinks, sources: polled.tunnelSources(among: links))
      }
    }
    if let found, current == own?.section {
      if exchange(&sectionOfUplinks, with: section) != section { uplinks = [] }
      (uplinks, tunnelSources[plan.node]) = (uplinks.intersection(found.all).union(found.uplinks), found.sources)
      await tellGate()
    }
  }

  /// The gate guards a session's interface before that session makes this node eligible. Other results must not wait for netlink.
  private func poll(_ polled: BGPPlan) async {
    let (poll, section) = (await polled.poll(), polled.section)
    let known = Set((told?.sessions ?? []).filter(\.isEstablished).map(\.name))
    let hasNewSession = (try? poll.result.get())?.sessions.contains { $0.isEstablished && !known.contains($0.name) }
    if section == own?.section, hasNewSession == true {
      await guardUplinks(of: poll, polled)
    } else if section == own?.section, !exchange(&isGuarding, with: true) {
      Task {
        await guardUplinks(of: poll, polled)
        isGuarding = false
      }
    }
    let routed = await BGPPlan.onThread { BGPPlan.familiesWithDefaultRoute() }
    defaultRoutes.take(routed, now: Clock.monotonic)
    // The holder may have changed during the poll.
    advance()
    if section == own?.section { tracker?.take(poll.result, startedAt: poll.startedAt) }
    let families = ((try? poll.result.get())?.sessions ?? []).filter(\.isEstablished).flatMap(\.families)
    if !isAlone || polled.vips.flatMap(\.addresses).allSatisfy({ families.contains($0.address.family) }) {
      isSurvivor = isAlone
    }
    polledAt = poll.startedAt
    advance()
  }

  private func tell(problems: [String: String]) {
    guard exchange(&toldProblems, with: problems) != problems else { return }
    context.controls.setFacts(problems.mapValues(CheckFacts.init), from: .route)
  }

  private func recordChanges(to report: MemberReport) {
    for session in report.sessions {
      let wasUp = told?.sessions.first { $0.name == session.name }?.isEstablished ?? true
      guard wasUp != session.isEstablished else { continue }
      context.events.record(
        wasUp ? "bgp_session_down" : "bgp_session_up", subject: session.name, cause: session.stateWithCause,
        level: wasUp ? .warning : .info)
    }
  }

  // MARK: Status

  func contribute(to sources: inout APISources) {
    let vips = sources.configuration.vips.with(.bgp)
    guard !vips.isEmpty else { return }
    advance()
    var reports = heard.mapValues(\.report)
    reports[plan.node] = told
    let status = BGPStatus(reports: reports, shared: Set(vips.with(.all).map(\.name)))
    for (vip, addresses) in vips.map({ ($0.name, $0.addresses.map(\.address)) }) {
      let holder = sources.view.elector?.vips.first { $0.name == vip }?.holder
      sources[vip: vip]?.reach = status.reach(of: vip, holder: holder)
      sources.conditions += status.conditions(of: vip, holder: holder)
      guard let holder else { continue }
      // A ban or a rate limit on the holder stops only the probe.
      let unsure: [UInt16] = freshReports[holder]?.network?.unprobedPorts ?? []
      let judged: [IPAddress] = addresses.filter { address in
        own?.probed.contains { $0.endpoint.address == address && unsure.contains($0.endpoint.port) } != true
      }
      sources.conditions += status.probeConditions(of: vip, addresses: judged, holder: holder)
    }
    sources.conditions += status.sessionConditions
    sources.shown.bgpSessions = status.sessions
  }

  nonisolated func addMetrics(to metrics: inout MetricsText, _ sources: APISources) {
    guard let sessions = sources.shown.bgpSessions?.filter({ $0.node == sources.node.text }) else { return }
    let vips = sources.shown.reach.filter { $0.value.kind == "bgp" }.sorted { $0.key < $1.key }
    metrics.each("bgp_announced", .gauge, "1 while exactly the expected members announce the VIP.", vips) {
      [("vip", $0.key)]
    } _: {
      $0.value.confirmed ? 1 : 0
    }
    metrics.each("bgp_session_up", .gauge, "1 while this node's BGP session is established.", sessions) {
      [("session", $0.name)]
    } _: {
      $0.established ? 1 : 0
    }
  }
}
