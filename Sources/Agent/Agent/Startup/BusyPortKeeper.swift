// Reports the ports that other programs had at the start, keeps their VIPs away, and opens the ports once they are free.
// No reload can add a busy port, so the polls end for good with the last one.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

final class BusyPortKeeper: AgentPart {
  private static let pollInterval: Duration = .seconds(1)

  private struct State {
    var plan: SupervisorPlan
    var busy: [BusyPort] = []
    var sockets: [BusyPort: Set<UInt64>] = [:]
    var owners: [BusyPort: PortOwner] = [:]
    var facts: [String: CheckFacts] = [:]
  }

  private let supervisor: Supervisor
  private let features: [any PortOpening]
  private let state: Mutex<State>

  init(_ supervisor: Supervisor, features: [any AgentPart]) {
    (self.supervisor, self.features) = (supervisor, features.compactMap { $0 as? any PortOpening })
    state = Mutex(State(plan: supervisor.plan))
  }

  /// The elector gets the facts with its first messages.
  func start(_ agent: any RunningAgent) {
    publish()
    findOwners()
    for condition in conditions(isAlone: false) {
      supervisor.events.record("warning", subject: supervisor.plan.node.text, cause: condition.text, level: .warning)
    }
  }

  func follow(_ plan: SupervisorPlan) {
    state.withLock { $0.plan = plan }
    publish()
  }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown { [self] in
      while state.withLock({ !$0.busy.isEmpty }), (try? await Task.sleep(for: Self.pollInterval)) != nil {
        findOwners()
        // A port beside a busy wildcard address looks free, but stays closed.
        let busy: [BusyPort] = state.withLock { $0.busy }
        let taken: [Endpoint] = busy.filter { !$0.isFree }.map(\.endpoint)
        if busy.contains(where: { !taken.contains(where: $0.endpoint.overlaps) }) { await open(by: agent.plans) }
      }
    }
  }

  /// The same plan gets the listeners' free ports. After a refusal, as during a reload, the next poll tries again.
  private func open(by plans: any PlanControl) async {
    try? await plans.replan {
      state.withLock { $0.plan }
    } done: {
      for feature in features { feature.openFreePorts() }
      publish()
    }
  }

  func contribute(to sources: inout APISources) {
    sources.conditions += conditions(isAlone: sources.configuration.cluster?.members.count ?? 0 <= 1)
  }

  private func conditions(isAlone: Bool) -> [Condition] {
    let (busy, owners): ([BusyPort], [BusyPort: PortOwner]) = state.withLock { ($0.busy, $0.owners) }
    guard !busy.isEmpty else { return [] }
    let servesNobody: Bool = isAlone && supervisor.sockets?.groups.isEmpty == true
    return busy.map { port in
      let owner: String = owners[port].map { "\($0.name) (pid \($0.pid))" } ?? "another program"
      return Condition(
        as: servesNobody ? .critical : .degraded, .portNotOpen, .agent,
        "\(port.setting) is not listening on \(port.endpoint), because \(owner) has that port, and may get its clients",
        remedy: "stop that program or change its port; Afloat then opens the port by itself")
    }
  }

  private func publish() {
    let ofFeatures: [BusyPort] = features.flatMap(\.busyPorts)
    let gone: [BusyPort] = state.withLock { state in
      let busy: [BusyPort] = (supervisor.sockets?.busy ?? []) + ofFeatures
      let facts: [String: CheckFacts] = Self.facts(busy, state.plan)
      if exchange(&state.facts, with: facts) != facts { supervisor.setFacts(facts, from: .listeners) }
      guard !busy.isEmpty || !state.busy.isEmpty else { return [] }
      supervisor.board.update { $0.busyEndpoints = Set(busy.map(\.endpoint)) }
      return exchange(&state.busy, with: busy).filter { !busy.contains($0) }
    }
    for port in gone { supervisor.logger.info("\(port.setting) no longer waits for \(port.endpoint)") }
  }

  /// The search is costly, so it is repeated only for other sockets.
  private func findOwners() {
    let sockets: [BusyPort: Set<UInt64>] = state.withLock { $0.busy }.reduce(into: [:]) { $0[$1] = $1.sockets }
    guard state.withLock({ exchange(&$0.sockets, with: sockets) }) != sockets else { return }
    let found: [UInt64: [PortOwner]] = PortOwner.find(Set(sockets.values.joined()))
    let owners: [BusyPort: PortOwner] = sockets.compactMapValues { inodes in
      let all: [PortOwner] = inodes.sorted().flatMap { found[$0] ?? [] }
      // systemd may hold a service's socket too.
      return all.first { $0.pid != 1 } ?? all.first
    }
    state.withLock { $0.owners = owners }
  }

  /// By VIP. The other program responds to probes and to clients, so no other check would find the fault.
  static func facts(_ busy: [BusyPort], _ plan: SupervisorPlan) -> [String: CheckFacts] {
    let ofServices: Set<String> = Set((plan.elector?.services ?? []).compactMap(\.vip))
    let writerPools: [String] = (plan.balancer?.pools ?? []).filter {
      $0.balance == .one || $0.ofService?.role == .leader
    }.map(\.name)
    let writerBinds: [Endpoint] = (plan.balancer?.listeners ?? []).filter {
      $0.pools.contains(where: writerPools.contains)
    }
    .flatMap(\.bind)
    var all: [String: CheckFacts] = [:]
    let nameServer: [Endpoint] = plan.balancer?.dns?.endpoints ?? []
    for vip in plan.elector?.vips ?? [] where !ofServices.contains(vip.name) {
      func isReached(_ end: Endpoint) -> Bool { vip.addresses.contains { end.address.receives(at: $0.address) } }
      let ends: [Endpoint] = busy.map(\.endpoint).filter {
        isReached($0) && (vip.needsBalancer || nameServer.contains($0))
      }
      guard let first: Endpoint = ends.first else {
        // A fault counts only beside a member that passes. For the other VIPs, a grader reports that pass.
        if !vip.needsBalancer, vip.requiredPorts.isEmpty, nameServer.contains(where: isReached) {
          all[vip.name] = CheckFacts(.listeners, fault: nil)
        }
        continue
      }
      var facts: CheckFacts = CheckFacts(.listeners, fault: "another program has its port \(first.port)")
      // That program may be a local database, which would take the writes that are meant for the writer.
      if let end: Endpoint = ends.first(where: writerBinds.contains) {
        (facts.obstacle, facts.isStrict) = ("another program would get the writes at port \(end.port)", true)
      }
      all[vip.name] = facts
    }
    return all
  }
}
