// The main thread after the start: the control channel, the checks, the figures. It shares no lock with the workers but
// their mailboxes, so a slow check or a full channel never delays a request.

internal import Balancing
internal import Control
internal import Health
internal import Kernel
internal import Primitives
internal import Synchronization
internal import TLS

struct Housekeeper: ~Copyable {
  private static let statusInterval = TimeSpan.milliseconds(250)
  /// What is in flight gets this long when the agent is gone.
  private static let drainWithoutAgent = TimeSpan.seconds(3)
  /// The gentle part of a handover, in hundredths of its deadline.
  private static let gentleShare: Int64 = 60
  /// After the deadline of a handover it is answered without the worker.
  private static let grace = TimeSpan.milliseconds(20)

  /// What the time-outs of checks are put off by when this thread was kept from them for as long.
  private static let noticedDelay = TimeSpan.milliseconds(10)
  /// Of its time this thread spends at most one part in so many on figures for the agent.
  private static let statusShare: Int64 = 100
  private static let longestStatusInterval = TimeSpan.seconds(5)
  /// What has changed is in a status after this at the latest.
  private static let longestChangeWait = TimeSpan.seconds(1)

  private struct Quietening {
    let token: UInt64
    let deadline: Instant
    var waitingFor: Set<Int>
  }

  private enum Source: Int32 { case control, reports, names }

  let control: ControlSocket
  let poller: Poller
  var plane: DataPlane
  var registry: ServerRegistry
  var warnings: [String]
  let resolver: NameResolver
  var names = NameBook()
  var sites: SiteState
  /// The workers have too many configurations to take over for another one.
  var addressesWait = false
  /// The state of some server has changed while addresses are held.
  var holdsMayEnd = false
  /// Asked for by the agent, and not taken over by all workers yet: the generation of each revision.
  private var revisions: [(revision: UInt64, generation: UInt64)] = []

  private var rates = RateBook()
  private var traffic: TrafficSampler = TrafficSampler()
  private var meters: ProxyMeters = ProxyMeters()
  private var ejections = EjectionWatch()
  private var writers: WriterDispatch = WriterDispatch()
  private var logLosses = LogLosses()
  private var backlog = ReportQueue()
  private var quietening: [Quietening] = []
  /// What the agent was last asked to filter for us.
  private var filterAskedFor: [IPAddress] = []
  /// What the agent has confirmed of it.
  private var filterInForce: [IPAddress] = []
  /// They belong to the next configuration.
  private var comingSockets: [Int32] = []
  private var earliestStatus = Instant(nanoseconds: 0)
  private var statusSentAt = Instant(nanoseconds: 0)
  /// When it was last looked for events.
  private var lastLook = Instant(nanoseconds: 0)
  var nextStatus = Instant(nanoseconds: 0)
  private var isStopping = false
  private var agentIsGone = false
  private var endedWorkers: Set<Int> = []
  private var watch: WorkerWatch
  private let inMemory = InMemory()

  init(
    _ plane: DataPlane, registry: ServerRegistry, warnings: [String], resolver: NameResolver,
    control: consuming ControlSocket, poller: consuming Poller
  ) {
    self.control = control
    self.poller = poller
    self.plane = plane
    sites = SiteState(orders: plane.nameOrders)
    watch = WorkerWatch(workerCount: plane.mailboxes.count)
    self.registry = registry
    self.warnings = warnings
    self.resolver = resolver
  }

