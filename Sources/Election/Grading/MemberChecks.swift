// All checks of one member, as one value. It names what the collectors should read, takes their observations, and gives the facts
// for the elector, the report for the other members, and the faults for the status. The agent and the simulator drive it alike.

package import Control
package import Findings
package import Fitness
package import Handshakes
package import Primitives

package struct MemberChecks: Sendable {
  package struct Step: Sendable {
    /// By VIP, for the source `serving`.
    package let facts: [String: CheckFacts]
    package let report: NetworkSights
    package let events: [NetworkBook.Event]
  }

  package private(set) var plan: CheckPlan
  package var host: HostObservations = HostObservations()
  /// See `NodeReport.ownRoute`.
  package private(set) var ownRoute: Grades?
  private var book: NetworkBook = NetworkBook()
  private var witnesses: PortWitnesses = PortWitnesses()
  private var probes: ProbeSchedule = ProbeSchedule()
  private var serving: ServingGrader = ServingGrader()
  private var binds: BindGrader = BindGrader()
  private var clients: ClientGrader
  private var verdicts: ClientGrader.Verdicts = ClientGrader.Verdicts()
  private var paths: PathGrader = PathGrader()
  private var uplinks: UplinkGrader = UplinkGrader()

  package init(_ plan: CheckPlan) { (self.plan, clients) = (plan, ClientGrader(ClientTargets(plan))) }

  package mutating func follow(_ next: CheckPlan) {
    plan = next
    clients.follow(ClientTargets(next))
    if !next.checksPaths { paths = PathGrader() }
  }

  // MARK: Ports, pools, listeners and files

  /// Call at least once a second.
  package mutating func step(_ view: CheckView, arrivals: Arrivals) -> Step {
    witnesses.followReports(view, plan)
    let events: [NetworkBook.Event] = book.note(
      view.links, sights: view.sights, alike: plan.alikeMembers(view), unused: witnesses.unusedPorts(plan),
      own: (plan.node, view.missesAll(plan)), now: view.now)
    serving.follow(view, plan)
    witnesses.followClients(arrivals, host, view, plan, book)
    var report: NetworkSights = NetworkSights(
      view.elector, pools: view.balancer?.pools ?? [], usesMulticast: plan.cluster.transport == .multicast)
    witnesses.report(host, plan, book, into: &report)
    report.serving = serving.state(view, plan)
    (report.failingClients, report.doubtfulClients) = (verdicts.causes[.critical], verdicts.causes[.degraded])
    report.askedClients = clients.askedClients(now: view.now).unlessEmpty
    return Step(facts: facts(view, own: report.serving), report: report, events: events)
  }

  private mutating func facts(_ view: CheckView, own: ServingState?) -> [String: CheckFacts] {
    let held: Set<String> = Set((view.elector?.vips ?? []).filter { $0.holder == plan.node }.map(\.name))
    let ports: PortGrader = PortGrader(
      plan: plan, book: book, witnesses: witnesses, survey: host.currentSurvey,
      lockedOut: clients.lockedOut(now: view.now).filter { Self.isEvaluated($0.port, by: view.sights.values) },
      refusedVIPs: refusedVIPs(view, atClosedPorts: true),
      hasListenerClients: view.balancer?.listeners.contains { $0.connections > 0 } == true)
    let input: InputGrader = InputGrader(plan: plan, host: host, isAlone: view.isAlone(plan.node))
    var all: [String: CheckFacts] = binds.grade(plan.vipsWithPorts, binds: host.binds, held: held, now: view.now)
    for vip in plan.cluster.vips {
      var facts: CheckFacts = all[vip.name] ?? CheckFacts()
      let isHeld: Bool = held.contains(vip.name)
      ports.grade(vip, isHeld: isHeld, into: &facts)
      input.grade(vip, into: &facts)
      if vip.needsBalancer, !plan.isService(vip) {
        serving.grade(vip, isHeld: isHeld, own: own, hasLasted: book.gaps[plan.node] != nil, view, plan, into: &facts)
      }
      all[vip.name] = facts
    }
    return all
  }

  /// Another member fails clients of these VIPs, and this member's rules would drop all of those clients too.
  /// - Parameter atClosedPorts: only the clients of a port that the other member drops count, because the rest may be banned hosts.
  private func refusedVIPs(_ view: CheckView, atClosedPorts: Bool) -> Set<String> {
    guard let dropped: Set<FailingClient> = host.currentSurvey?.droppedClients, !dropped.isEmpty,
      let evaluated: Set<FailingClient> = host.survey?.question.clients
    else { return [] }
    let others: [NetworkSights] = view.sights.filter { $0.key != plan.node }.map(\.value)
    let ports: Set<VIPPort> = Set(
      others.flatMap { seen in
        (seen.askedClients ?? []).map(\.port).filter { !atClosedPorts || seen.droppedPorts?.contains($0) == true }
      })
    return Set(
      Dictionary(grouping: evaluated.filter { ports.contains($0.port) }, by: \.port.vip).filter {
        dropped.isSuperset(of: $0.value)
      }.keys)
  }

  /// A member whose rules would drop the failing clients too must know that before the VIP moves.
  private static func isEvaluated(_ port: VIPPort, by members: some Sequence<NetworkSights>) -> Bool {
    members.allSatisfy { seen in
      seen.droppedClients.map { ($0 + (seen.passedClients ?? [])).contains { $0.port == port } } ?? true
    }
  }

  /// The collector reports the clients that pass the firewall here, until the next step.
  package var watchedPlaces: Set<WatchedPlace> { witnesses.places }
  /// The collector reports the datagrams that arrive here, until the next step.
  package var tappedPorts: [FirewallSurvey.Target] { witnesses.datagrams.watched }
  /// A port whose program has been retired must not look blocked until the next poll of `host.listening`.
  package var hasSuspectedPort: Bool { !book.suspectedPorts(of: plan.node).isEmpty }

  package func needsListeningPorts(_ view: CheckView) -> Bool {
    !plan.plainVIPs.isEmpty
      && (!witnesses.served.isEmpty || plan.plainVIPs.contains { view.heldVIPs.contains($0.name) }
        || view.sights.values.contains { $0.askedClients != nil })
  }

  package mutating func beginHookTrial(of name: String, now: Instant) {
    for vip in plan.cluster.vips.moving(with: name) { witnesses.hooked.beginTrial(of: vip.name, now: now) }
  }

  /// - Parameters:
  ///   - uplinks: the interfaces for the clients of BGP VIPs.
  ///   - networks: this host's networks on an interface.
  package func firewallQuestion(_ view: CheckView, uplinks: [String], networks: (String) -> [AddressPrefix])
    -> FirewallSurvey.Question
  {
    var question: FirewallSurvey.Question = FirewallSurvey.Question()
    (question.interface, question.own) = (plan.probedInterface ?? "", plan.ownAddresses)
    for peer in plan.probedMembers(view, networks: networks).prefix(ListenerProbe.maximumMemberCount) {
      question.peers[peer.name] = peer.address
    }
    if plan.paths == .off { return question }
    if view.isAlone(plan.node) { question.isolation = FirewallSurvey.Isolation(plan.cluster) }
    question.clients = Set(
      view.sights.sorted { $0.key < $1.key }.flatMap { $0.value.askedClients ?? [] }.prefix(FailingClient.maximumCount))
    question.targets = witnesses.targets(plan, asked: question.clients, own: question.own.first, uplinks: uplinks)
    if question.interface != plan.cluster.interfaces.first { question.own = view.otherAddresses[plan.node] ?? [] }
    return question
  }

  /// Call at `ListenerProbe.interval`. Nil unless a round is due. A member with another file may have other listeners.
  package mutating func beginProbes(_ view: CheckView, networks: (String) -> [AddressPrefix]) -> ProbeRound? {
    let alike: Set<NodeName> = plan.paths == .off ? [] : plan.alikeMembers(view)
    // A VIP whose address this node has too would lead back here.
    var held: [NodeName: [IPAddress]] = [:]
    for vip in plan.electedVIPs
    where vip.announcement == .arp && !vip.servers.areSteered && !view.keptVIPs.contains(vip.name) {
      guard let holder: NodeName = view.elector?.vips.first(where: { $0.name == vip.name })?.holder else { continue }
      held[holder, default: []] += vip.addresses.map(\.address)
    }
    let round: ProbeRound = ProbeRound(
      members: plan.probedMembers(view, networks: networks).filter { alike.contains($0.name) }, binds: plan.binds ?? [],
      served: witnesses.served, held: held,
      skipped: view.sights.compactMapValues { $0.unprobedPorts.map(Set.init) }
        .merging(host.survey?.unaskablePorts ?? [:]) { $0.union($1) },
      admitted: view.sights.compactMapValues(\.admittedPorts), suspected: Set(book.suspectedProbes))
    return probes.begin(round, view) ? round : nil
  }

  package mutating func endProbes(_ results: [ListenerProbe], _ view: CheckView) {
    host.probes = probes.end(results, after: host.probes, view, plan)
  }

  // MARK: Clients

  /// The collector samples the handshakes at `destination`, and forgets them whenever the list changes.
  package func sampledAddresses(_ view: CheckView) -> [(address: IPAddress, destination: IPAddress)] {
    clients.servedTargets(plan.node, view).map { ($0.address, $0.destination) }
  }

  /// See `ReplySchedule`.
  package var strangerAt: Instant? { clients.strangerAt }
  /// For a member that has just connected.
  package var introductions: [ClientReport] { clients.introductions }

  /// Returns the facts for the source `clients`, and the reports for the other members.
  /// - Parameter observed: the round's seconds, times the part of the flows that it has seen.
  package mutating func take(
    _ handshakes: [Handshake], observed: Double, on machine: inout some ClientHost, _ view: CheckView
  ) -> (facts: [String: CheckFacts], reports: [ClientReport]) {
    let hints: ClientHints = ClientHints(
      blockedPorts: view.closedServicePorts.union(book.faults.blockedPorts[plan.node] ?? []),
      own: view.sights[plan.node],
      others: plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node }.compactMap {
        view.sights[$0.name]
      })
    // The load that has used up the balancer's descriptors would follow the VIP.
    let isOverloaded: Bool = view.balancer?.lacksDescriptors == true
    let reports: [ClientReport] = clients.round(
      isOverloaded ? [] : handshakes, observed: isOverloaded ? 0 : observed, on: &machine, plan.node, view, hints: hints
    )
    verdicts = clients.verdicts(
      plan, hints: hints, refusedVIPs: refusedVIPs(view, atClosedPorts: false), on: &machine, now: view.now)
    return (verdicts.facts, reports)
  }

  package mutating func hear(_ report: ClientReport, from peer: NodeName, now: Instant) {
    clients.hear(report, from: peer, now: now)
  }

  // MARK: Links, gateways and routes

  package var needsInterfaces: Bool { paths.needsListing }
  /// The collector listens for any frame on these.
  package var suspectLinks: Set<UInt32> { paths.suspectLinks }

  /// Call once a second, while the plan `checksPaths`.
  package mutating func beginPaths(
    _ view: CheckView, interfaces: [PathSurvey.Link], route: (IPAddress) -> PathSurvey.Route
  ) -> PathRound {
    paths.begin(plan, view, interfaces: interfaces, route: route)
  }

  /// Returns the facts for the source `paths`.
  package mutating func endPaths(_ round: PathRound, _ results: PathResults, _ view: CheckView) -> [String: CheckFacts]
  {
    plan.checksPaths ? paths.end(round, results, plan, view) : [:]
  }

  /// Call once a second. Returns the facts for the source `uplink`, or nil while no VIP has that check.
  package mutating func takeRoutes(_ view: CheckView, hasRoute: (IPAddress) -> Bool) -> [String: CheckFacts]? {
    ownRoute = uplinks.ownRoute(plan, hasRoute: hasRoute)
    return uplinks.round(plan, view, hasRoute: hasRoute)
  }

  // MARK: The status

  package var faults: NetworkFaults { book.faults }
  /// By member: its closed ports, also if they have not lasted yet.
  package var suspicions: [NodeName: String] { book.suspicions }

  /// Each is about one VIP, or else about this member.
  package var warnings: [(vip: String?, message: String)] {
    let strangers: [String] = [verdicts.causes[.warning]].compactMap(\.self)
    return binds.causes.sorted { $0.key < $1.key }.map { vip, cause in
      (
        vip,
        "on \(plan.node), \(cause), and not on VIP \(vip) (if clients use it, make the program listen on all addresses)"
      )
    } + strangers.map { (nil, "on \(plan.node), \($0) (if they are welcome, check the firewall and the route back)") }
  }

  /// The rows of the table of evidence that hold for this member now.
  package var evidence: Set<Evidence> { verdicts.evidence.union(book.hints(about: plan.node)) }

  /// The members that would fail the clients of services without a VIP. `routes` has each member's `ownRoute`.
  package func unroutedMembers(_ routes: [NodeName: Grades], _ elector: ElectorStatus) -> [(
    member: NodeName, message: String, remedy: String
  )] {
    let services: [String] = plan.services.filter { $0.vip == nil }.map(\.name)
    // A network in which no member has a default route works without one.
    guard !services.isEmpty, routes.values.contains(where: { !$0.good.isEmpty }) else { return [] }
    // These members have the condition already, for a VIP.
    let named: [NodeName] = elector.vips.flatMap { elector.grades(for: $0) }.filter {
      !$0.grades.bad.isDisjoint(with: .paths)
    }.map(\.member)
    return routes.filter { !named.contains($0.key) }.sorted { $0.key < $1.key }.compactMap { member, grades in
      grades.bad.pathFault.map {
        (member, "\(member) \($0.predicate), and may fail clients of service \(services.shortList)", $0.remedy)
      }
    }
  }

  /// A fault shows only once it has lasted. Until then, its check is unknown on a new member, although the holder passes it.
  package static func arePending(for vip: String, on node: NodeName, _ elector: ElectorStatus?) -> Bool {
    guard let elector, let status: VIPStatus = elector.vips.first(where: { $0.name == vip }),
      let holder: NodeName = status.holder
    else { return true }
    let grades: [(member: NodeName, grades: Grades)] = elector.grades(for: status)
    let passed: Checks = grades.first { $0.member == holder }?.grades.good ?? []
    let own: Grades = grades.first { $0.member == node }?.grades ?? Grades()
    return !passed.intersection(Checks.paths.union(.ports).union(.pools)).isSubset(of: own.good.union(own.bad))
  }
}
