// Finds faults between the members in their reports: split brains, broken links, closed ports, and standbys that could not serve.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import FirewallRules
internal import Kernel
internal import Primitives
internal import Settings

actor NetworkMonitor: AgentPart, ClusterReading {
  nonisolated let cluster: Cluster
  private let files: [any FileWatching]
  private let isFallback: @Sendable () -> Bool
  private var disputeBook = DisputeBook()
  private(set) var networkBook = NetworkBook()
  private var channelWatch = ChannelWatch()
  private var expectedPorts: ExpectedPorts = ExpectedPorts()
  private var portGrader: PortGrader = PortGrader()
  private var poolGrader: PoolGrader = PoolGrader()
  var bindGrader: BindGrader = BindGrader()
  /// The plan lacks these sections, so they come from the last status.
  private(set) var cloud: CloudConfiguration?
  private(set) var directBinds: [DirectListener.Bind] = []
  var survey: FirewallSurvey?
  var ownInterfaces: OwnInterfaces = OwnInterfaces()
  var knowsAllRules: Bool = false
  /// The rules have changed since the survey, and have not been read again yet.
  var isSurveyOutdated: Bool = false
  var unfencedTraffic: UnfencedTraffic?
  var passedPorts: PassedPorts = PassedPorts()
  var hookedPorts: HookedPorts = HookedPorts()
  private var toldFacts: [String: CheckFacts] = [:]
  /// By member and VIP, see `NodeReport.vipAddresses`.
  private var addressesTold: [NodeName: [String: [String]]] = [:]
  private(set) var otherAddresses = OtherAddresses()
  var listenerProbes: [ListenerProbe] = []
  var servedPorts: ServedPorts = ServedPorts()
  var servicePorts: ServicePorts = ServicePorts()
  var openServicePorts: [VIPPort] = []
  var watchers: [IPAddress: (tcp: SYNWatcher, udp: SYNWatcher?)] = [:]
  var nextPortsPoll: Instant = Instant(nanoseconds: .min)
  nonisolated let probing = DispatchQueue(label: "probes")

  init(_ cluster: Cluster, files: [any FileWatching], isFallback: @escaping @Sendable () -> Bool) {
    (self.cluster, self.files) = (cluster, files)
    self.isFallback = isFallback
  }

  func step(_ step: inout ClusterStep) {
    noteDisputes(step.now)
    noteNetwork(step.now)
    let view = controls.view
    let connected = peers.connected.union([plan.node])
    let living = (view.elector?.members ?? []).filter { ![.dead, .starting].contains($0.state) }.map(\.name)
    channelWatch.note(disconnected: living.filter { !connected.contains($0) }, now: step.now)
    var sights = NetworkSights(
      view.elector, pools: view.balancer?.pools ?? [], usesMulticast: plan.cluster.transport == .multicast)
    sights.add(listenerProbes)
    sights.serving = serving(view)
    let served: [Endpoint] = servedPorts.acceptedAt.keys.sorted { ($0.port, $0.address) < ($1.port, $1.address) }
    sights.servedPorts = served.isEmpty ? nil : served
    sights.servicePorts = openServicePorts.isEmpty ? nil : openServicePorts
    let (overruled, unprobed): ([UInt16], [UInt16]) = (overruledPorts, unprobedPorts)
    (sights.overruledPorts, sights.unprobedPorts) = (
      overruled.isEmpty ? nil : overruled, unprobed.isEmpty ? nil : unprobed
    )
    if let survey, knowsAllRules, !isSurveyOutdated {
      sights.admittedPorts = survey.question.targets.map(\.port).filter(survey.admitted.contains)
      sights.droppedPorts = survey.question.targets.map(\.port).filter {
        survey.drops[$0] != nil && !passedPorts.ports.contains($0) && !hookedPorts.ports.contains($0)
      }
    }
    // These verdicts can only prevent a move, so an outdated one is better than none.
    if let survey, knowsAllRules {
      let clients: [FailingClient] = survey.question.clients.sorted {
        ($0.source, $0.port.description) < ($1.source, $1.port.description)
      }
      sights.droppedClients = clients.filter(survey.droppedClients.contains)
      sights.passedClients = clients.filter { !survey.droppedClients.contains($0) }
    }
    sights.otherAddresses = otherAddresses.byMember[plan.node]
    sights.isFallback = isFallback() ? true : nil
    step.report.network = sights
    step.report.rivals = rivals(view)
    step.report.vipAddresses = addressesInQuestion(view)
  }

  func follow(_ plan: SupervisorPlan) {
    let members = self.plan.cluster.members.map(\.name)
    addressesTold = addressesTold.filter { members.contains($0.key) }
  }

  func contribute(to sources: inout APISources) {
    sources.disputes = disputeBook.disputes
    sources.conditions += channelWatch.conditions(port: plan.cluster.group.port, now: Clock.monotonic)
    sources.network = networkBook.faults
    sources.addressDifferences = addressDifferences()
    (cloud, directBinds) = (sources.configuration.cloud, sources.configuration.directListeners.flatMap(\.bind))
    sources.warn(.interfaceUnfenced, .agent, unfencedTraffic?.warnings ?? [])
    sources.warn(.configurationWarning, .agent, ownInterfaces.warnings(about: sources.configuration))
    sources.warn(.configurationWarning, .agent, unfencedTraffic?.profileWarnings ?? [])
    // A gate without a warning may still be on its way.
    if plan.cluster.pauseTolerance != nil, let gate: GateView = sources.view.gate, !gate.warnings.isEmpty,
      plan.cluster.vips.contains(where: { $0.handover == .forwards && !gate.fenced.contains($0.name) })
    {
      sources.warn(
        .configurationWarning, .agent,
        "without the kernel gate, a short pause of a holder breaks its connections (replace profile vm-fast with vm)")
    }
    for (vip, cause) in bindGrader.causes.sorted(by: { $0.key < $1.key }) {
      sources.warn(
        .agentWarning, .vip(vip),
        "on \(plan.node), \(cause), and not on VIP \(vip) (if clients use it, make the program listen on all addresses)"
      )
    }
  }

  /// Clients may reach these VIPs' required ports at the VIP's own address.
  var vipsWithPorts: [VIPConfiguration] {
    plan.cluster.vips.filter { !$0.requiredPorts.isEmpty && !$0.needsBalancer && !$0.isTranslated(by: cloud) }
  }

  private func noteNetwork(_ now: Instant) {
    let view = controls.view
    let links = view.elector == nil ? [] : view.links(knownTo: plan.node)
    let sights = freshReports.compactMapValues(\.network)
    for event in networkBook.note(links, sights: sights, alike: alikeMembers, unused: unusedPorts, now: now) {
      controls.record(event.kind, subject: event.subject, cause: event.cause)
    }
    let hasOtherAddresses = otherAddresses.note(sights, plan.cluster, now: now)
    let (faults, suspicions, addresses) = (networkBook.faults, networkBook.suspicions, otherAddresses.byMember)
    cluster.update { ($0.networkFaults, $0.suspicions, $0.otherAddresses) = (faults, suspicions, addresses) }
    if hasOtherAddresses {
      controls.setOtherAddresses(otherAddresses.byMember)
      cluster.refillPools()
    }
    if let own = serving(view), let pools = view.balancer?.servingPools, view.elector != nil {
      let shared: [String] = plan.cluster.vips.with(.all).map(\.name)
      let isStandby: Bool =
        !own.holdsVIP || (view.elector?.vips ?? []).allSatisfy { $0.role != .holder || shared.contains($0.name) }
      let others = sights.filter { $0.key != plan.node }.compactMap(\.value.serving)
      let hearsAll = others.count + 1 == plan.cluster.members.count { $0.role == .voter }
      expectedPorts.follow(own, others: others, hearsAll: hearsAll)
      let isAlone: Bool = !members.contains { $0.alive && $0.name != plan.node }
      poolGrader.follow(pools, others: others, isStandby: isStandby, isAlone: isAlone, now: now)
    }
    noteClients(view, now: now)
    portGrader.follow(view)
    tellFacts(view, now: now)
  }

  private func tellFacts(_ view: NodeView, now: Instant) {
    let (plan, missing, interface, own) = (plan, files.compactMap(\.missingFiles), probedInterface, serving(view))
    let held: Set<String> = Set((view.elector?.vips ?? []).filter { $0.holder == plan.node }.map(\.name))
    let listenersGap: String? = bindsOfVIPs.flatMap(listenersGap(at:))
    let lasting: String? = networkBook.gaps[plan.node]
    var all: [String: CheckFacts] = [:]
    for vip in electedVIPs where vip.needsBalancer {
      var facts: CheckFacts = CheckFacts()
      if vip.interface == interface {
        portGrader.grade(vip, isHeld: held.contains(vip.name), plan, networkBook, into: &facts)
      }
      poolGrader.grade(vip, isHeld: held.contains(vip.name), plan, shared: { sharedPools }, now: now, into: &facts)
      if lasting != nil { facts.faults[.listeners] = listenersGap }
      // A deployment may replace a holder's files for a moment, so that gap has to last first.
      facts.faults[.files] = missing.first { !($0.mayPass && held.contains(vip.name) && lasting == nil) }?.cause
      if listenersGap == nil { facts.good.insert(.listeners) }
      if own?.gap == nil { facts.good.insert(.files) }
      all[vip.name] = facts
    }
    let served: [Endpoint] = servedByAnyMember
    for vip in served.isEmpty ? [] : plainVIPs {
      all[vip.name] = portGrader.facts(
        ofPlain: vip, served: served, own: servedPorts, isHeld: held.contains(vip.name), plan, networkBook)
    }
    for vip in plan.cluster.vips {
      guard let survey, knowsAllRules, !isSurveyOutdated,
        survey.question.targets.contains(where: { $0.port.vip == vip.name })
      else {
        continue
      }
      // A name server may bind the VIP only as its holder, so `requires` alone judges the ports that it names.
      let listens: Bool =
        !vip.requiredPorts.isEmpty
        || served.allSatisfy { end in
          servedPorts.listening.contains(end.port) || !vip.addresses.contains { $0.address == end.address }
        }
      portGrader.grade(
        rulesOf: vip, survey, isHeld: held.contains(vip.name), mayPass: listens, plan, networkBook,
        into: &all[vip.name, default: CheckFacts()])
    }
    for (vip, facts) in bindGrader.grade(vipsWithPorts, held: held, now: now) {
      all[vip, default: CheckFacts()].good.formUnion(facts.good)
      all[vip]?.faults[.listeners] = facts.faults[.listeners]
    }
    if exchange(&toldFacts, with: all) != all { controls.setFacts(all, from: .serving) }
  }

  /// Servers at a loopback address may run on the holder alone, unless all members serve.
  private var sharedPools: Set<String> {
    let binds = Set(bindsOfVIPs ?? [])
    let used = Set((plan.balancer?.listeners ?? []).filter { !binds.isDisjoint(with: $0.bind) }.flatMap(\.pools))
    let pools = (plan.balancer?.pools ?? []).filter { !$0.servers.contains { $0.endpoint.address.isLoopback } }
    let ofAll = plan.balancer?.listeners.filter { plan.cluster.vips.with(.all).contains(where: $0.receives) }
    return used.union(plan.balancer?.directPools ?? []).intersection(pools.map(\.name)).union(
      ofAll?.flatMap(\.pools) ?? [])
  }

  private func serving(_ view: NodeView) -> ServingState? {
    guard let binds = bindsOfVIPs, plan.cluster.members.contains(where: { $0.name == plan.node && $0.role == .voter })
    else { return nil }
    let holdsVIP = (view.elector?.vips ?? []).contains { vip in
      vip.role == .holder && !plan.services.contains { $0.vip == vip.name }
    }
    var state = ServingState(holdsVIP: holdsVIP, binds: binds, pools: view.balancer?.servingPools ?? [])
    state.gap = listenersGap(at: binds) ?? poolGrader.gap(shared: { sharedPools }, now: Clock.monotonic)
    let partial = files.compactMap(\.missingFiles).first?.cause
    if state.gap == nil, let partial { (state.gap, state.isGapPartial) = (partial, true) }
    return state
  }

  private func listenersGap(at binds: [Endpoint]) -> String? {
    let listeners = (plan.balancer?.listeners ?? []).filter { $0.bind.contains(where: binds.contains) }
    let unread = listeners.flatMap(\.routes).compactMap(\.auth?.passwords).first { !$0.isRead }
    let list = plan.balancer?.addressLists.first { list in
      !list.isUsable && listeners.contains { $0.addressFiles.contains(list.path) }
    }
    return expectedPorts.gap ?? unread.map { "it has not loaded the password file \($0.path)" }
      ?? list.map { "it has not loaded the address list \($0.path)" }
  }

  private func noteDisputes(_ now: Instant) {
    // Kept after the end of a member: what it had is what its clients ask for.
    for (node, received) in reports { addressesTold[node] = received.report.vipAddresses }
    for event in disputeBook.note(controls.view, node: plan.node, reports: reports, now: now) {
      controls.record(event.kind, subject: event.subject, cause: event.cause)
    }
  }

  /// For the other nodes, which may not hear them.
  private func rivals(_ view: NodeView) -> [String: [NodeName]]? {
    let contested = (view.elector?.vips ?? []).filter { !$0.rivals.isEmpty }.map { ($0.name, $0.rivals) }
    return contested.isEmpty ? nil : Dictionary(contested, uniquingKeysWith: { $1 })
  }

  private func addressDifferences() -> [AddressDifference] {
    guard let elector = controls.view.elector else { return [] }
    let alive = elector.members.filter { $0.state != .dead }.map(\.name)
    return elector.vips.filter { !$0.otherAddresses.isEmpty }.map { vip in
      AddressDifference(
        vip, node: plan.node, own: addresses(of: vip.name), alive: alive,
        told: addressesTold.compactMapValues { $0[vip.name] })
    }
  }

  private func addresses(of vip: String) -> [String] {
    plan.cluster.vips.first { $0.name == vip }?.addresses.map(\.description) ?? []
  }

  /// This node's lists, for those that have others.
  private func addressesInQuestion(_ view: NodeView) -> [String: [String]]? {
    let vips = (view.elector?.vips ?? []).filter { !$0.otherAddresses.isEmpty }.prefix(NodeReport.maximumVIPCount)
    return vips.isEmpty ? nil : Dictionary(vips.map { ($0.name, addresses(of: $0.name)) }, uniquingKeysWith: { $1 })
  }
}
