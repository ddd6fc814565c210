// The agent's part for steering. It exchanges reports, and passes their result to drains, the election and the status.

internal import APIModel
internal import AgentKit
internal import Control
internal import Fitness
internal import Intents
internal import Kernel
internal import Primitives
internal import ServiceLifecycle

actor SteeringController: AgentPart, ClusterReading {
  enum Message: Codable { case steeringReport(SteeringReport) }

  private static let tick = Duration.milliseconds(100)
  private static let reportInterval = TimeSpan.milliseconds(500)
  /// A member needs a moment to become ready after a start, a reload or a drain.
  private static let readyTimeout = TimeSpan.seconds(5)
  /// By then a new member's closed port shows in the reports.
  private static let probeTimeout = TimeSpan.seconds(4)
  /// If all tunnels fail at once, the other members' reports say so within this time.
  private static let isolationDelay = TimeSpan.milliseconds(600)

  nonisolated let cluster: Cluster
  private let children: any ChildControls
  private var reporter = SteeringReporter()
  /// This member's own report is among them.
  private var heard: [NodeName: (report: SteeringReport, at: Instant)] = [:]
  private var survey = SteeringSurvey(reports: [:], holders: [:])
  private var heardSince: [NodeName: Instant] = [:]
  /// A silent member keeps its entry, because its kernel still uses the tunnel.
  private var tunnelSources: [NodeName: [IPAddress]] = [:] {
    didSet { if tunnelSources != oldValue { children.acceptTunnel(from: Set(tunnelSources.values.joined())) } }
  }
  private let startedAt = Clock.monotonic
  private var losses = LossWatch()
  /// By VIP and next holder: a member whose connections that move would reset.
  private var brokenTunnels: [String: [NodeName: NodeName]] = [:]
  /// By VIP.
  private var faultTimers: [String: ShareFaultTimer] = [:]
  private var faults: [String: ShareFault] = [:]
  private var judgedDigest: UInt64?
  private var isolatedSince: Instant?
  /// The VIPs that this member hands over because it is isolated. Nil until that is decided.
  private var abandonedVIPs: Set<String>?
  private var departures: [String: Departure] = [:]
  /// By VIP: the members that should serve a share, and do not.
  private var idleSince: [String: [NodeName: Instant]] = [:]
  private var reportAt = Instant(nanoseconds: 0)
  private var toldFacts: [String: CheckFacts] = [:]
  private var endsKeepAlive = false
  private var isActive = false
  private var isStopping = false
  private var detours = StopDetours()

  init(_ cluster: Cluster, _ children: any ChildControls) { (self.cluster, self.children) = (cluster, children) }

  // MARK: Life cycle

  nonisolated var outlastsChildren: Bool { true }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while (try? await Task.sleep(untilPollEvery: isActive ? Self.tick : .seconds(1))) != nil { await advance() }
    }
  }

  /// Leaves the ready set while the balancer still accepts, so that a restart refuses no client.
  func prepareStop() async -> Bool {
    isStopping = true
    advance()
    var wait: StopWait = .ofSteering(now: Clock.monotonic)
    if !departures.isEmpty { controls.setDraining(true, for: .stop) }
    while !departures.isEmpty {
      advance()
      let served: [Placement] = plan.cluster.vips.filter { departures[$0.name]?.blocker != nil }.map(placement)
      guard wait.continues(whileServing: served, at: plan.node, now: Clock.monotonic),
        (try? await Task.sleep(for: Self.tick)) != nil
      else { break }
    }
    let left = plan.cluster.vips.filter {
      $0.servers == .all && $0.announcement != .bgp && departures[$0.name]?.blocker == nil
    }
    do { try detours.begin(for: left, plan, controls.view) } catch {
      controls.record("warning", subject: plan.node.text, cause: "\(error)")
    }
    return true
  }

  func stop() { detours.end() }

  func prepare(_ reload: inout Reload) -> PreparedReload? {
    let shared = plan.cluster.vips.with(.all).map(\.name)
    for vip in reload.plan.elector?.vips ?? [] where !reload.isCheck && vip.servers != .all && shared.contains(vip.name)
    {
      reload.warnings.append("VIP \(vip.name) no longer has `serve: all`, so its standbys lose their connections")
    }
    return nil
  }

  func risks(of change: ProposedChange) -> [Risk] {
    guard case .move(let vips, let target) = change, vips.contains(where: { $0.handover == .offers }) else { return [] }
    advance()
    return [true, false].flatMap { isSteered -> [Risk] in
      let failures: [Condition] = survey.conditions(isRequired: isSteered).filter { $0.code == .steeringFailing }
      return vips.filter { $0.handover == .offers && $0.servers.areSteered == isSteered }.flatMap {
        risks(ofMoving: $0, to: target, failures)
      }
    }
  }

  private func risks(ofMoving vip: VIPConfiguration, to target: NodeName, _ failures: [Condition]) -> [Risk] {
    let (holder, cutOff): (NodeName?, NodeName?) = (placement(of: vip).holder, brokenTunnels[vip.name]?[target])
    // Only one end of a broken link has the condition. A shared VIP may leave a holder that is to blame.
    func failure(at ends: NodeName?...) -> String? {
      ends.compactMap { end in failures.first { $0.subject == end.map { .node($0.text) } }?.text }.first
    }
    let cause: String? =
      cutOff.map { failure(at: target, $0) ?? "the tunnel between \(target) and \($0) fails" }
      ?? (vip.servers.areSteered ? failure(at: target) : nil)
    guard let cause else {
      return failure(at: target, holder).map { [Risk(.someConnectionsReset, "open connections may be reset: \($0)")] }
        ?? []
    }
    return [
      Risk(
        vip.servers.areSteered ? .sharedTunnelBroken : .tunnelBroken,
        "VIP \(vip.name) would go to \(target), which would reset open connections: \(cause)",
        remedy: "fix that or choose another node")
    ]
  }

  // MARK: Steps

  func step(_ step: inout ClusterStep) {
    guard step.intents.drain(of: plan.node) != nil else { return }
    advance()
    let blockers = departures.filter { step.report.vipsHeld?.contains($0.key) != true }.compactMapValues(\.blocker)
    if !blockers.isEmpty { step.report.vipsRouted = blockers.merging(step.report.vipsRouted ?? [:]) { $1 } }
  }

  func receive(_ event: PeerEvent) {
    if case .connected = event.kind { reportAt = Clock.monotonic }
    if case .disconnected = event.kind { heard[event.peer] = nil }
    guard case .steeringReport(let report)? = event.message(Message.self),
      max(report.voters.count, report.unreachable.count) <= VIPSteering.maximumMemberCount
    else { return }
    heard[event.peer] = (report, Clock.monotonic)
    tunnelSources[event.peer] = report.sources.map { Array($0.prefix(TunnelSources.maximumCount)) }
  }

  private func advance() {
    let plan = plan
    // One more round follows the removal of the last VIP.
    guard exchange(&isActive, with: plan.cluster.vips.contains(where: { $0.handover == .offers })) || isActive else {
      return
    }
    let (view, now) = (controls.view, Clock.monotonic)
    let before = heard[plan.node]?.report
    var own = reporter.report(plan, view, now: now)
    for (vip, fault) in faults { own?.vips[vip]?.fault = fault.rawValue }
    let living = Set(members.filter(\.alive).map(\.name))
    heard = heard.filter { now - $0.value.at <= NodeReport.freshFor && living.contains($0.key) }
    heard[plan.node] = own.map { ($0, now) }
    let holders: [String: NodeName] = (view.elector?.vips ?? []).reduce(into: [:]) { $0[$1.name] = $1.holder }
    survey = SteeringSurvey(reports: heard.mapValues(\.report), holders: holders)
    followTunnel(now: now)
    followFaults(view, holders: holders, now: now)
    let vips = plan.cluster.vips.filter { $0.servers.areSteered && plan.cluster.isVoter }
    followDepartures(from: vips, own, now: now)
    followIdleMembers(view, holders: holders, now: now)
    let hasNews = vips.contains {
      let (old, new) = (before?.vips[$0.name], own?.vips[$0.name])
      return old?.targets != new?.targets || old?.steers != new?.steers || old?.fault != new?.fault
    }
    let standbyVIPs = vips.filter { holders[$0.name] != plan.node }
    tellFacts(of: vips, holders: holders)
    guard hasNews || before?.unreachable != own?.unreachable || now >= reportAt || !isActive else { return }
    reportAt = now + Self.reportInterval
    if let own { peers.send(Message.steeringReport(own), to: nil) }
    tellBalancer(standbyOf: standbyVIPs)
    detours.renew(plan, view)
  }

  private func followTunnel(now: Instant) {
    let (plan, before) = (plan, heardSince)
    let voters = plan.voterNames
    tunnelSources = tunnelSources.filter { voters.contains($0.key) }
    heardSince = heard.keys.reduce(into: [:]) { $0[$1] = before[$1] ?? now }
    let settled = Set(voters.filter { now - (heardSince[$0] ?? now) >= Self.probeTimeout })
    brokenTunnels = [:]
    for vip in plan.cluster.vips where vip.handover == .offers && voters.contains(where: survey.lacksTunnel) {
      brokenTunnels[vip.name] = voters.reduce(into: [:]) {
        $0[$1] = survey.memberCutOff(byMoving: vip.name, to: $1, servers: vip.servers, settled: settled)
      }
    }
    isolatedSince = survey.isIsolated(plan.node) ? isolatedSince ?? now : nil
    guard let isolatedSince, now - isolatedSince >= Self.isolationDelay else { return abandonedVIPs = nil }
    // Decide only once, because the others go on counting connections that this member has reset.
    guard abandonedVIPs == nil else { return }
    abandonedVIPs = Set(
      plan.cluster.vips.filter {
        $0.servers == .all && survey.isCheaperToMove($0.name, from: plan.node, ownCount: connectionCount(at: $0))
      }.map(\.name))
  }

  /// The reports count only the balancer's connections, but a holder also has those of other programs and containers.
  /// The kernel also remembers forwarded connections from before this agent, which are dead.
  private func connectionCount(at vip: VIPConfiguration) -> Int {
    let addresses = Set(vip.addresses.map(\.address))
    let forwarded = ForwardedConnections.counts(
      addresses: addresses.reduce(into: [:]) { $0[$1] = .init(age: Clock.monotonic - startedAt, unreachable: []) })
    return ((try? ConnectionTable.open(addresses: addresses))?.count ?? 0) + (forwarded ?? [:]).values.reduce(0, +)
  }

  private func followFaults(_ view: NodeView, holders: [String: NodeName], now: Instant) {
    let (plan, node) = (plan, plan.node)
    let vips = plan.cluster.vips.with(.all)
    losses.follow(view.elector == nil || vips.isEmpty ? [] : view.links, members: plan.cluster.members.map(\.name))
    faults = [:]
    guard exchange(&judgedDigest, with: plan.cluster.digest) == plan.cluster.digest, plan.cluster.isVoter,
      intents.drain(of: node) == nil
    else { return faultTimers = [:] }
    for vip in vips {
      var seen = Set([survey.linkFault(of: node, for: vip.name)].compactMap(\.self))
      if losses.isToBlame(node) { seen.insert(.packetLoss) }
      if survey.failsHandshakes(node, at: vip.name) { seen.insert(.failingHandshakes) }
      faults[vip.name] = faultTimers[vip.name, default: .init()].follow(
        seen, isHolder: holders[vip.name] == node, hasShare: survey.ready(for: vip.name).contains(node), now: now)
    }
  }

  private func followDepartures(from vips: [VIPConfiguration], _ own: SteeringReport?, now: Instant) {
    let (before, node) = (exchange(&departures, with: [:]), plan.node)
    for vip in vips {
      let isOffered = own?.vips[vip.name]?.steers == true || own?.targets(of: vip.name).contains(node) == true
      // The channel closes early in a stop, so the last reports would only hold it up.
      let isChosen = !isStopping && survey.ready(for: vip.name).contains(node)
      departures[vip.name, default: before[vip.name] ?? Departure()].follow(
        getsTraffic: isOffered || isChosen, byBGP: vip.announcement == .bgp, now: now)
    }
  }

  private func followIdleMembers(_ view: NodeView, holders: [String: NodeName], now: Instant) {
    let (before, voters) = (exchange(&idleSince, with: [:]), plan.voterNames)
    let expected = (view.elector?.members ?? []).filter { [.alive, .suspect].contains($0.state) && !$0.draining }
      .map(\.name).filter { voters.contains($0) && !survey.lacksTunnel($0) }
    for vip in plan.cluster.vips where vip.servers == .all {
      // Other conditions explain these cases.
      guard let holder = holders[vip.name], !survey.lacksTunnel(holder) else { continue }
      for node in Set(expected).subtracting(survey.ready(for: vip.name)) {
        idleSince[vip.name, default: [:]][node] = before[vip.name]?[node] ?? now
      }
    }
  }

  private func tellBalancer(standbyOf vips: [VIPConfiguration]) {
    let isLeaving = isStopping || intents.drain(of: plan.node) != nil
    let addresses = isLeaving ? vips.flatMap(\.addresses).map(\.address) : []
    if exchange(&endsKeepAlive, with: !addresses.isEmpty) || endsKeepAlive {
      children.endKeepAlive(at: addresses, for: "steering")
    }
  }

  private func tellFacts(of vips: [VIPConfiguration], holders: [String: NodeName]) {
    let node: NodeName = plan.node
    var facts: [String: CheckFacts] = [:]
    for vip in vips.map(\.name) {
      let fault: ShareFault? = survey.fault(of: node, for: vip)
      // As the holder, an isolated member would reset the others' connections.
      if survey.isIsolated(node) && holders[vip] != node || abandonedVIPs?.contains(vip) == true {
        facts[vip] = CheckFacts(.steering, fault: "the other members do not respond on UDP port \(SteeringTunnel.port)")
      } else if fault == nil || survey.countsFault(of: node, for: vip) {
        facts[vip] = CheckFacts(.steering, fault: fault?.cause)
      }
    }
    if exchange(&toldFacts, with: facts) != facts { children.setFacts(facts, from: .steering) }
  }

  // MARK: Status

  func contribute(to sources: inout APISources) {
    advance()
    guard isActive else { return }
    let (vips, now) = (plan.cluster.vips, Clock.monotonic)
    sources.conditions += survey.conditions(isRequired: vips.contains(where: \.servers.areSteered))
    let lossy = losses.lossyLinks.filter { $0.isSubset(of: plan.voterNames) && !$0.contains(where: losses.isToBlame) }
    if let ends = lossy.map({ $0.map(\.text).sorted() }).min(by: { $0.lexicographicallyPrecedes($1) }) {
      sources.conditions.append(
        Condition(
          .steeringFailing, .cluster,
          "the link between \(ends.joined(separator: " and ")) keeps losing packets",
          remedy: "check the network, and drain the member at fault", nodes: ends))
    }
    for vip in vips.with(.all).map(\.name) {
      sources[vip: vip]?.shares = survey.shares(of: vip, among: plan.voterNames)
      sources.conditions += plan.voterNames.compactMap { faultCondition(of: $0, for: vip) }
      for node in (idleSince[vip] ?? [:]).filter({ now - $0.value >= Self.readyTimeout }).keys.sorted()
      where survey.fault(of: node, for: vip) == nil {
        let one: Contender? = vips.first { $0.name == vip }.flatMap { placement(of: $0)[node] }
        let check: String? = Checks.named.first { one?.grades.faults.isDisjoint(with: $0.check) == false }?.name
        let differs: Bool = one?.handoverObstacle == .otherAddresses
        let remedy = differs ? "give all members the same configuration" : "run afloat vips on that node for the cause"
        sources.conditions.append(
          Condition(
            .steeringNoShare, .vip(vip),
            "\(node) serves no share of VIP \(vip)"
              + (check.map { ": it fails the check `\($0)`" } ?? ", although it is not drained"),
            remedy: remedy, nodes: [node.text]))
      }
    }
  }

  private func faultCondition(of node: NodeName, for vip: String) -> Condition? {
    guard let fault = survey.fault(of: node, for: vip) else { return nil }
    let state = survey.ready(for: vip).contains(node) ? "may fail clients" : "serves no share"
    return Condition(
      .steeringNoShare, fault == .failingHandshakes ? .node(node.text) : .vip(vip),
      "\(node) \(state) of VIP \(vip): \(fault.cause)", remedy: fault.remedy, nodes: [node.text])
  }

  nonisolated func addMetrics(to metrics: inout MetricsText, _ sources: APISources) { metrics.addSteering(sources) }
}
