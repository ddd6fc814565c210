// Keeps the kernel's tables current, exchanges pins with the other voters, and passes the results to drains and the election.

internal import APIModel
internal import AgentKit
internal import Control
internal import Direct
internal import Fitness
internal import Kernel
internal import Primitives
internal import Settings
internal import Synchronization

struct DirectWorker: ClusterReading {
  private static let scanInterval = TimeSpan.milliseconds(500)
  /// Periodic scans take at most one part in so many of a core.
  private static let scanShare: Int64 = 10
  private static let networkInterval = TimeSpan.seconds(2)
  /// The gate loads its programs during a reload, so an error counts only after this time.
  private static let gracePeriod = TimeSpan.seconds(3)

  let cluster: Cluster
  private let published: PublishedFlows
  private let children: any ChildControls
  private var listeners: [DirectListener] = []
  private var pools: [PoolConfiguration] = []
  private var maps: DirectMaps?
  private var checks = CheckFilter()
  private var states = SettledPools()
  private var paths = ServerPaths()
  private var layout: DirectLayout
  private var tracker = PinTracker()
  private var handshakes = HandshakeWatch()
  private var observer = DirectObserver()
  private var ownServers: OwnServerGrader = OwnServerGrader()
  private var counter = FlowCounter()
  private(set) var mover: FlowMover = FlowMover()
  /// The other voters report once a second.
  private var outages: OwnFaults = OwnFaults(passLifetime: .seconds(3))
  private var toldFacts: [String: CheckFacts] = [:]
  private var isolation = IsolationWatch()
  private var packetAt: Instant?
  private var voterAddresses = VoterAddresses()
  private var draining: Set<NodeName> = []
  private var warmUp = WarmUp()
  private var absences = VoterAbsences()
  private var awaited = AwaitedServers()
  private var toldNames: [ServerNames.Report] = []
  private var toldDraining: [String: Set<String>] = [:]
  private var balanced: (count: UInt64?, at: Instant)?
  private var asked: Set<NodeName> = []
  private var askedBy: Set<NodeName> = []
  private var backlogs: [NodeName: PinBacklog] = [:]
  private var holders: [NodeName?] = []
  private var scanAt = Instant(nanoseconds: 0)
  private var networksAt = Instant(nanoseconds: 0)
  private var reportAt = Instant(nanoseconds: 0)
  private var failingSince: [String: Instant] = [:]
  private var toldProblems: [String: String] = [:]
  private var isWatched = false
  private var status = DirectStatus()

  init(_ cluster: Cluster, _ context: FeatureContext, _ published: PublishedFlows) {
    (self.cluster, children, self.published) = (cluster, context.controls, published)
    layout = DirectLayout(cluster: cluster.plan.cluster.clusterName)
    configure(context.board.configuration)
  }

  mutating func configure(_ configuration: Configuration) {
    if listeners != configuration.directListeners { asked = [] }
    // Without listeners, the balancer keeps its previous pools for the open connections.
    let next: [PoolConfiguration] = configuration.hasListeners ? configuration.pools : []
    states.noteReload(from: pools, to: next, now: Clock.monotonic)
    (listeners, pools, networksAt) = (configuration.directListeners, next, Instant(nanoseconds: 0))
  }

  mutating func scanSoon() { scanAt = Instant(nanoseconds: 0) }

  private var otherVoters: Set<NodeName> { Set(paths.voters.values).subtracting([plan.node]) }
  private var vips: [VIPConfiguration] { plan.cluster.vips.filter { $0.steering?.hasDirectListeners == true } }

