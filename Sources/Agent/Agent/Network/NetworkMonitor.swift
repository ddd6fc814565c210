// Steps the member's checks and publishes their results. It also finds split brains and differing addresses in the members' reports.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import FirewallRules
internal import Grading
internal import Kernel
internal import Primitives
internal import Settings

actor NetworkMonitor: AgentPart, ClusterReading {
  nonisolated let cluster: Cluster
  nonisolated let checks: SharedChecks
  private let files: [any FileWatching]
  private let isFallback: @Sendable () -> Bool
  private var disputeBook = DisputeBook()
  private var channelWatch = ChannelWatch()
  private var arrivals: ArrivalReader = ArrivalReader()
  private var toldFacts: [String: CheckFacts] = [:]
  /// By member and VIP, see `NodeReport.vipAddresses`.
  private var addressesTold: [NodeName: [String: [String]]] = [:]
  private var otherAddresses = OtherAddresses()
  var ownInterfaces: OwnInterfaces = OwnInterfaces()
  var unfencedTraffic: UnfencedTraffic?

  init(_ checks: SharedChecks, files: [any FileWatching], isFallback: @escaping @Sendable () -> Bool) {
    (cluster, self.checks, self.files) = (checks.cluster, checks, files)
    self.isFallback = isFallback
  }

  func step(_ step: inout ClusterStep) {
    noteDisputes(step.now)
    noteOtherAddresses(step.now)
    let view = controls.view
    let connected = peers.connected.union([plan.node])
    let living = (view.elector?.members ?? []).filter { ![.dead, .starting].contains($0.state) }.map(\.name)
    channelWatch.note(disconnected: living.filter { !connected.contains($0) }, now: step.now)
    var sights: NetworkSights = stepChecks(links: view.elector == nil ? [] : view.links(knownTo: plan.node))
    sights.otherAddresses = otherAddresses.byMember[plan.node]
    sights.isFallback = isFallback() ? true : nil
    step.report.network = sights
    if arrivals.isWatching { step.hasDeadline = true }
    step.report.ownRoute = checks.withState { $0.ownRoute?.packed }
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
    sources.network = cluster.state.networkFaults
    sources.addressDifferences = addressDifferences()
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
    for (vip, message) in checks.withState({ $0.warnings }) {
      sources.warn(.agentWarning, vip.map { .vip($0) } ?? .agent, message)
    }
    guard let elector: ElectorStatus = sources.view.elector else { return }
    let routes: [NodeName: Grades] = freshReports.compactMapValues { $0.ownRoute.flatMap(Grades.init(packed:)) }
    sources.conditions += checks.withState { $0.unroutedMembers(routes, elector) }.map {
      Condition(.pathFailing, .node($0.member.text), $0.message, remedy: $0.remedy)
    }
  }

  private func stepChecks(links: [LinkStatus]) -> NetworkSights {
    let (arrived, missing) = (arrivals.read(), files.compactMap(\.missingFiles))
    let (result, members, after) = checks.withView { checks, view in
      var view: CheckView = view
      (view.links, view.missingFiles) = (links, missing)
      let result: MemberChecks.Step = checks.step(view, arrivals: arrived)
      return (
        result, checks.plan.memberAddresses(view),
        (faults: checks.faults, suspicions: checks.suspicions, places: checks.watchedPlaces, taps: checks.tappedPorts)
      )
    }
    for event in result.events { controls.record(event.kind, subject: event.subject, cause: event.cause) }
    cluster.update { ($0.networkFaults, $0.suspicions) = (after.faults, after.suspicions) }
    if exchange(&toldFacts, with: result.facts) != result.facts { controls.setFacts(result.facts, from: .serving) }
    arrivals.watch(after.places, tapping: after.taps, members: members)
    return result.report
  }

  private func noteOtherAddresses(_ now: Instant) {
    guard otherAddresses.note(freshReports.compactMapValues(\.network), plan.cluster, now: now) else { return }
    cluster.update { [all = otherAddresses.byMember] in $0.otherAddresses = all }
    controls.setOtherAddresses(otherAddresses.byMember)
    cluster.refillPools()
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
