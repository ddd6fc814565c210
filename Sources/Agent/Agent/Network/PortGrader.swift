// Grades the ports of this node's listeners by the other members' probes. Clients may pass where probes do not, as under a rate
// limit, so one accepted connection clears a holder.

internal import AgentKit
internal import Control
internal import Primitives

struct PortGrader: Sendable {
  /// A holder has accepted no client for this long before a closed port counts.
  private static let quietTime: TimeSpan = .seconds(5)

  /// By listener.
  private var accepted: [String: (count: UInt64, at: Instant)] = [:]
  private var listenersWithClients: Set<String> = []
  /// The VIPs that this node has not served all along since its ports were found closed.
  private var unprovenVIPs: Set<String> = []

  mutating func follow(_ view: NodeView, _ book: NetworkBook, node: NodeName, now: Instant) {
    let before: [String: (count: UInt64, at: Instant)] = exchange(&accepted, with: [:])
    for listener in view.balancer?.listeners ?? [] {
      let count: UInt64 = listener.accepted &+ listener.refused
      accepted[listener.name] = before[listener.name]?.count == count ? before[listener.name] : (count, now)
    }
    listenersWithClients = Set((view.balancer?.listeners ?? []).filter { $0.connections > 0 }.map(\.name))
    let closed: Set<UInt16> = book.closedPorts[node] ?? []
    let wasOpen: Bool = closed.isSubset(of: book.reachedPorts[node] ?? [])
    let unproven: [String] = (view.elector?.vips ?? []).filter { $0.holder != node || !wasOpen }.map(\.name)
    unprovenVIPs = closed.isEmpty ? [] : unprovenVIPs.union(unproven)
  }

  func grade(
    _ vip: VIPConfiguration, _ plan: ClusterPlan, _ book: NetworkBook, now: Instant, into facts: inout CheckFacts
  ) {
    var (ports, used): (Set<UInt16>, Set<UInt16>) = ([], [])
    for listener in plan.balancer?.listeners ?? [] {
      for bind in listener.bind where vip.addresses.contains(where: { bind.address.receives(at: $0.address) }) {
        ports.insert(bind.port)
        // A move would end the connections of a quorum VIP.
        if vip.servers == .leaseHolder, listenersWithClients.contains(listener.name) { used.insert(bind.port) }
        if now - (accepted[listener.name]?.at ?? now) < Self.quietTime { used.insert(bind.port) }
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
    if !ports.isSubset(of: own.listening) { facts.good = [] }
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