  mutating func advance(_ inbox: DirectInbox) -> DirectStatus? {
    let (view, now) = (controls.view, Clock.boot)
    let listeners = plan.cluster.isVoter ? listeners : []
    let dead = Set((view.elector?.members ?? []).filter { $0.state == .dead }.map(\.name))
    var failure: String?
    asked.subtract(inbox.toAsk)
    askedBy.formUnion(inbox.askedBy)
    observer.hear(inbox.views, now: now)
    draining = inbox.draining ?? draining
    for (peer, addresses) in inbox.addresses { voterAddresses.merge(addresses, from: peer) }
    for report in inbox.names { paths.names.hear(report, now: now) }
    awaitServers(inbox.drainingServers, now: now)
    do throws(SystemError) {
      if maps == nil, !listeners.isEmpty { maps = try DirectMaps(children) }
      if maps != nil {
        findNetworks(now: now)
        findVoters(view, dead: dead, now: now)
        // They precede the pins, so a starting voter has them before it is eligible.
        for peer in inbox.askedBy { peers.send(DirectMessage.directAddresses(voterAddresses), to: peer) }
        try writeTables(of: listeners, view, dead: dead, now: now)
        try takePins(inbox, now: now)
        if now >= scanAt { try scan() }
      } else {
        for peer in exchange(&askedBy, with: []) {
          peers.send(DirectMessage.directPinsSent(isComplete: true), to: peer)
        }
        failure = view.gate?.steeringProblem ?? "the kernel gate's steering programs are not loaded"
      }
    } catch { failure = "\(error)" }
    warmUp.advance(
      hasTables: listeners.isEmpty || failure == nil && layout.isComplete && awaited.areAll(in: states),
      peers: listeners.isEmpty ? [] : otherVoters,
      dead: dead, now: now)
    let empty = Set(layout.tables.filter { $0.value.weights.isEmpty }.keys.map(\.pool))
    outages.follow(failing: empty, passingElsewhere: inbox.servedPools, now: now)
    watchIsolation(view, dead: dead, now: now)
    judge(listeners.isEmpty ? [] : vips.map(\.name), failure: failure, view, now: now)
    tellFacts(lostPools: outages.lasting(now: now))
    guard !listeners.isEmpty else {
      if isWatched { pulse([]) }
      return nil
    }
    if now >= reportAt {
      reportAt = now + .seconds(1)
      pulse(vips.map(\.name))
      let addresses: Set<IPAddress> = Set(paths.voters.filter { $0.value == plan.node }.keys)
      ownServers.grade(listeners, pools: pools, states: states, own: addresses, now: now)
      if let own = observer.compare(view.balancer != nil && layout.isComplete ? states : nil, now: now) {
        peers.send(DirectMessage.directView(own), to: nil)
      }
      status.observed = observer.conditions(node: plan.node.text) + ownServers.conditions(node: plan.node.text)
      if view.balancer != nil {
        peers.send(DirectMessage.directServedPools(Set(layout.tables.keys.map(\.pool)).subtracting(empty)), to: nil)
      }
      peers.send(DirectMessage.directAddresses(voterAddresses), to: nil)
      peers.send(DirectMessage.directConditions(status.conditions(node: plan.node.text, view)), to: nil)
    }
    return status
  }

  // MARK: Tables

  private func poolNames(of listeners: [DirectListener]) -> Set<String> {
    Set(listeners.flatMap { pools.standIns(behind: $0.pool) }.map(\.name))
  }

  private mutating func findVoters(_ view: NodeView, dead: Set<NodeName>, now: Instant) {
    let voters = plan.cluster.members.filter { $0.role == .voter }
    let isOverIPv6 = voters.count > 1 && voters.contains { $0.address.family == .v6 }
    paths.poolsWithoutVoters = Set(listeners.filter { isOverIPv6 && $0.bind.contains(where: \.isUDP) }.map(\.pool))
    voterAddresses.keep(voters.map(\.name))
    paths.voters = voterAddresses.owners
    for member in voters {
      for address in member.addresses { paths.voters[address] = member.name }
    }
    if let elector = view.elector {
      let blocked = elector.steering?.hasTunnel == false ? otherVoters : Set(elector.steering?.unreachable ?? [])
      paths.unreachable = dead.union(blocked)
      paths.untried = otherVoters.subtracting(elector.steering?.reached ?? [])
      paths.leaving = Set(elector.members.filter(\.draining).map(\.name)).union(draining)
      paths.stopped = dead.intersection(paths.leaving)
      findVotersWithoutShare()
    }
    paths.expected = absences.advance(paths, now: now)
  }