  /// Runs until the workers have ended as they were told to; throws if one ends unasked, so that the agent starts anew.
  mutating func run() throws {
    try control.setNonBlocking()
    try poller.add(
      control.descriptor.raw, .read, token: EventToken(.listener, index: Source.control.rawValue).rawValue)
    try poller.add(
      plane.reports.wakeUp.descriptor.raw, .read, token: EventToken(.wakeUp, index: Source.reports.rawValue).rawValue)
    try poller.add(
      resolver.wakeUp.descriptor.raw, .read, token: EventToken(.wakeUp, index: Source.names.rawValue).rawValue)
    report(.ready)
    // What a balancer before this one knew came with the configuration.
    names.inherit(plane.configuration, from: plane.configuration)
    resolver.ask(names.configure(plane.configuration, now: Clock.monotonic))
    plane.know(names, AddressHolds())
    lastLook = Clock.monotonic
    while true {
      // Checks are late only by a time before which everything that has come was read: this thread may have been held up.
      let now = Clock.monotonic
      takeEvents(timeout: .zero)
      note(registry.advance(now: now, poller: poller), now)
      if now >= ejections.nextRound(plane.shared) { judgeTraffic(now) }
      ejections.compare(plane, &registry, poller, now: now)
      answerLate(now)
      if now >= sites.nextLook { followSites(now) }
      plane.lookForUnused(now)
      if now >= watch.nextLook { try lookAtWorkers(now) }
      if now >= names.nextRound { resolver.ask(names.beginRound(now)) }
      if registry.hasProven || holdsMayEnd { useAddresses(now) }
      if now >= nextStatus {
        plane.shared.idle.sweep(now)
        sendStatus(now)
      }
      showLife()
      backlog.flush(to: control)
      if isStopping && endedWorkers.count == plane.mailboxes.count { return }
      if !isStopping && !endedWorkers.isEmpty {
        throw BalancerFault("a worker could not start: \(warnings.last ?? "cause unknown")")
      }

      // Counted from here on: what was done above took its time, and what became due meanwhile is not waited for.
      takeEvents(timeout: min(registry.nextDue(now), nextWake) - Clock.monotonic)
    }
  }

  /// Waits for events, and takes all that have come. Of a time-out that is over already it only looks.
  private mutating func takeEvents(timeout: TimeSpan) {
    var timeout = max(timeout, .zero)
    var isWhole = false
    while !isWhole {
      let due = Clock.monotonic + timeout
      let count = poller.wait(timeout: timeout)
      let now = Clock.monotonic
      // The time in which this thread did something else, or did not run, counts against no server.
      let heldUp = (due - timeout - lastLook) + max(now - due, .zero)
      if heldUp >= Self.noticedDelay { registry.excuse(heldUp) }
      lastLook = now
      for position in 0..<count {
        let token = EventToken(rawValue: poller.event(position).token)
        switch token.kind {
        case .client, .server: note(registry.probeIsReady(poller.event(position), now: now), now)
        case .listener: obey(now)
        case .wakeUp: if token.index == Source.names.rawValue { takeNames(now) } else { takeReports(now) }
        }
      }
      isWhole = count < poller.capacity
      timeout = .zero
    }
  }

  private var nextWake: Instant {
    let failures = ejections.nextRound(plane.shared)
    let next = min(nextStatus, plane.nextLook, failures, names.nextRound, watch.nextLook, sites.nextLook)
    return quietening.reduce(next) { min($0, $1.deadline + Self.grace) }
  }

  // MARK: From the agent

