// The hands: the thread that may block. Adds and removes addresses, announces them, watches the interfaces, talks to the
// agent. Carries out orders in the order in which they came, and decides nothing about who holds what.

import ClusterNode
import Control
import Election
import Kernel
import Membership
import Primitives

// Unchecked: it is made on the main thread, handed over once, and from then on used by the hands thread alone.
final class Hands: @unchecked Sendable {

  /// Orders for the node that found its ring full wait here. The agent's are dropped beyond this many; answers and
  /// configurations are not, because the node counts on each of them. There are no more answers than orders fit the ring to
  /// the hands, and no more configurations than the agent sends, which waits for each.
  static let maximumBacklog = 256

  private enum Token: UInt64 { case orders = 1, agent, network, claims, neighbours }

  let shared: ElectorShared
  let netlink: NetlinkConnection
  let packets: PacketSocket
  /// Open once a VIP has an IPv6 address.
  private(set) var neighbours: NeighbourSocket?
  let watcher: NetlinkWatcher
  private let poller: Poller
  let reporter: Reporter
  var plan: ElectorPlan
  var names: NameTable { didSet { vipSlots = 0..<max(vipSlots.upperBound, names.vipSlotCount) } }
  /// Covers every slot that has ever had a VIP, so it also covers what a removed VIP has left. Periodic scans stop at its end.
  private(set) var vipSlots: Range<Int>
  var interfaces: Interfaces
  /// Addresses on this node's interfaces that are not ours, as last heard.
  var otherAddresses: [InterfaceAddress]
  /// Interfaces, by index, on which a VIP that leaves takes no other address along.
  var keepsSecondaries: Set<UInt32> = []
  /// By slot: what has been put on the interfaces; nil for a VIP that is not held.
  var held: [[InterfaceAddress]?] = .init(repeating: nil, count: VIPIndex.limit)
  var served = ServedAddresses()
  var routes = RouteState()
  var movingRoutes: MovingRoutes = MovingRoutes()
  var tunnel = TunnelState()
  /// Nil without a kernel gate.
  let deadlines: GateDeadlines?
  var connections = [VIPConnections](repeating: VIPConnections(), count: VIPIndex.limit)
  /// When the connections that are kept may be counted next.
  var countConnectionsAt = Instant(nanoseconds: 0)
  /// When the lifetimes of what is held begin anew.
  var prolongAt = Instant(nanoseconds: 0)
  var prolongTurn = 0
  var lifetimes = AddressLifetimes()
  /// By interface: when the address beside its IPv6 VIPs got its lifetime last.
  var linkAddressAddedAt: [UInt32: Instant] = [:]
  /// Addresses that are not held any more and would not go.
  var owed = OwedRemovals()
  /// Addresses that others remove.
  var putBacks = PutBacks()
  /// By slot: who else claims what is held.
  var claims: [ForeignClaims] = .init(repeating: ForeignClaims(), count: VIPIndex.limit)
  /// Another machine that has this member's first address, as a clone does.
  var twin = ForeignClaims()
  let startedAt = Clock.monotonic
  var search = HolderSearch(now: Clock.monotonic)
  /// As in the last status.
  var isCutOff = false
  /// Events of gains, kept until the VIP is announced, so that they can say how long that took.
  var gains: [(event: NodeEvent, at: Instant)?] = .init(repeating: nil, count: VIPIndex.limit)
  /// When the hands began to add a VIP's addresses.
  var acquiringSince: [Instant?] = .init(repeating: nil, count: VIPIndex.limit)
  /// Why the system last refused an address.
  var addressFaults: [String?] = .init(repeating: nil, count: VIPIndex.limit)
  /// What the agent said of VIPs with requirements, by name. A VIP of a new configuration may be judged before the node has
  /// given it a slot; it is told again then.
  var standings: [String: VIPStanding] = [:]
  var checks: [String: VIPChecks] = [:]
  private var siteWatchdog = PulseWatchdog(cause: "the agent or the balancer does not respond")
  private var cloudWatchdog = PulseWatchdog(cause: "the agent does not respond")
  /// Nil until the first `standings`.
  var progress: ProgressPage?
  var balancerWatchdog = BalancerWatchdog()
  var pathWatch = PathWatch()
  var statusFilter = StatusFilter<ElectorStatus>()
  /// When the agent was last told who hears whom.
  var linksToldAt = Instant(nanoseconds: 0)
  /// Late wake-ups since they were last told of.
  var stalls: (count: Int, worst: TimeSpan, toldAt: Instant) = (0, .zero, Instant(nanoseconds: 0))
  /// This node has taken part since its start.
  var hasStarted = false
  /// By VIP: so often this node took it from a holder that had failed.
  var failovers: [String: UInt64] = [:]
  /// The connections that planned handovers have reset.
  var resetCount: Int = 0
  private var deferredVIPs: Set<String> = []
  private(set) var backlog: [NodeOrder] = []
  private var agentIsThere = true
  var hasCarrier: Bool
  /// What the node knows of the carriers of the VIPs' own interfaces; nil where that is not certain.
  var vipCarriers = [Bool?](repeating: true, count: VIPIndex.limit)

