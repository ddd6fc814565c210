// Grades this node's ports by its own firewall's rules, and by the other members' probes. It has no state of its own.

internal import Control
internal import Findings
internal import Fitness
internal import Primitives

struct PortGrader {
  let plan: CheckPlan
  let book: NetworkBook
  let witnesses: PortWitnesses
  let survey: FirewallSurvey?
  /// See `ClientGrader.lockedOut`.
  let lockedOut: [FailingClient]
  /// Another member's rules close a port of these to failing clients, and this member's would drop those clients too.
  let refusedVIPs: Set<String>
  let hasListenerClients: Bool

  func grade(_ vip: VIPConfiguration, isHeld: Bool, into facts: inout CheckFacts) {
    let served: Set<UInt16> = Set(
      witnesses.served.filter { end in vip.addresses.contains { $0.address == end.address } }.map(\.port))
    // A name server may bind the VIP only as its holder, so `requires` alone judges the ports that it names.
    let listens: Bool = !vip.requiredPorts.isEmpty || served.isSubset(of: witnesses.own.listening)
    gradeProbes(of: vip, at: served.union(listenerPorts(of: vip)), isHeld: isHeld, into: &facts)
    if let survey { gradeRules(of: vip, survey, isHeld: isHeld, into: &facts) }
    if !listens || refusedVIPs.contains(vip.name) { facts.good.remove(.ports) }
    // This member then takes no VIP from a deaf holder for its ports either.
    if plan.paths != .act, facts.faults[.ports] == nil, facts.good.contains(.ports) { facts.advisory.insert(.ports) }
  }

  private func listenerPorts(of vip: VIPConfiguration) -> [UInt16] {
    guard vip.needsBalancer, vip.interface == plan.probedInterface, !plan.isService(vip) else { return [] }
    return (plan.balancer?.listeners ?? []).flatMap(\.bind).filter { bind in
      vip.addresses.contains { bind.address.receives(at: $0.address) }
    }.map(\.port)
  }

  private func gradeRules(
    of vip: VIPConfiguration, _ survey: FirewallSurvey, isHeld: Bool, into facts: inout CheckFacts
  ) {
    let targets: [VIPPort] = survey.question.targets.map(\.port).filter { $0.vip == vip.name }
    guard !targets.isEmpty else { return }
    let drops: Set<VIPPort> = (book.ports.drops[plan.node] ?? []).union(book.ports.loneDrops.keys).filter {
      $0.vip == vip.name
    }
    guard !drops.isEmpty else {
      let open: [VIPPort] = targets.filter(book.ports.admitted.contains)
      // A port without clients decides nothing, unless the VIP has no other.
      let ports: [VIPPort] = open.filter { !book.ports.unused.contains($0) }.unlessEmpty ?? open
      if !ports.isEmpty, survey.surelyAdmits(ports),
        book.suspectedPorts(of: plan.node).isDisjoint(with: ports.map(\.port.number))
      {
        facts.good.insert(.ports)
      }
      return
    }
    let isService: Bool = plan.isService(vip)
    let evidence: Evidence = evidence(of: drops, at: vip)
    // The move would end the connections that the rules still let pass.
    let isCostly: Bool =
      (isService || vip.handover == .resets)
      && drops.contains { survey.drops[$0] == false } && (!vip.needsBalancer || hasListenerClients)
    let acts: Bool = evidence.authority(in: Evidence.Situation(isHolder: isHeld, hasHint: true)).acts
    // A member that hears the others again must not hand over for rules that it has not read anew.
    let stays: Bool = !acts || !book.ports.loneDrops.isEmpty || isHeld && (plan.paths != .act || isCostly)
    if stays { facts.advisory.insert(.ports) }
    // A service ignores `advisory`.
    if !(stays && isService) { facts.faults[.ports] = drops.dropCause }
  }

  private func evidence(of drops: Set<VIPPort>, at vip: VIPConfiguration) -> Evidence {
    if vip.servers == .directMembers || drops.contains(where: \.port.isUDP) { return .droppedUnwatchedPort }
    let hasDatagrams: Bool = witnesses.datagrams.used.contains { $0.vip == vip.name }
    return !hasDatagrams && lockedOut.contains { drops.contains($0.port) } ? .failingStrangers : .droppedPort
  }

  /// Failed probes only keep a VIP away from a standby whose clients have failed too.
  private func gradeProbes(of vip: VIPConfiguration, at ports: Set<UInt16>, isHeld: Bool, into facts: inout CheckFacts)
  {
    func concernsVIP(_ probe: ListenerProbe) -> Bool {
      ports.contains(probe.port) && (probe.vip == nil || vip.addresses.contains { $0.address == probe.vip })
    }
    let closed: Set<UInt16> = isHeld ? [] : ports.intersection(book.closedPorts[plan.node] ?? [])
    if !closed.isEmpty { facts.faults[.ports] = ListenerProbe.cause(closed) }
    // A firewall may hide a port on all members alike.
    let open: Set<UInt16> = ports.intersection(book.openPorts[plan.node] ?? [])
    if !open.isEmpty, open.isSuperset(of: book.suspectedProbes.filter(concernsVIP).map(\.port)) {
      facts.good.insert(.ports)
    }
  }
}