  private mutating func obey(_ now: Instant) {
    // Orders pile up during a slow change of routes. The older ones may have expired, and would cause further changes.
    var newestOrders: [NameOrder]?
    defer { if let newestOrders { take(newestOrders, now) } }
    while !agentIsGone {
      do {
        guard var packet = try control.receive() else { return }
        let command = try MessageCoding.decode(BalancerCommand.self, from: packet.bytes)
        showLife()
        if case .names(let orders) = command {
          newestOrders = orders
          continue
        }
        if let orders = newestOrders.take() { take(orders, now) }
        if case .reconfigure(let configuration, let revision, let opened) = command {
          var sockets = exchange(&comingSockets, with: [])
          while let descriptor = packet.descriptors.takeFirst() { sockets.append(descriptor.release()) }
          reconfigure(configuration, revision, opened, sockets, now)
        } else if case .sockets = command {
          while let descriptor = packet.descriptors.takeFirst() { comingSockets.append(descriptor.release()) }
        } else if case .nameServer = command {
          var sockets: [Int32] = []
          while let descriptor = packet.descriptors.takeFirst() { sockets.append(descriptor.release()) }
          serveNames(on: sockets, now)
        } else if case .accessLog = command {
          guard let descriptor = packet.descriptors.takeFirst() else {
            report(.failed("internal error: the agent sent the balancer no file descriptor for the access log"))
            continue
          }
          plane.accessLog.use(descriptor)
        } else {
          handle(command, now)
        }
      } catch let error as SystemError {
        // Its end is closed: it has died, or wants us to end.
        if error.code != SystemError.connectionReset { Console.error("afloat-balancer: \(error)") }
        agentIsGone = true
        poller.remove(control.descriptor.raw)
        // The next agent needs the port, and cannot know of these connections when it confirms another writer.
        sites.server?.use(sockets: [])
        writers.pass([], serial: 0, to: plane)
        stop(now + Self.drainWithoutAgent)
      } catch {
        report(.failed("cannot read a command from the agent: \(error)"))
      }
    }
  }

  private mutating func handle(_ command: BalancerCommand, _ now: Instant) {
    switch command {
    case .start, .reconfigure, .sockets, .accessLog, .nameServer, .names:
      report(.failed("internal error: the balancer got a start command while already running"))
    case .tls(let update): if plane.shared.vault.apply(update) { post(.trustChanged) }
    case .figures(let token, let scope):
      let selection: FiguresSelection = FiguresSelection(scope, in: plane.configuration)
      var figures: BalancerFigures = FiguresAssembly(plane: plane, registry: registry).figures(selection, now: now)
      figures.proxies = meters.figures(selection, plane, registry, now: now)
      report(.figures(figures, token: token))
    case .recent(let query, let token): report(.recent(plane.shared.recorders.respond(to: query), token: token))
    case .orders(let orders):
      note(registry.apply(orders, now: now), now)
      adjust(now) { $0.weights = orders.filter { $0.weight != nil } }
    case .memberLost(let member): note(registry.doubtServers(of: member, now: now), now)
    case .switches(let switches): adjust(now) { $0.switches = switches }
    case .blocks(let change, let token): plane.blocks.pass(change, token: token, to: plane.mailboxes)
    case .writers(let orders, let serial): writers.pass(orders, serial: serial, to: plane)
    case .cache(let request, let token):
      if let result = plane.cache.handle(request, token: token) { report(.cache(result, token: token)) }
    case .quieten(let token, let addresses, let span):
      let deadline = now + span
      let gentleUntil = now + TimeSpan(nanoseconds: span.nanoseconds / 100 * Self.gentleShare)
      quietening.append(Quietening(token: token, deadline: deadline, waitingFor: Set(plane.mailboxes.indices)))
      post(.quieten(token: token, addresses: addresses, deadline: deadline, gentleUntil: gentleUntil))
    case .newConnectionsIgnored(let addresses):
      guard addresses == filterAskedFor else { return }
      filterInForce = addresses
      post(.filtered(addresses))
    case .sendAway(let addresses): post(.sendAway(addresses))
    case .endKeepAlive(let addresses): post(.endKeepAlive(addresses))
    case .resetTunnels(let pool, let server):
      let slot: Int? = registry.servers.firstIndex { $0?.pool.name == pool && $0?.configuration.name == server }
      if let slot { post(.resetTunnels(ServerSlot(slot))) }
    case .resume(let addresses):
      (filterAskedFor, filterInForce) = ([], [])
      post(.resume(addresses))
    case .shutdown(let span): stop(now + span)
    }
  }