  init(
    shared: ElectorShared, netlink: consuming NetlinkConnection, watcher: consuming NetlinkWatcher,
    packets: consuming PacketSocket, reporter: Reporter, plan: ElectorPlan, names: NameTable, interfaces: Interfaces,
    deadlines: GateDeadlines?, otherAddresses: [InterfaceAddress]
  ) throws(SystemError) {
    self.shared = shared
    self.netlink = netlink
    self.watcher = watcher
    self.packets = packets
    self.reporter = reporter
    self.plan = plan
    self.names = names
    vipSlots = 0..<names.vipSlotCount
    self.interfaces = interfaces
    self.deadlines = deadlines
    self.otherAddresses = otherAddresses
    hasCarrier = plan.configuration.interfaces.contains { interfaces[$0]?.hasCarrier ?? false }
    poller = try Poller(capacity: 8)
    try poller.add(shared.handsWakeUp.descriptor.raw, .read, token: Token.orders.rawValue)
    try poller.add(reporter.rawDescriptor, .read, token: Token.agent.rawValue)
    try poller.add(self.watcher.rawDescriptor, .read, token: Token.network.rawValue)
    try poller.add(self.packets.descriptor.raw, .read, token: Token.claims.rawValue)
  }

  /// Call this before both threads run. The node assumes every carrier, and might claim a VIP in its first pass.
  func tellFirstCarriers() {
    tellNode(.command(.carrier(up: hasCarrier)))
    tellVIPCarriers()
  }

  /// Runs until the node has ended; the process is to exit then.
  func run() {
    noteOwnAddresses()
    watchClaims()
    keepSecondaries()
    renewServedAddresses()
    configureTunnel()
    while true {
      noteAbsentAddresses()
      let count = poller.wait(timeout: patience)
      var readsAgent = false
      var readsNetwork = false
      var claimsHeard: [HeardClaim] = []
      for index in 0..<count {
        switch Token(rawValue: poller.token(index)) {
        case .orders: shared.handsWakeUp.clear()
        case .agent: readsAgent = true
        case .network: readsNetwork = true
        case .claims: readClaims(into: &claimsHeard)
        case .neighbours: readNeighbours(into: &claimsHeard)
        case nil: break
        }
      }
      while let order = shared.toHands.pop() {
        if case .exit = order {
          for slot in connections.indices { endKeeping(VIPIndex(slot)) }
          removeUnusedRoutes()
          stopServing()
          finishOverlap()
          // Once more, whatever the time: the next elector removes what an earlier one left.
          payOwedRemovals(now: Clock.monotonic + OwedRemovals.retry)
          reporter.flush()
          return
        }
        carryOut(order)
      }
      weigh(claimsHeard)
      payOwedRemovals(now: Clock.monotonic)
      putBackWhatIsDue(now: Clock.monotonic)
      if readsNetwork { readNetwork() }
      prolongAddresses(now: Clock.monotonic)
      removeUnusedRoutes()
      updateTunnel()
      updateRoutes()
      if let due = served.renewAt, Clock.monotonic >= due { renewServedAddresses() }
      if readsAgent, agentIsThere { readAgent() }
      tellStandings(of: siteWatchdog.advance(now: Clock.monotonic) + cloudWatchdog.advance(now: Clock.monotonic))
      watchBalancer(now: Clock.monotonic)
      while let first = backlog.first, push(first) { backlog.removeFirst() }
      if shared.status.isOffered {
        noteTunnelPeers(shared.status.snapshot)
        updateTunnel()
        reportStatus()
        routes.detectionTime = shared.status.snapshot.detectionTime
        (search.isWanted, isCutOff) = (shared.status.snapshot.looksForHolders, shared.status.snapshot.isCutOff)
        shared.status.giveBack()
        probeForHolders(now: Clock.monotonic)
        probeForDuplicates(now: Clock.monotonic)
      }
      reporter.flush()
    }
  }

  /// From now on neighbour discovery of others is heard.
  func openNeighbours() throws(SystemError) {
    guard neighbours == nil else { return }
    let socket = try NeighbourSocket()
    try poller.add(socket.descriptor.raw, .read, token: Token.neighbours.rawValue)
    neighbours = consume socket
  }

