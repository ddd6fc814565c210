// Follows the use of the VIPs' ports: which ones have clients, and at which ones clients or a hook overrule the firewall's rules.

internal import Control
internal import Findings
internal import Primitives

struct PortWitnesses: Sendable {
  /// The ports of further addresses stay unknown.
  private static let maximumWatchedCount: Int = 8
  /// The ports that a member has served count for this long after its last report.
  private static let reportLifetime: TimeSpan = .seconds(3_600)

  var hooked: HookedPorts = HookedPorts()
  private(set) var own: ServedPorts = ServedPorts()
  private(set) var passed: PassedPorts = PassedPorts()
  private(set) var datagrams: DatagramPorts = DatagramPorts()
  private var services: ServicePorts = ServicePorts()
  private var told: [NodeName: (ports: [Endpoint], at: Instant)] = [:]
  /// The ports of plain VIPs that any member has served.
  private(set) var served: [Endpoint] = []
  /// This member holds these addresses of plain VIPs.
  private var learning: [IPAddress] = []

  /// The collector reports the clients that pass the firewall here.
  var places: Set<WatchedPlace> {
    let hasNameServer: Bool = own.listening.contains(ServedPorts.dns)
    return Set(
      learning.flatMap { address in (hasNameServer ? [false, true] : [false]).map { WatchedPlace(address, isUDP: $0) } }
        + passed.watched.map { WatchedPlace($0.destination, isUDP: $0.port.port.isUDP) })
  }

  mutating func followReports(_ view: CheckView, _ plan: CheckPlan) {
    for (member, seen) in view.sights { told[member] = seen.servedPorts.map { ($0, view.now) } }
    told = told.filter { view.now - $0.value.at < Self.reportLifetime }
    // A deaf member gets no reports, and must go on finding that it drops these ports.
    let kept: [Endpoint] = view.missesAll(plan) ? served.filter { own.listening.contains($0.port) } : []
    served = Set(told.values.flatMap(\.ports) + kept).filter { plan.plainAddresses.contains($0.address) }.sorted {
      ($0.port, $0.address) < ($1.port, $1.address)
    }
    services.note(
      open: Set(view.sights.values.flatMap { $0.servicePorts ?? [] }), among: ServicePorts.candidates(in: plan))
  }

  mutating func followClients(
    _ arrivals: Arrivals, _ host: HostObservations, _ view: CheckView, _ plan: CheckPlan, _ book: NetworkBook
  ) {
    let held: Set<String> = view.heldVIPs
    let members: [IPAddress] = arrivals.attempts.isEmpty ? [] : plan.memberAddresses(view)
    let reached: Set<WatchedPort> = Set(
      arrivals.attempts.filter { $0.source != $0.target.address && !members.contains($0.source) }.map(\.target))
    own.listening = host.listening
    let learned: [WatchedPort] = reached.filter {
      learning.contains($0.address) && (!$0.port.isUDP || $0.port.number == ServedPorts.dns)
    }
    own.note(
      Set(learned.map { Endpoint(address: $0.address, port: $0.port.number) }), named: plan.namedPorts, now: view.now)
    learning = plan.plainVIPs.filter { held.contains($0.name) }.flatMap(\.addresses).prefix(Self.maximumWatchedCount)
      .map(\.address)
    hooked.note(host.survey, hooked: plan.hookedVIPs, held: held, now: view.now)
    let serving: [String] = plan.cluster.vips.filter { held.contains($0.name) || $0.standbysServe }.map(\.name)
    passed.note(
      host.survey, suspected: book.suspectedPorts(of: plan.node), served: serving, reached: reached, now: view.now)
    let tapped: Set<String> = Set(serving).subtracting(plan.cluster.vips.with(.directMembers).map(\.name))
    datagrams.note(
      arrivals.datagrams, targets: (host.survey?.question.targets ?? []).filter { tapped.contains($0.port.vip) },
      now: view.now)
  }

  /// A VIP's required TCP ports that only a helper listens on, such as a status page beside the port that clients use.
  func unusedPorts(_ plan: CheckPlan) -> Set<VIPPort> {
    var unused: Set<VIPPort> = []
    for vip in plan.electedVIPs {
      let addresses: [IPAddress] = vip.addresses.map(\.address)
      let used: Set<UInt16> = Set(
        (served + (plan.binds ?? [])).filter { end in addresses.contains(where: end.address.receives(at:)) }.map(\.port)
      )
      for port in used.isEmpty ? [] : vip.requiredPorts where !port.isUDP && !used.contains(port.number) {
        unused.formUnion(addresses.map { VIPPort(vip.name, $0, port) })
      }
    }
    return unused
  }

