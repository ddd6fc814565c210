// The main thread's side of the workers' configuration: makes snapshots, hands them to the workers with the sockets that
// they listen on, and frees what no worker uses any more.

internal import Balancing
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization
internal import TLS

struct DataPlane {
  /// Configurations that not all workers have taken over. Beyond it a worker is stuck, and another one is refused.
  private static let maximumOutstanding = 16
  /// Between two looks for slots that are not used any more.
  private static let sweepInterval = TimeSpan.seconds(1)

  let shared: SharedState
  let counters: [WorkerCounters]
  let mailboxes: [Mailbox]
  let reports: ReportBox
  let accessLog: AccessLog
  let cache: CacheManager
  var blocks: BlockDispatch = BlockDispatch()
  /// In force: the agent's with the operators' adjustments.
  private(set) var configuration: BalancerConfiguration
  /// As the agent has it.
  private(set) var base: BalancerConfiguration
  private var adjustments: Adjustments
  private var descriptorLimit: Int = 0
  private var maker = SnapshotMaker()
  /// The addresses listened on, by place; nil where a socket has been closed.
  private var binds: [Endpoint?] = []
  private(set) var generation: UInt64 = 0
  /// From the oldest that a worker may still use to the newest.
  private var owners: [(generation: UInt64, owner: SnapshotOwner)] = []
  /// What each worker has taken over.
  private var takenOver: [UInt64]
  private var preparedServerCount = 0
  private var preparedListenerCount = 0
  private var preparedPoolCount = 0
  private var preparedRouteCount = 0
  /// Figures of servers that pools had, by slot of the pool: what a pool has counted does not shrink with its servers.
  private(set) var pastTraffic: [Int: TrafficSum] = [:]
  private var sweep: (token: UInt64, waitingFor: Set<Int>, candidates: SlotUse, used: SlotUse)?
  private var nextSweep = Instant(nanoseconds: 0)
  private var sweepToken: UInt64 = 0
  /// By slot of the pool: the names whose leases open it. A removed pool keeps its entry, since its requests go on.
  private var leasedSlots: [Int: [String]] = [:]

  var budget: ConnectionBudget {
    ConnectionBudget(configuration, descriptorLimit: descriptorLimit, filesPerThread: OpenFiles.capacity)
  }
  var layout: Layout { maker.layout }
  var retiredServersByPool: [Int: [Int]] { maker.retiredServersByPool }

  init(_ configuration: BalancerConfiguration, adjustments: Adjustments = Adjustments(), vault: TLSVault = TLSVault())
    throws
  {
    self.adjustments = adjustments
    self.configuration = configuration
    base = configuration
    let threads = max(1, configuration.threads)
    shared = SharedState(threads: threads, vault: vault)
    counters = (0..<threads).map { _ in WorkerCounters() }
    mailboxes = try (0..<threads).map { _ in try Mailbox() }
    reports = try ReportBox()
    accessLog = try AccessLog(shared: shared, rings: (0..<threads).map { _ in LogRing() })
    cache = CacheManager(shared.cache, mailbox: mailboxes[threads - 1], reports: reports)
    takenOver = Array(repeating: 0, count: threads)
  }

  /// Returns each worker's initial state. `sockets` has one socket per worker for each bind of
  /// each listener, in the order of `BalancerCommand.start`.
  mutating func start(
    sockets: [Int32], descriptorLimit: Int, registry: inout ServerRegistry
  ) throws(BalancerFault) -> [WorkerSeed] {
    self.descriptorLimit = descriptorLimit
    let busy: [Endpoint] = configuration.busyBinds ?? []
    let swaps = try prepare(
      configuration, opened: configuration.listeners.flatMap(\.bind).filter { !busy.contains($0) }, sockets: sockets,
      registry: &registry,
      now: Clock.monotonic
    ).swaps
    let cores = Threads.allowedCores()
    let peers = zip(mailboxes, counters).map { PeerWorker(mailbox: $0, counters: $1) }
    let ceiling: Int = Worker.connectionCeiling(budget, threads: mailboxes.count, addressLimit: ZeroPages.addressLimit)
    return mailboxes.indices.map { worker in
      WorkerSeed(
        index: worker, core: cores.isEmpty ? nil : cores[worker % cores.count], shared: shared,
        counters: counters[worker], log: accessLog, mailbox: mailboxes[worker], reports: reports,
        connectionCeiling: ceiling, peers: peers, first: swaps[worker])
    }
  }

  /// Hands another configuration to the workers. Throws, and changes nothing but that `sockets` are closed, if that
  /// cannot be. Returns its generation and what changed for servers.
  mutating func reconfigure(
    _ next: BalancerConfiguration, opened: [Endpoint], sockets: [Int32], registry: inout ServerRegistry, now: Instant
  ) throws(BalancerFault) -> (generation: UInt64, changes: [ServerChange]) {
    do throws(BalancerFault) {
      guard owners.count <= Self.maximumOutstanding else {
        throw BalancerFault(
          "a thread of the balancer has not applied the last \(Self.maximumOutstanding) configurations "
            + "and may be stuck (try again; if this persists, restart the agent)")
      }
      let (swaps, changes) = try prepare(next, opened: opened, sockets: sockets, registry: &registry, now: now)
      for (mailbox, swap) in zip(mailboxes, swaps) { mailbox.post(.swap(swap)) }
      return (generation, changes)
    } catch {
      for socket in sockets { StreamSocket.close(socket) }
      throw error
    }
  }