  /// How long to wait when nothing happens; nil is for ever.
  private var patience: TimeSpan? {
    if !backlog.isEmpty || reporter.isWaiting { return .milliseconds(2) }
    let now = Clock.monotonic
    let renewal = [served.renewAt, tunnel.probeAt].compactMap { $0 }.min().map { max(.zero, $0 - now) }
    let waits = [
      owed.wait(now: now), putBacks.wait(now: now), prolongWait(now: now), siteWatchdog.wait(now: now),
      cloudWatchdog.wait(now: now), routes.wait(now: now), balancerWait(now: now), renewal,
    ]
    return waits.compactMap { $0 }.min()
  }

  private func carryOut(_ order: HandsOrder) {
    switch order {
    case .acquire(let vip): acquire(vip)
    case .release(let vip): release(vip)
    case .announce(let vip): announce(vip)
    case .keepConnections(let vip, let gently):
      connections[vip.value].keepsGently = gently
      noteHandover(of: vip, isUnderWay: true)
    case .handoverStarting(let vip, let member, let deadline):
      noteHandover(of: vip, isUnderWay: true)
      // New clients keep arriving at a standby, so the balancer must not refuse them.
      if plan.servedVIPs.contains(where: { $0.name == names.vip(vip) }) {
        return tellNode(.command(.handoverReady(vip)))
      }
      connections[vip.value].isHandedOver = true
      // A stalled worker cannot finish its requests, so waiting would only prolong the outage.
      if !balancerWatchdog.stalledWorkers.isEmpty { return tellNode(.command(.handoverReady(vip))) }
      guard let to = names.members[member.value] else { return }
      reporter.report(.handoverStarting(vip: names.vip(vip), to: to, deadline: deadline))
    case .handoverCancelled(let vip):
      noteHandover(of: vip, isUnderWay: false)
      connections[vip.value].isHandedOver = false
      reporter.report(.handoverCancelled(vip: names.vip(vip)))
    case .moveRefused(let vip, let refusal): reporter.report(.moveRefused(vip: names.vip(vip), why: refusal.words))
    case .lease(let thing, let number):
      guard let service = plan.configuration.services.first(where: { StableHash.hash($0.slotName) == thing }) else {
        return
      }
      reporter.report(.lease(service: service.name, number: number))
    case .event(let event, let at): report(event, at: at)
    case .softwareVersion(let member, let text): reporter.softwareVersions[member.value] = text
    case .names(let table):
      endKeepingOfOthers(than: table)
      for slot in names.members.indices where names.members[slot] != table.members[slot] {
        pathWatch.forget(MemberIndex(slot))
      }
      names = table
      configureTunnel()
      renewServedAddresses()
      reconcile()
      let configured = Set(plan.configuration.vips.map(\.name))
      standings = standings.filter { configured.contains($0.key) }
      checks = checks.filter { configured.contains($0.key) }
      tellChecks(Array(checks.values))
      tellStandings(Array(standings.values))
      claims = .init(repeating: ForeignClaims(), count: VIPIndex.limit)
      watchClaims()
      vipCarriers = .init(repeating: nil, count: VIPIndex.limit)
      tellVIPCarriers()
    case .reconfigured(let revision): reporter.report(.reconfigured(revision: revision))
    case .exit: break
    }
  }

  // MARK: Agent

  private func readAgent() {
    while agentIsThere {
      do {
        guard let command = try reporter.receive(mapProgressPage) else { return }
        take(command)
      } catch let fault as ReporterFault {
        reporter.warn("\(fault)")
      } catch {
        // The agent is gone: hand over and leave; nobody is there to quieten the balancer.
        agentIsThere = false
        reporter.isConnected = false
        poller.remove(reporter.rawDescriptor)
        tellNode(.command(.shutdown(quieten: false)))
      }
    }
  }