  /// A member that cannot hold a VIP has no share of it, unless no member can. A voter's server goes on while its agent restarts.
  private mutating func findVotersWithoutShare() {
    (paths.withoutShare, paths.withdrawn) = ([:], [:])
    for vip in vips {
      let all: [Contender] = placement(of: vip).contenders
      let isNeeded: Bool = all.allSatisfy { $0.reason != nil }
      let failing: [NodeName] = all.filter { one in
        if one.grades.isBeaten || one.reason == .ineligible && one.isGraded && !isNeeded { return true }
        return !one.grades.bad.isDisjoint(with: vip.outsideChecks) && !(one.grades.isAvailable && isNeeded)
      }.map(\.name)
      // Later requirements share one check, and a split can cover a strict pool.
      let lenient: Checks = Checks(
        vip.requires.enumerated().filter { !$1.strict || !$1.kind.isOutside }.map { Checks.requirement($0.offset) })
      let strict: Checks = vip.outsideChecks.subtracting(lenient)
      let withdrawn: Set<NodeName> = Set(all.filter { !$0.grades.bad.isDisjoint(with: strict) }.map(\.name))
      for listener in listeners
      where listener.bind.contains(where: { vip.addresses.map(\.address).contains($0.endpoint.address) }) {
        paths.withoutShare[listener.pool, default: []].formUnion(failing)
        paths.withdrawn[listener.pool, default: withdrawn].formIntersection(withdrawn)
      }
    }
  }

  private mutating func awaitServers(_ heard: [String: Set<String>], now: Instant) {
    awaited.advance(heard: heard.filter { poolNames(of: listeners).contains($0.key) }, now: now)
    published.figures.withLock { [names = awaited.names] in $0.awaitedServers = names }
    if !awaited.areAll(in: states) { cluster.refillPools() }
  }

  private mutating func findNetworks(now: Instant) {
    // After an error the previous networks stay, and the next step tries again.
    guard now >= networksAt, let netlink = try? NetlinkConnection(), let links = try? netlink.links(),
      let addresses = try? netlink.addresses()
    else { return }
    networksAt = now + Self.networkInterval
    let sources: OwnSources = OwnSources(vips, links: links, addresses: addresses, before: maps?.sources)
    maps?.sources = sources
    let ethernet = Set(links.filter { $0.hardwareAddress != 0 }.map(\.index))
    var networks: [(prefix: AddressPrefix, link: UInt32)] = []
    for vip in vips where vip.announcement == .arp {
      for link in links where link.name == vip.interface { networks += vip.addresses.map { ($0, link.index) } }
    }
    let own = addresses.filter { !$0.isOurs && !$0.prefix.address.isLinkLocal && !$0.prefix.address.isLoopback }
    let listed = Set(states.servers.values.joined().map(\.endpoint.address))
    voterAddresses.set(own.map(\.prefix.address), of: plan.node, preferred: listed)
    observer.see(links, own: own, vips: vips, plan: plan)
    networks += own.map { ($0.prefix, $0.interface) }
    paths.networks = networks.filter { ethernet.contains($0.link) }
  }

  private mutating func writeTables(of listeners: [DirectListener], _ view: NodeView, dead: Set<NodeName>, now: Instant)
    throws(SystemError)
  {
    // The owners of servers change without a reload. The plan follows a reload late, so the rest comes from the configuration.
    let running = plan.balancer?.pools ?? []
    var pools: [PoolConfiguration] = self.pools
    for (index, pool) in pools.enumerated() {
      pools[index].servers = running.first { $0.name == pool.name }?.servers ?? pool.servers
    }
    let (names, isAlone) = (poolNames(of: listeners), !otherVoters.isEmpty && otherVoters.isSubset(of: dead))
    let seen = view.balancer?.pools.filter { names.contains($0.name) }
    let believed = seen.map { checks.filter($0, of: pools, isAlone: isAlone, now: now) }
    states.follow(believed, statusAt: view.balancerAt, named: names, now: now)
    paths.names.follow(states, now: now)
    let tunnelled = Set(vips.filter(\.servers.areSteered).flatMap { $0.addresses.map(\.address) })
    paths.probed = observer.probe(listeners, pools: pools, layout: layout, states: states, now: now)
    layout.isStarting = warmUp.phase != .done
    layout.update(listeners, pools: pools, tunnelled: tunnelled, states: states, paths: paths)
    (status.tables, status.servers) = (layout.tables, states.servers)
    let holding = view.elector?.vips.map(\.holder) ?? []
    let hasMoved = exchange(&holders, with: holding) != holding
    if try maps?.write(layout) == true || hasMoved { scanSoon() }
  }

  // MARK: Pins