  /// Addresses of names, from the next configuration on.
  mutating func know(_ names: NameBook, _ holds: AddressHolds) { adjustments.know(names, holds) }

  /// Addresses that are still used.
  var holds: AddressHolds { adjustments.holds }

  var nameOrders: [NameOrder] { adjustments.names }

  /// Workers read the ends of leases directly, so a renewal needs no new snapshot.
  mutating func renewLeases(_ orders: [NameOrder]) {
    adjustments.names = orders
    publishLeases()
  }

  private func publishLeases() {
    guard !leasedSlots.isEmpty else { return }
    let byName = Dictionary(adjustments.names.map { ($0.name, $0) }) { first, _ in first }
    for (slot, names) in leasedSlots {
      let orders = names.compactMap { byName[$0] }
      let end = orders.filter(\.servesHere).map(\.until.nanoseconds).max()
      let holdEnd = orders.filter(\.holdsClients).map(\.until.nanoseconds).max()
      shared.leaseEnds[slot].store(end ?? -(holdEnd ?? 0), ordering: .relaxed)
    }
  }

  /// Has the workers take over what operators changed. Throws, and changes nothing, if that cannot be.
  mutating func adjust(
    registry: inout ServerRegistry, now: Instant, _ change: (inout Adjustments) -> Void
  ) throws(BalancerFault) -> [ServerChange] {
    let before = adjustments
    change(&adjustments)
    if adjustments.applied(to: base) == configuration { return [] }
    do throws(BalancerFault) {
      return try reconfigure(base, opened: [], sockets: [], registry: &registry, now: now).changes
    } catch {
      adjustments = before
      throw error
    }
  }

  private mutating func prepare(
    _ agents: BalancerConfiguration, opened: [Endpoint], sockets: [Int32], registry: inout ServerRegistry, now: Instant
  ) throws(BalancerFault) -> (swaps: [WorkerSwap], changes: [ServerChange]) {
    let next = adjustments.applied(to: agents)
    let threads = mailboxes.count
    guard max(1, next.threads) == threads else { throw BalancerFault("changing the thread count needs a restart") }
    guard sockets.count == opened.count * threads else {
      throw BalancerFault(
        "internal error: the balancer expected \(opened.count * threads) listening sockets from the agent, "
          + "but received \(sockets.count)")
    }
    let known = Set(binds.compactMap { $0 } + opened + (next.busyBinds ?? []))
    for endpoint in next.listeners.flatMap(\.bind) where !known.contains(endpoint) {
      throw BalancerFault("internal error: the agent gave the balancer no listening socket for \(endpoint)")
    }
    if owners.count <= 1 { for slot in maker.releaseRoutes() where slot < preparedRouteCount { zero(route: slot) } }
    let owner = try maker.make(next)
    shared.vault.prepare(next)
    shared.nameFailures.configure(next)
    cache.configure(agents, applied: next, now: now)
    generation += 1
    owners.append((generation, owner))
    base = agents
    configuration = next
    // What the workers say of the slots that were retired before may not hold any more.
    sweep = nil
    zeroNewSlots()
    for (pool, slot) in zip(next.pools, layout.pools) where pool.leasedTo != nil { leasedSlots[slot] = pool.leasedTo }
    publishLeases()
    configureLog()
    let changes = registry.configure(next, layout, failures: shared.failedConnections, now: now)
    let availabilities = registry.availabilities
    let changed = changeBinds(opened)
    let swaps = (0..<threads).map { worker in
      WorkerSwap(
        generation: generation, snapshot: owner.snapshot, availabilities: availabilities,
        binds: changed.map { $0.change(worker: worker, threads: threads, sockets: sockets) },
        connectionCapacity: budget.count)
    }
    return (swaps, changes)
  }

  private mutating func zeroNewSlots() {
    for slot in preparedServerCount..<max(preparedServerCount, maker.serverSlots.holders.count) { zero(server: slot) }
    for slot in preparedListenerCount..<max(preparedListenerCount, maker.listenerSlots.holders.count) {
      zero(listener: slot)
    }
    for slot in preparedPoolCount..<max(preparedPoolCount, maker.poolSlots.holders.count) {
      shared.zero(pool: slot)
      zero(pool: slot)
    }
    for slot in preparedRouteCount..<max(preparedRouteCount, maker.routeSlots.holders.count) { zero(route: slot) }
    preparedRouteCount = max(preparedRouteCount, maker.routeSlots.holders.count)
    preparedPoolCount = max(preparedPoolCount, maker.poolSlots.holders.count)
    preparedServerCount = max(preparedServerCount, maker.serverSlots.holders.count)
    preparedListenerCount = max(preparedListenerCount, maker.listenerSlots.holders.count)
  }