  private func take(_ command: ElectorCommand) {
    statusFilter.forget()
    switch command {
    case .configure: reporter.warn("the agent sent the initial configuration twice")
    case .reconfigure(let configuration, let revision, let onlyCheck):
      reconfigure(configuration, revision: revision, onlyCheck: onlyCheck)
    case .gateSlots(let slots, let revision): regate(slots, revision: revision)
    case .otherAddresses(let addresses):
      plan = plan.knowing(addresses)
      tellNode(.reconfigure(plan, revision: nil))
    case .draining(let flag): tellNode(.command(.draining(flag)))
    case .deferDrain(let vips):
      for name in exchange(&deferredVIPs, with: Set(vips)).symmetricDifference(vips) {
        if let slot = names.vipIndex(name) { tellNode(.command(.deferDrain(slot, vips.contains(name)))) }
      }
    case .standings(let told):
      for standing in told { standings[standing.vip] = standing }
      tellStandings(told)
      renewServedAddresses()
    case .checks(let told): tellChecks(told)
    case .pulse(let pulse):
      let vips = pulse.map { [$0.vip] } ?? []
      tellStandings(of: siteWatchdog.take(vips, timeout: pulse?.timeout ?? .zero, now: Clock.monotonic))
    case .cloudPulse(let vips):
      tellStandings(of: cloudWatchdog.take(vips, timeout: PulseWatchdog.cloudTimeout, now: Clock.monotonic))
    case .move(let vip, let member):
      guard let slot = names.vipIndex(vip) else {
        reporter.report(.moveRefused(vip: vip, why: "no such VIP"))
        return
      }
      guard let to = names.memberIndex(member) else {
        reporter.report(.moveRefused(vip: vip, why: MoveRefusal.unknownMember.words))
        return
      }
      tellNode(.command(.move(slot, to: to)))
    case .handoverReady(let vip):
      if let slot = names.vipIndex(vip) { tellNode(.command(.handoverReady(slot))) }
    case .intentsDigest(let digest): tellNode(.command(.intentsDigest(digest)))
    case .voters(let standing): tellNode(.voters(standing))
    case .service(let wish):
      tellNode(
        .command(
          .service(
            ServiceOrder(
              thing: StableHash.hash(LeasedService.slotName(of: wish.service)), stands: wish.stands,
              openIn: wish.openIn,
              successor: wish.successor.map { StableHash.hash($0.text) } ?? 0))))
    case .shutdown: tellNode(.command(.shutdown(quieten: true)))
    }
  }

  func watched(_ standing: VIPStanding) -> VIPStanding {
    if !standing.eligible, lacksFuse(for: standing.vip) {
      return VIPStanding(vip: standing.vip, eligible: false, strict: true, cause: standing.cause)
    }
    if standing.eligible, let cause = balancerProblem(of: standing.vip) ?? steeringProblem(of: standing.vip) {
      return VIPStanding(vip: standing.vip, eligible: false, strict: false, cause: cause)
    }
    return cloudWatchdog.applied(to: siteWatchdog.applied(to: standing))
  }

  private func tellChecks(_ told: [VIPChecks]) {
    for one in told {
      checks[one.vip] = one
      if let slot = names.vipIndex(one.vip) { tellNode(.command(.checks(slot, one.results))) }
    }
  }

  func tellStandings(of vips: [String]) { tellStandings(vips.compactMap { standings[$0] }) }

  private func tellStandings(_ told: [VIPStanding]) {
    for original in told {
      let standing = watched(original)
      guard let slot = names.vipIndex(standing.vip) else { continue }
      let verdict: RequirementVerdict = standing.eligible ? .met : .unmet(strict: standing.strict)
      tellNode(.command(.requirements(slot, verdict, isUnrouted: keepsConnections(despite: original))))
    }
  }

  private func reconfigure(_ configuration: ElectorConfiguration, revision: UInt64, onlyCheck: Bool) {
    do throws(PlanFault) {
      let (next, kept) = try plan.reloaded(to: configuration)
      if onlyCheck { return reporter.report(.reconfigured(revision: revision)) }
      let moved = next.addresses != plan.addresses || next.configuration.transport != plan.configuration.transport
      plan = next
      if moved { for path in shared.paths { if let link = interfaces[path.interface] { join(link) } } }
      reporter.restartNeeded = kept
      tellNode(.reconfigure(next, revision: revision))
    } catch {
      reporter.report(.refused(revision: revision, why: "\(error)"))
    }
  }

  /// Other VIPs are behind the kernel gate than before.
  private func regate(_ slots: [String: Int], revision: UInt64) {
    guard let next = plan.gated(by: slots) else { return reporter.report(.reconfigured(revision: revision)) }
    plan = next
    endKeepingOfUngated()
    tellNode(.reconfigure(next, revision: revision))
  }

  func tellNode(_ order: NodeOrder) {
    if backlog.isEmpty, push(order) { return }
    guard backlog.count < Self.maximumBacklog || order.mustArrive else {
      reporter.warn(
        "the heartbeat thread is not responding, so a command was dropped (restart the agent if this persists)")
      return
    }
    backlog.append(order)
  }

  private func push(_ order: NodeOrder) -> Bool {
    guard shared.toNode.push(order) else { return false }
    shared.nodeWakeUp.signal()
    return true
  }
}