  private mutating func reconfigure(
    _ configuration: BalancerConfiguration, _ revision: UInt64, _ opened: [Endpoint], _ sockets: [Int32],
    _ now: Instant
  ) {
    let held = plane.holds
    do throws(BalancerFault) {
      names.inherit(configuration, from: plane.configuration)
      plane.know(names, holds(in: configuration))
      let (generation, changes) = try plane.reconfigure(
        configuration, opened: opened, sockets: sockets, registry: &registry, now: now)
      revisions.append((revision, generation))
      note(changes, now)
      resolver.ask(names.configure(configuration, now: now))
      tryAddressesOut(now)
      note(registry.apply(names.entries, news: [:]), now)
      followSites(now)
      ejections.noteChange()
      wantStatus()
    } catch {
      plane.know(names, held)
      report(.refused(revision: revision, why: error.description))
    }
  }

  private mutating func stop(_ deadline: Instant) {
    isStopping = true
    post(.stop(deadline: deadline))
  }

  private func post(_ command: WorkerCommand) { for mailbox in plane.mailboxes { mailbox.post(command) } }

  /// Tells the workers what a server may get, and the agent what changed.
  mutating func note(_ changes: [ServerChange], _ now: Instant) {
    for change in changes {
      guard let server = registry.servers[change.index] else { continue }
      let isGone: Bool = registry.isGone(change.index)
      post(.availability(server: change.index, server.availability, server.doubt, isGone: isGone, now: now))
      // A replica keeps serving its sessions while its agent restarts, but a former leader does not.
      let isDown = server.health.verdict == .down || server.isSilent && server.pool.ofService?.role == .leader
      if server.pool.onDown == .reset, isDown || server.isStale { post(.resetTunnels(ServerSlot(change.index))) }
      // The agent chooses the next writer by the status, and clients wait for that.
      if server.pool.balance == .one { nextStatus = now }
      if !change.isTold { continue }
      report(
        .serverChanged(
          pool: server.pool.name, server: server.configuration.name, state: registry.state(of: change.index),
          cause: change.cause))
    }
    if changes.isEmpty { return }
    ejections.noteChange()
    wantStatus()
    if !plane.holds.pools.isEmpty { holdsMayEnd = true }
  }

  // MARK: From the workers

  private mutating func lookAtWorkers(_ now: Instant) throws {
    let (counters, ended) = (plane.counters, endedWorkers)
    if let worker = watch.stuckWorker(
      now: now, turns: { ended.contains($0) ? nil : counters[$0].turns.pointee.current })
    {
      throw BalancerFault("worker thread \(worker) has been stalled for ten seconds")
    }
  }

  private mutating func judgeTraffic(_ now: Instant) {
    ejections.judge(plane, &registry, now: now)
    note(ejections.last.changes, now)
    for event in ejections.last.reports { report(event) }
  }

  private mutating func takeReports(_ now: Instant) {
    for (worker, report) in plane.reports.takeAll() {
      switch report {
      case .tookOver(let generation): tookOver(plane.tookOver(generation, worker: worker))
      case .writersTaken(let serial): if let done = writers.confirm(serial, by: worker, plane) { self.report(done) }
      case .blocksTaken(let token): if let done = plane.blocks.confirm(token) { self.report(done) }
      case .inUse(let use, let token): plane.noteUse(use, token: token, worker: worker)
      case .quietened(let token): quietened(token, by: worker)
      case .filterRefused(let addresses, let error): askForFilter(addresses, error)
      case .proofWanted: self.report(.proofWanted)
      case .fetched(let visits, let token): self.report(.cache(.fetched(visits), token: token))
      case .pageInDoubt(let url, let listener, let port): plane.cache.probe(url, on: listener, port: port)
      case .controlRequest(let request, let server): ejections.offer(request, for: server.offset, registry, now: now)
      case .freedMemory: Heap.releaseFreePages()
      case .illegalEvent(let cause): self.report(.illegalEvent(cause))
      case .ended: endedWorkers.insert(worker)
      case .failed(let words):
        if !revisions.isEmpty { self.report(.failed(words)) }
        if !warnings.contains(words) && warnings.count < 32 { warnings.append(words) }
      }
    }
    if addressesWait { useAddresses(now) }
  }