  private func zero(server: Int) {
    shared.zero(server: server)
    for counters in counters { counters.zero(server: server) }
  }

  private func zero(listener: Int) {
    shared.zero(listener: listener)
    for counters in counters { counters.zero(listener: listener) }
  }

  private func zero(pool: Int) { for counters in counters { counters.zero(pool: pool) } }
  private func zero(route: Int) { for counters in counters { counters.zero(route: route) } }

  private func configureLog() {
    var pools: [Int32: [Int32]] = [:]
    for (pool, servers) in maker.serversByPool { pools[Int32(pool)] = servers.map { Int32($0) } }
    accessLog.configure(
      configuration.accessLog, pools: pools, listenerCount: maker.listenerSlots.holders.count)
  }

  // MARK: Listening sockets

  private enum PlaceChange {
    /// `bind`: its place among the addresses that were opened.
    case open(place: Int, bind: Int, BindUse)
    case assign(place: Int, BindUse)
    case close(place: Int)

    func change(worker: Int, threads: Int, sockets: [Int32]) -> WorkerSwap.BindChange {
      switch self {
      case .open(let place, let bind, let use):
        .open(place: place, raw: sockets[bind * threads + worker], use)
      case .assign(let place, let use): .assign(place: place, use)
      case .close(let place): .close(place: place)
      }
    }
  }

  /// Places keep their numbers; new addresses take free ones first.
  private mutating func changeBinds(_ opened: [Endpoint]) -> [PlaceChange] {
    var uses: [Endpoint: BindUse] = [:]
    for (listener, slot) in zip(configuration.listeners, layout.listeners) {
      for (bind, endpoint) in listener.bind.enumerated() {
        uses[endpoint] = BindUse(
          listener: Int32(slot),
          senders: listener.proxySenders.firstIndex { $0.binds.contains(bind) }.map { UInt8($0) },
          endsTLS: listener.tls?.ports.contains(endpoint.port) ?? false, port: endpoint.port)
      }
    }
    var changes: [PlaceChange] = []
    for (place, endpoint) in binds.enumerated() {
      guard let endpoint else { continue }
      if let use = uses[endpoint] {
        changes.append(.assign(place: place, use))
      } else {
        changes.append(.close(place: place))
        binds[place] = nil
      }
    }
    for (bind, endpoint) in opened.enumerated() {
      let place = binds.firstIndex(of: nil) ?? binds.count
      if place == binds.count { binds.append(endpoint) } else { binds[place] = endpoint }
      let use = uses[endpoint] ?? BindUse(listener: 0)
      changes.append(.open(place: place, bind: bind, use))
    }
    return changes
  }

  // MARK: What is not used any more

  /// A worker has taken over a generation. Returns the newest that all workers have.
  mutating func tookOver(_ generation: UInt64, worker: Int) -> UInt64 {
    takenOver[worker] = max(takenOver[worker], generation)
    let oldest = takenOver.min() ?? 0
    owners.removeAll { $0.generation < oldest }
    return oldest
  }

  /// When `lookForUnused` should be called next.
  var nextLook: Instant {
    maker.hasRetired && sweep == nil ? nextSweep : .distantFuture
  }

  /// Asks the workers which of the retired slots they still use.
  mutating func lookForUnused(_ now: Instant) {
    guard now >= nextLook else { return }
    nextSweep = now + Self.sweepInterval
    sweepToken += 1
    sweep = (sweepToken, Set(mailboxes.indices), maker.retired, SlotUse())
    for mailbox in mailboxes { mailbox.post(.findUse(token: sweepToken)) }
  }

  /// An answer. Once all have come, slots that were retired before the question and that nobody uses are free again.
  mutating func noteUse(_ use: SlotUse, token: UInt64, worker: Int) {
    guard var current = sweep, current.token == token else { return }
    current.used.formUnion(use)
    current.waitingFor.remove(worker)
    sweep = current
    guard current.waitingFor.isEmpty else { return }
    sweep = nil
    let owners = current.candidates.servers.map { ($0, maker.pool(ofServer: $0)) }
    let poolOfServer = Dictionary(owners, uniquingKeysWith: { first, _ in first })
    let released = maker.release(current.candidates, except: current.used)
    for server in released.servers {
      if case let pool?? = poolOfServer[server] {
        pastTraffic[pool, default: TrafficSum()].add(traffic(ofServer: server))
      }
      zero(server: server)
    }
    for listener in released.listeners { zero(listener: listener) }
    for pool in released.pools {
      pastTraffic[pool] = nil
      zero(pool: pool)
    }
  }

  // MARK: Figures

  func traffic(ofServer slot: Int) -> TrafficSum {
    counters.reduce(into: TrafficSum()) { $0.add($1.serverTraffic[slot]) }
  }

  func traffic(ofListener slot: Int) -> TrafficSum {
    counters.reduce(into: TrafficSum()) { $0.add($1.listenerTraffic[slot]) }
  }
}