  private mutating func takePins(_ inbox: DirectInbox, now: Instant) throws(SystemError) {
    guard let maps else { return }
    for peer in otherVoters where asked.insert(peer).inserted { peers.send(DirectMessage.directPinsWanted, to: peer) }
    for (batch, arrival) in inbox.batches {
      for (flow, copy) in batch.pins(now: arrival) {
        if let pin = tracker.receive(copy, of: flow, own: maps.pin(of: flow), now: now) { try maps.set(pin, of: flow) }
      }
    }
    for (peer, isComplete) in inbox.responses { warmUp.noteResponse(of: peer, isComplete: isComplete, now: now) }
    if !inbox.askedBy.isEmpty { scanSoon() }
  }

  private mutating func scan() throws(SystemError) {
    guard let maps else { return }
    let now = Clock.boot
    var pins = try maps.pins()
    let overdue: Set<NodeName> = Set(freshReports.values.flatMap { $0.overdue ?? [] })
    try maps.unpin(mover.take(from: &pins, off: overdue, pools: plan.balancer?.pools ?? [], layout: layout))
    let result = tracker.scan(pins, layout: layout, now: now)
    for (flow, pin) in pins where !pin.isCopy && !maps.sources.isOwn(flow) {
      packetAt = max(packetAt ?? pin.seenAt, pin.seenAt)
    }
    describeServers(result, now: now)
    send(result.copies, to: otherVoters)
    for (flow, pin) in result.expired { try maps.remove(pin, of: flow) }
    for peer in exchange(&askedBy, with: []) { backlogs[peer] = PinBacklog(pins, layout: layout) }
    for (peer, var backlog) in backlogs {
      send(backlog.next().compactMap { flow in maps.pin(of: flow).map { (flow, $0) } }, to: [peer])
      peers.send(DirectMessage.directPinsSent(isComplete: !backlog.hasUrgent), to: peer)
      backlogs[peer] = backlog.isEmpty ? nil : backlog
    }
    tellDrains(result.flows)
    counter.scan(pins, sent: try maps.sentDatagrams(), of: listeners, layout: layout, states: states, now: now)
    status.show(counter)
    published.figures.withLock { [new = status.figures] in
      ($0.listeners, $0.live, $0.totals) = (new.listeners, new.live, new.totals)
    }
    status.silent = handshakes.scan(pins, layout: layout, now: now)
    (status.flows, status.counters) = (result.flows, maps.counters)
    status.pins = [false, true].map { isUDP in
      let count = pins.count { $0.flow.port.isUDP == isUDP && now - $0.pin.seenAt < PinTracker.liveFor }
      return (isUDP ? "udp" : "tcp", count, maps.capacity(isUDP: isUDP))
    }
    let isBehind = result.isBehind || backlogs.values.contains(where: \.hasUrgent)
    (status.vips, status.hasUnsentPins) = (vips.map(\.name), isBehind)
    status.lagging = otherVoters.isEmpty ? nil : result.lagging
    // A stall of the agent must not pass for the cost of a scan.
    scanAt = now + max(Self.scanInterval, min(Clock.boot - now, Self.scanInterval) * (isBehind ? 2 : Self.scanShare))
  }

  /// It precedes the pins, so the other voters can place them.
  private mutating func describeServers(_ scan: PinTracker.Scan, now: Instant) {
    let told = exchange(&toldNames, with: paths.names.keep(scan.pinned, now: now))
    for report in toldNames {
      for peer in told.contains(report) ? askedBy : otherVoters {
        peers.send(DirectMessage.directNames(report), to: peer)
      }
    }
    let toldBefore = exchange(&toldDraining, with: [:])
    for pool in pools where pool.labelled != nil {
      let draining = (states.servers[pool.name] ?? []).filter { $0.state == .drain }.map(\.name)
      let used = Set(draining.filter { scan.flows[pool.name]?[$0] != nil })
      toldDraining[pool.name] = used
      // A voter that lacked the pins when the label went has already dropped the server.
      let hasGrown = !used.isSubset(of: toldBefore[pool.name] ?? [])
      for peer in hasGrown ? otherVoters : askedBy {
        peers.send(DirectMessage.directDraining(pool: pool.name, servers: used), to: peer)
      }
    }
  }