  /// All workers have this generation.
  private mutating func tookOver(_ generation: UInt64) {
    while let first = revisions.first, first.generation <= generation {
      revisions.removeFirst()
      report(.reconfigured(revision: first.revision))
    }
  }

  private mutating func quietened(_ token: UInt64, by worker: Int) {
    guard let place = quietening.firstIndex(where: { $0.token == token }) else { return }
    quietening[place].waitingFor.remove(worker)
    if quietening[place].waitingFor.isEmpty {
      quietening.remove(at: place)
      report(.quietened(token: token))
    }
  }

  /// The agent has the power that we gave up. It hears of it before it hears `quietened`.
  private mutating func askForFilter(_ addresses: [IPAddress], _ error: SystemError) {
    if error.code != SystemError.permissionDenied && !warnings.contains(error.description) {
      warnings.append(error.description)
    }
    if addresses == filterAskedFor {
      // Another worker asked before; if its answer has come, this one missed it.
      if addresses == filterInForce { post(.filtered(addresses)) }
      return
    }
    filterAskedFor = addresses
    report(.ignoreNewConnections(addresses: addresses))
  }

  /// A worker that is stuck must not hold up the cluster.
  private mutating func answerLate(_ now: Instant) {
    for late in quietening where now >= late.deadline + Self.grace { report(.quietened(token: late.token)) }
    quietening.removeAll { now >= $0.deadline + Self.grace }
  }

  // MARK: To the agent

  private mutating func wantStatus() {
    nextStatus = min(nextStatus, min(earliestStatus, statusSentAt + Self.longestChangeWait))
  }

  private mutating func sendStatus(_ now: Instant) {
    let began = Clock.monotonic
    meters.sample(plane, now: now)
    // Old figures are worth nothing: none are sent while others wait.
    if backlog.isEmpty {
      let warnings = allWarnings(now)
      var status = StatusAssembly(plane).status(
        registry, unknownPools: names.unknownPools(now), now: now, warnings: warnings, rates: &rates)
      status.dns = plane.base.dns?.port == nil ? nil : sites.server?.figures
      status.hostOutages = plane.shared.nameFailures.outages(now: now)
      (status.failingServers, status.traffic) = (ejections.last.failingServers, traffic.sample(plane, now: now))
      status.cache = plane.cache.status(pools: plane.configuration.pools, now: now)
      (status.errorFindings, status.writers) = (ejections.last.findings, writers.names)
      report(.status(status))
      if let pages = plane.cache.takeDeletions(now: now) { report(.pagesDeleted(pages)) }
    }
    // Those of thousands of servers take their time.
    let cost = Clock.monotonic - began
    // The wait counts from the end, or slow statuses would leave no time for checks.
    statusSentAt = began + cost
    earliestStatus = now + min(cost * Self.statusShare, Self.longestStatusInterval)
    nextStatus = max(earliestStatus, now + Self.statusInterval)
  }

  private mutating func allWarnings(_ now: Instant) -> [String] {
    let lost = logLosses.warning(dropped: plane.accessLog.figures.dropped, now: now)
    let recent = [
      plane.accessLog.failure, lost, plane.shared.nameFailures.warning(now: now),
      plane.shared.unlistedSenders.warning(now: now),
    ].compactMap { $0 }
    let failing = Array(ejections.last.warnings.values.sorted().prefix(4))
    return [warnings, names.warnings, recent, plane.unknownClientWarnings, failing, registry.warnings(now: now)]
      .flatMap(\.self)
  }

  mutating func report(_ report: BalancerReport) {
    if agentIsGone { return }
    backlog.append(report)
    backlog.flush(to: control)
  }

  /// Confirms the configuration of the start again. Revisions count from 1, so agents of all versions only note the time.
  private mutating func showLife() {
    if backlog.needsSignOfLife(Clock.monotonic) { report(.reconfigured(revision: 0)) }
  }
}
