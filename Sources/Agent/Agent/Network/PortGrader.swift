// Grades this node's ports by its own firewall's rules, and by the other members' probes. `PassedPorts` overrules both.

internal import AgentKit
internal import Control
internal import Primitives

struct PortGrader: Sendable {
  /// The holder of a VIP without listeners has had no client for this long before a failed probe counts.
  private static let quietTime: TimeSpan = .seconds(5)

  private var listenersWithClients: Set<String> = []
  /// The VIPs that this node has not served all along since its ports were found closed.
  private var unprovenVIPs: Set<String> = []

  mutating func follow(_ view: NodeView, _ book: NetworkBook, node: NodeName) {
    listenersWithClients = Set((view.balancer?.listeners ?? []).filter { $0.connections > 0 }.map(\.name))
    let closed: Set<UInt16> = book.closedPorts[node] ?? []
    let wasOpen: Bool = closed.isSubset(of: book.reachedPorts[node] ?? [])
    let unproven: [String] = (view.elector?.vips ?? []).filter { $0.holder != node || !wasOpen }.map(\.name)
    unprovenVIPs = closed.isEmpty ? [] : unprovenVIPs.union(unproven)
  }

  /// - Parameter mayPass: false if this node lacks a program that the VIP's clients use.
  func grade(
    rulesOf vip: VIPConfiguration, _ survey: FirewallSurvey, isHeld: Bool, mayPass: Bool, _ plan: ClusterPlan,
    _ book: NetworkBook, into facts: inout CheckFacts
  ) {
    let drops: Set<VIPPort> = (book.ports.drops[plan.node] ?? []).filter { $0.vip == vip.name }
    guard !drops.isEmpty else {
      let ports: [VIPPort] = survey.question.targets.map(\.port).filter {
        $0.vip == vip.name && book.ports.admitted.contains($0)
      }
      if mayPass, !ports.isEmpty, survey.admitted.isSuperset(of: ports),
        book.suspectedPorts(of: plan.node).isDisjoint(with: ports.map(\.port.number))
      {
        facts.good.insert(.ports)
      }
      return
    }
    let isService: Bool = plan.services.contains { $0.vip == vip.name }
    // The move would end the connections that the rules still let pass.
    let isCostly: Bool =
      (isService || vip.handover == .resets) && drops.contains { survey.drops[$0] == false }
      && (!vip.needsBalancer || !listenersWithClients.isEmpty)
    let stays: Bool = isHeld && (plan.paths != .act || isCostly)
    if stays { facts.advisory.insert(.ports) } else { facts.advisory.remove(.ports) }
    // A service ignores `advisory`.
    if !(stays && isService) { facts.faults[.ports] = drops.dropCause }
  }

  func grade(_ vip: VIPConfiguration, _ plan: ClusterPlan, _ book: NetworkBook, into facts: inout CheckFacts) {
    var (ports, used): (Set<UInt16>, Set<UInt16>) = ([], [])
    for listener in plan.balancer?.listeners ?? [] {
      for bind in listener.bind where vip.addresses.contains(where: { bind.address.receives(at: $0.address) }) {
        ports.insert(bind.port)
        // A move would end the connections of a quorum VIP.
        if vip.servers == .leaseHolder, listenersWithClients.contains(listener.name) { used.insert(bind.port) }
      }
    }
    grade(vip, ports: ports, used: used, plan, book, into: &facts)
  }

  /// `served` has the ports of all members.
  func facts(
    ofPlain vip: VIPConfiguration, served: [Endpoint], own: ServedPorts, _ plan: ClusterPlan, _ book: NetworkBook,
    now: Instant
  ) -> CheckFacts {
    let ends: [Endpoint] = served.filter { end in vip.addresses.contains { $0.address == end.address } }
    let hasClients: Bool = own.acceptedAt.contains { end, at in
      now - at < Self.quietTime && vip.addresses.contains { $0.address == end.address }
    }
    let ports: Set<UInt16> = Set(ends.map(\.port))
    var facts: CheckFacts = CheckFacts()
    // No file says which port matters, so a client at any port keeps the VIP here. A move ends a quorum VIP's connections.
    if plan.paths != .act || vip.servers == .leaseHolder || hasClients { facts.advisory = .ports }
    grade(vip, ports: ports, used: [], plan, book, into: &facts)
    if vip.requiredPorts.isEmpty, !ports.isSubset(of: own.listening) { facts.good = [] }
    return facts
  }

  private func grade(
    _ vip: VIPConfiguration, ports: Set<UInt16>, used: Set<UInt16>, _ plan: ClusterPlan, _ book: NetworkBook,
    into facts: inout CheckFacts
  ) {
    func concernsVIP(_ probe: ListenerProbe) -> Bool {
      ports.contains(probe.port) && (probe.vip == nil || vip.addresses.contains { $0.address == probe.vip })
    }
    var closed: Set<UInt16> =
      unprovenVIPs.contains(vip.name) ? ports.intersection(book.closedPorts[plan.node] ?? []) : []
    for probe in book.failedProbes where plan.paths == .act && probe.member == plan.node {
      if concernsVIP(probe), !used.contains(probe.port) { closed.insert(probe.port) }
    }
    if !closed.isEmpty { facts.faults[.ports] = ListenerProbe.cause(closed) }
    // A firewall may hide a port on all members alike.
    let open: Set<UInt16> = ports.intersection(book.openPorts[plan.node] ?? [])
    if !open.isEmpty, open.isSuperset(of: book.suspectedProbes.filter(concernsVIP).map(\.port)) {
      facts.good.insert(.ports)
    }
  }
}