  /// The balancer learns of a drain before the kernel does, so a server counts as used until a scan proves otherwise.
  private func tellDrains(_ counted: [String: [String: Int]]) {
    var flows = counted
    var unproven = layout.tables.values.flatMap(\.serversInRows).map { ($0.pool, [$0.name]) }
    if warmUp.phase != .done {
      let names = poolNames(of: listeners)
      unproven += (plan.balancer?.pools ?? []).filter { names.contains($0.name) }.map {
        ($0.name, $0.servers.map(\.name))
      }
    }
    for (pool, servers) in unproven {
      for server in servers where flows[pool]?[server] == nil { flows[pool, default: [:]][server] = 1 }
    }
    published.figures.withLock { [flows] in $0.flows = flows }
  }

  private func send(_ pins: [(flow: Flow, pin: Pin)], to members: Set<NodeName>) {
    for batch in PinBatch.batches(of: pins, now: Clock.boot) {
      for member in members { peers.send(DirectMessage.directPins(batch), to: member) }
    }
  }

  // MARK: Eligibility

  /// A hung agent's tables go stale, so the elector gives these VIPs away once the pulses stop.
  /// It watches only one list, and the VIPs of a cloud have priority.
  private mutating func pulse(_ names: [String]) {
    guard plan.cluster.vips.allSatisfy({ $0.announcement != .cloud }) else { return }
    isWatched = !names.isEmpty
    children.pulse(cloudVIPs: names)
  }

  private mutating func watchIsolation(_ view: NodeView, dead: Set<NodeName>, now: Instant) {
    var holders: [String: IsolationWatch.Holder] = [:]
    let names = Set(vips.with(.arp).map(\.name))
    for vip in view.elector?.vips ?? [] where names.contains(vip.name) {
      holders[vip.name] =
        vip.role == .holder ? .thisNode : vip.holder == nil || vip.holder == plan.node ? .nobody : .another
    }
    // The counter shows new flows sooner than a scan, and also datagrams without a session.
    if let last = exchange(&balanced, with: (maps?.counters[.flows], now)), last.count != balanced?.count {
      packetAt = max(packetAt ?? last.at, last.at)
    }
    // Voters that have announced their stop serve no flows.
    let isAlone =
      warmUp.phase == .done && otherVoters.isSubset(of: dead)
      && !otherVoters.isSubset(of: paths.leaving)
    isolation.advance(
      holders: holders, isAlone: isAlone, hearsAll: otherVoters.isDisjoint(with: dead), isPair: otherVoters.count == 1,
      packetAt: packetAt, now: now)
    if isolation.awaitsClients { scanSoon() }
  }

  private mutating func judge(_ vips: [String], failure: String?, _ view: NodeView, now: Instant) {
    let waiting: String? =
      switch warmUp.phase {
      case .tables: "waiting for the first health checks"
      case .pins: "waiting for the other members' flows"
      case .done: nil
      }
    let before = exchange(&failingSince, with: [:])
    status.failures = [:]
    for vip in vips where failure != nil || view.gate?.fenced.contains(vip) != true {
      let since = before[vip] ?? now
      failingSince[vip] = since
      if now - since >= Self.gracePeriod { status.failures[vip] = failure ?? "the kernel gate does not guard the VIP" }
    }
    var problems: [String: String] = vips.reduce(into: [:]) { $0[$1] = status.failures[$1] ?? waiting }
    for vip in isolation.vips where problems[vip] == nil {
      problems[vip] = "it lost contact with the other voters, and may lack their flows"
    }
    if exchange(&toldProblems, with: problems) != problems {
      children.setFacts(problems.mapValues(CheckFacts.init), from: .flows)
    }
  }

  private mutating func tellFacts(lostPools pools: Set<String>) {
    var facts: [String: CheckFacts] = vips.reduce(into: [:]) {
      $0[$1.name] = ownServers.facts(at: $1.addresses.map(\.address))
    }
    for listener in listeners where pools.contains(listener.pool) {
      let bound: Set<IPAddress> = Set(listener.bind.map(\.endpoint.address))
      let cause: String = "it reaches no server of pool \(listener.pool), but another voter does"
      for vip in vips where !bound.isDisjoint(with: vip.addresses.map(\.address)) {
        facts[vip.name, default: CheckFacts()].faults[.pools] = cause
        status.failures[vip.name] = status.failures[vip.name] ?? cause
      }
    }
    if exchange(&toldFacts, with: facts) != facts { children.setFacts(facts, from: .direct) }
  }
}