  func report(_ host: HostObservations, _ plan: CheckPlan, _ book: NetworkBook, into sights: inout NetworkSights) {
    sights.add(host.probes)
    sights.servedPorts = own.acceptedAt.keys.sorted { ($0.port, $0.address) < ($1.port, $1.address) }.unlessEmpty
    sights.servicePorts = host.openServicePorts.unlessEmpty
    sights.overruledPorts = overruledPorts(of: plan.node, book).unlessEmpty
    let absent: Set<UInt16> = Set(served.map(\.port)).subtracting(own.listening)
      .subtracting(plan.namedPorts.values.joined()).subtracting(plan.binds?.map(\.port) ?? [])
    sights.unprobedPorts = absent.union(host.survey?.unsurePorts ?? []).sorted().unlessEmpty
    if let survey: FirewallSurvey = host.currentSurvey {
      let ports: [VIPPort] = survey.question.targets.map(\.port)
      sights.admittedPorts = ports.filter(survey.admitted.contains)
      sights.droppedPorts = ports.filter {
        survey.drops[$0] != nil && !passed.ports.contains($0) && !hooked.ports.contains($0)
      }
      // The datagrams of direct listeners bypass the collector.
      sights.idlePorts =
        ports.filter { port in
          port.port.isUDP && !datagrams.isUsed(port)
            && !plan.cluster.vips.contains { $0.name == port.vip && $0.servers == .directMembers }
        }.unlessEmpty
    }
    // These verdicts can only prevent a move, so an outdated one is better than none.
    if let survey: FirewallSurvey = host.survey, host.knowsAllRules {
      let clients: [FailingClient] = survey.question.clients.inOrder
      sights.droppedClients = clients.filter(survey.droppedClients.contains)
      sights.passedClients = clients.filter { !survey.droppedClients.contains($0) }
    }
  }

  /// The ports at which clients have passed wherever a probe has failed.
  private func overruledPorts(of node: NodeName, _ book: NetworkBook) -> [UInt16] {
    Dictionary(grouping: book.suspectedProbes.filter { $0.member == node }, by: \.port).filter { port, probes in
      probes.allSatisfy { probe in
        passed.ports.contains { $0.port.number == port && $0.address == probe.vip ?? $0.address }
      }
    }.keys.sorted()
  }

  /// The ports at which the VIPs' clients arrive. `uplinks` are the interfaces for the clients of BGP VIPs.
  func targets(_ plan: CheckPlan, asked: Set<FailingClient>, own ownAddress: IPAddress?, uplinks: [String])
    -> [FirewallSurvey.Target]
  {
    // A port that has never served is known only by its failing clients.
    let learned: [Endpoint] = served + asked.map { Endpoint(address: $0.port.address, port: $0.port.port.number) }
    var all: [FirewallSurvey.Target] = []
    for vip in plan.cluster.vips where all.count < VIPPort.maximumCount {
      let ofServices: [UInt16] = plan.services.filter { $0.vip == vip.name }.flatMap(\.ports)
      let interfaces: [String] = vip.announcement == .bgp ? uplinks : [vip.interface]
      for address in vip.addresses.map(\.address) {
        var ports: Set<TransportPort> = Set(vip.requiredPorts)
        for number in ofServices {
          ports.formUnion(services[Endpoint(address: address, port: number)] ?? [TransportPort(number)])
        }
        for bind in plan.binds ?? [] where ofServices.isEmpty && bind.address.receives(at: address) {
          ports.insert(TransportPort(bind.port))
        }
        for bind in plan.directBinds where vip.servers == .directMembers && bind.endpoint.address == address {
          ports.insert(TransportPort(bind.endpoint.port, isUDP: bind.isUDP))
        }
        for end in ports.isEmpty ? learned : [] where end.address == address && own.listening.contains(end.port) {
          ports.insert(TransportPort(end.port, isUDP: end.port == ServedPorts.dns))
        }
        all += ports.sorted { $0.description < $1.description }.map { port in
          var target: FirewallSurvey.Target = FirewallSurvey.Target(VIPPort(vip.name, address, port), on: interfaces)
          target.mayBeUDP =
            ofServices.contains(port.number) && services[Endpoint(address: address, port: port.number)] == nil
          if vip.isTranslated(by: plan.cloud) { target.destination = ownAddress ?? address }
          return target
        }
      }
    }
    return Array(all.prefix(VIPPort.maximumCount))
  }
}

extension Array {
  /// A report leaves empty lists out.
  var unlessEmpty: Self? { isEmpty ? nil : self }
}

extension Collection<FailingClient> {
  var inOrder: [FailingClient] { sorted { ($0.source, $0.port.description) < ($1.source, $1.port.description) } }
}
