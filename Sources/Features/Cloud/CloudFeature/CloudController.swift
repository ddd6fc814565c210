// The agent's part for cloud VIPs. It runs the drivers, and passes their state to the election, drains, peers and the status.

internal import APIModel
internal import AgentKit
internal import Cloud
internal import Control
internal import Intents
internal import Kernel
internal import Logging
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

actor CloudController: AgentPart, ClusterReading {
  enum Message: Codable {
    case reachReports([String: ReachReport])
    case cloudReadWanted
  }

  private static let tick = Duration.milliseconds(50)
  private static let idleTick = Duration.seconds(1)
  private static let reportInterval = TimeSpan.milliseconds(500)

  nonisolated let cluster: Cluster
  let context: FeatureContext
  private var drivers = ReachDrivers()
  private var states: [String: ReachState] = [:]
  private var heard: [NodeName: (reports: [String: ReachReport], at: Instant)] = [:]
  private var stranded: [String: StrandedVIP] = [:]
  private var events = CloudEvents()
  private var reportAt = Instant(nanoseconds: 0)
  private var toldProblems: [String: String] = [:]
  private var endsKeepAlive = false
  private var isStopping = false
  /// The last time at which an API pointed at this node, for a VIP that standbys serve.
  private var namedAt: Instant?
  /// Exists while a write may still take effect, so that the agent's next run knows.
  private let marker: String
  private var isMarked: Bool
  /// As of the last status.
  private nonisolated let requestCount: Atomic<Int> = Atomic(0)

  init(_ cluster: Cluster, _ context: FeatureContext) {
    (self.cluster, self.context, marker) = (cluster, context, context.runDirectory + "/cloud.writing")
    isMarked = Files.exists(marker)
    drivers.configure(context.plan, context.board.configuration.cloud, mayHaveWritten: isMarked) {
      cluster.holding(of: $0)
    }
  }

  // MARK: Life cycle

  nonisolated var outlastsChildren: Bool { true }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(untilPollEvery: advance() ? Self.tick : Self.idleTick)) != nil {
        await cancelHarmfulDrain(agent.drains)
      }
    }
  }

  private func cancelHarmfulDrain(_ drains: any DrainControl) {
    stranded = stranded.filter { states[$0.key] != nil }
    for vip in plan.cluster.vips where vip.announcement == .cloud && !isStopping {
      let (node, holder) = (plan.node, cluster.holding(of: vip.name).holder.flatMap { heard[$0]?.reports[vip.name] })
      guard let own = states[vip.name]?.report,
        let error = stranded[vip.name, default: StrandedVIP()].follow(
          own: own, holder: holder, node: node, servesOn: vip.servers == .standbys,
          isProbed: vip.reach?.probePort != nil, now: Clock.monotonic)
      else { continue }
      let cause = "the drain of \(node) is cancelled, because the new holder cannot move the VIP: \(error)"
      context.events.record("cloud_failing", subject: vip.name, cause: cause, level: .warning)
      Task { _ = try? await drains.undrain(APIUndrainRequest(node: node.text, by: "cloud"), from: node) }
    }
  }

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    let (plan, cloud) = (reload.plan, reload.configuration.cloud)
    return PreparedReload(commit: { await self.configure(plan, cloud) })
  }

  private func configure(_ plan: SupervisorPlan, _ cloud: CloudConfiguration?) {
    drivers.configure(plan, cloud, mayHaveWritten: false) { [cluster] in cluster.holding(of: $0) }
  }

  /// Serves on until the cloud has followed the handover, so that a restart or a reboot refuses no client.
  func prepareStop() async -> Bool {
    guard !states.isEmpty else { return true }
    isStopping = true
    controls.setDraining(true, for: .stop)
    var wait: CloudStop = CloudStop(node: plan.node, namedAt: namedAt, now: Clock.monotonic)
    advance()
    while wait.continues(for: servedVIPs, now: Clock.monotonic), (try? await Task.sleep(for: Self.tick)) != nil {
      advance()
    }
    return true
  }

  private var servedVIPs: [CloudStop.VIP] {
    plan.cluster.vips.with(.standbys).map { vip in
      CloudStop.VIP(
        holder: cluster.holding(of: vip.name).holder, isProbed: vip.reach?.probePort != nil,
        needsNode: states[vip.name].map { $0.getsTraffic || $0.hasOpenWrite || $0.report.heldFor != nil } ?? false,
        reports: reports(of: vip.name).values.map(\.report))
    }
  }

  // MARK: Steps

  func step(_ step: inout ClusterStep) {
    let isDraining = step.intents.drain(of: plan.node) != nil
    guard advance(), isDraining else { return }
    let released = states.filter { step.report.vipsHeld?.contains($0.key) != true }
    step.report.vipsRouted = released.compactMapValues(\.blocker).merging(step.report.vipsRouted ?? [:]) { $1 }
  }

  func receive(_ event: PeerEvent) {
    switch event.message(Message.self) {
    case .reachReports(let reports):
      if isDead(event.peer) { return }
      heard[event.peer] = (reports, Clock.monotonic)
      for driver in drivers.all { driver.hear(reports, from: event.peer) }
    case .cloudReadWanted: for driver in drivers.callers { driver.readSoon() }
    case nil: break
    }
  }

  /// No VIP can go back to such a member, however fresh its report.
  private func isDead(_ peer: NodeName) -> Bool {
    controls.view.elector?.members.contains { $0.name == peer && $0.state == .dead } == true
  }

  func askAllToRead() {
    peers.send(Message.cloudReadWanted, to: nil)
    for driver in drivers.callers { driver.readSoon() }
  }

  /// By member, with the time of their arrival.
  func reports(of vip: String) -> [NodeName: (report: ReachReport, at: Instant)] {
    var all = heard.compactMapValues { last in last.reports[vip].map { (report: $0, at: last.at) } }
    all[plan.node] = states[vip].map { ($0.report, Clock.monotonic) }
    return all
  }

  /// False while this node has no driver.
  @discardableResult
  func advance() -> Bool {
    let (all, now) = (drivers.all, Clock.monotonic)
    for (peer, last) in heard where now - last.at > NodeReport.freshFor || isDead(peer) {
      heard[peer] = nil
      for driver in all { driver.hear([:], from: peer) }
    }
    guard !all.isEmpty || !states.isEmpty else { return false }
    drivers.watchCredentials(now: now)
    let isLeaving = isStopping || intents.drain(of: plan.node) != nil
    states = all.reduce(into: [:]) { $0.merge($1.advance(cluster.holding, isLeaving: isLeaving, now: now)) { $1 } }
    for vip in plan.cluster.vips where vip.servers == .standbys && vip.reach?.probePort == nil {
      if states[vip.name]?.getsTraffic == true { namedAt = now }
    }
    let problems = states.compactMapValues(\.problem)
    if exchange(&toldProblems, with: problems) != problems {
      controls.setFacts(problems.mapValues(CheckFacts.init), from: .cloud)
    }
    mark(states.values.contains(where: \.hasOpenWrite))
    let reports = states.mapValues(\.report)
    let hasNews = events.note(reports, of: plan.node, in: context.events)
    guard hasNews || now >= reportAt || states.isEmpty else { return true }
    reportAt = now + Self.reportInterval
    peers.send(Message.reachReports(reports.mapValues(\.fittingFrame)), to: nil)
    context.controls.pulse(cloudVIPs: states.keys.filter { vip in !plan.services.contains { $0.vip == vip } })
    endKeepAlive(isLeaving: isLeaving)
    return true
  }

  private func mark(_ isWriting: Bool) {
    guard exchange(&isMarked, with: isWriting) != isWriting else { return }
    if isWriting { _ = try? Files.openToAppend(marker) } else { try? Files.remove(marker) }
  }

  /// The cloud's switch breaks open connections, so a node that is about to lose the traffic keeps them short.
  private func endKeepAlive(isLeaving: Bool) {
    let vips = plan.cluster.vips
    let addresses = vips.flatMap { vip -> [IPAddress] in
      guard vip.servers == .standbys, let state = states[vip.name], state.report.heldFor == nil,
        state.getsTraffic || isLeaving
      else { return [] }
      guard vip.isTranslated(by: context.board.configuration.cloud) else { return vip.addresses.map(\.address) }
      return state.getsTraffic ? NetlinkConnection.ownNetworks().values.joined().map(\.address).sorted() : []
    }
    if exchange(&endsKeepAlive, with: !addresses.isEmpty) || endsKeepAlive {
      context.controls.endKeepAlive(at: addresses, for: "cloud")
    }
  }

  // MARK: Status

  func contribute(to sources: inout APISources) {
    advance()
    let dead = Set((sources.view.elector?.members ?? []).filter { $0.state == .dead }.map(\.name))
      .intersection(plan.cluster.members.filter { $0.role == .voter }.map(\.name))
    for vip in sources.configuration.vips {
      guard let reach = vip.reach else { continue }
      let status = ReachStatus(
        vip, reach, node: plan.node, holder: cluster.holding(of: vip.name).holder,
        reports: reports(of: vip.name).mapValues(\.report), dead: dead)
      sources[vip: vip.name]?.reach = status.shown
      sources.conditions += status.conditions
    }
    requestCount.store(drivers.requestCount, ordering: .relaxed)
  }

  nonisolated func addMetrics(to metrics: inout MetricsText, _ sources: APISources) {
    let vips = sources.shown.reach.filter { $0.value.kind != "bgp" }.sorted { $0.key < $1.key }
    guard !vips.isEmpty else { return }
    metrics.each("cloud_confirmed", .gauge, "1 while the cloud sends the VIP's traffic to its holder.", vips) {
      [("vip", $0.key)]
    } _: {
      $0.value.confirmed ? 1 : 0
    }
    metrics.one(
      "cloud_requests_total", .counter, "This node's requests to the cloud.", [],
      "\(requestCount.load(ordering: .relaxed))")
  }
}

extension ReachReport {
  /// The reports of all VIPs travel in one message.
  fileprivate var fittingFrame: ReachReport {
    var short = self
    short.error = error.map { String(decoding: $0.utf8.prefix(600), as: UTF8.self) }
    short.placement?.strangers = Set((placement?.strangers ?? []).sorted().prefix(3))
    return short
  }
}
