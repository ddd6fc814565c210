// A worker takes over a new configuration, between two batches of events. Connections notice nothing: what they remember
// are slots, and a slot's holder stays the same while they use it.

internal import Balancing
internal import HTTP1
internal import Kernel
internal import Primitives

/// A configuration for one worker.
struct WorkerSwap: Sendable {
  enum BindChange: Sendable {
    /// `raw` is the worker's from here on.
    case open(place: Int, raw: Int32, BindUse)
    /// The same socket, for a listener in another slot, or with or without PROXY headers.
    case assign(place: Int, BindUse)
    case close(place: Int)
  }

  let generation: UInt64
  let snapshot: Snapshot
  /// By slot; used for servers that the worker does not know yet.
  let availabilities: [ServerAvailability]
  let binds: [BindChange]
  /// See `ConnectionBudget.count`.
  let connectionCapacity: Int
}

/// Retired slots that a worker's connections use.
struct SlotUse: Sendable {
  var listeners: Set<Int> = []
  var pools: Set<Int> = []
  var servers: Set<Int> = []

  mutating func formUnion(_ other: SlotUse) {
    listeners.formUnion(other.listeners)
    pools.formUnion(other.pools)
    servers.formUnion(other.servers)
  }
}

extension Worker {
  /// Throws if a new socket cannot be watched; everything else has been taken over then.
  mutating func takeOver(_ swap: WorkerSwap) throws(SystemError) {
    let old = snapshot
    do throws(BalancerFault) { try raiseCapacity(to: swap.connectionCapacity) } catch {
      reports.post(.failed(error.description), from: index)
    }
    growAreas(swap.snapshot)
    growSlots(from: old, to: swap.snapshot)
    for pool in swap.snapshot.pools.slots {
      progress.advance()
      renewTable(pool, old, swap)
      tables[pool].fencesBackups = swap.snapshot.pools[pool].terms.fencesBackups
    }
    snapshot = swap.snapshot
    renumberRoutes(from: old)
    renewTrust(from: old)
    countSources(from: old)
    forgetServers(of: old)
    moveFromRetiredServers()
    for server in old.servers.slots where snapshot.servers[server].isRetired && !old.servers[server].isRetired {
      closeIdleServers(server)
    }
    dropRetiredPinned()
    if snapshot.pools.slots.contains(where: { tables[$0].fencesBackups }) { resetFencedServers() }
    if snapshot.pools.contains(where: \.terms.hasOneWriter) { leaveFormerWriters() }
    endOutdatedSessions()
    endOutdatedCarriers()
    // Connections of removed listeners are not closed where they wait: a request may be on its way. Their next answer is
    // their last (`mustClose`), or their idle time ends them.
    defer { reports.post(.tookOver(generation: swap.generation), from: index) }
    try change(swap.binds)
  }

  /// Proxies keep their connections for hours, so a change of `forwarded.trust` applies to open ones too.
  private mutating func renewTrust(from old: Snapshot) {
    let changed = (0..<old.listeners.count).filter {
      !snapshot.listeners[$0].isRetired && !old.listeners[$0].trusted.elementsEqual(snapshot.listeners[$0].trusted)
    }
    if changed.isEmpty { return }
    for index in clients.indices where clients[index].pointee.isOpen {
      if changed.contains(Int(clients[index].pointee.listener)) { noteTrust(clients[index]) }
    }
  }

  /// What is read and put together between two events needs room for the largest heads.
  private mutating func growAreas(_ next: Snapshot) {
    let largestHead = max(next.largestHeadByteCount, Self.serverHeadLimits.headByteCount)
    if largestHead + Int(Self.largestWindow) > receiveByteCount { makeAreas(largestHead) }
    let fieldCount = max(next.largestFieldCount, Self.serverHeadLimits.fieldCount)
    if fieldCount > headScratchFieldCount { makeHeadScratch(fieldCount) }
  }

  private mutating func growSlots(from old: Snapshot, to next: Snapshot) {
    if next.servers.count > old.servers.count {
      idleHeads = Self.grown(idleHeads, from: old.servers.count, to: next.servers.count, filling: .nobody)
      serverLists = Self.grown(serverLists, from: old.servers.count, to: next.servers.count, filling: WaitingList())
    }
    if next.pools.count > old.pools.count {
      retryBudgets = Self.grown(retryBudgets, from: old.pools.count, to: next.pools.count, filling: RetryBudget())
      poolLists = Self.grown(poolLists, from: old.pools.count, to: next.pools.count, filling: WaitingList())
      let moved = UnsafeMutablePointer<ServerTable>.allocate(capacity: next.pools.count)
      moved.moveInitialize(from: tables, count: old.pools.count)
      tables.deallocate()
      tables = moved
    }
  }

  private static func grown<Value>(
    _ memory: UnsafeMutablePointer<Value>, from old: Int, to count: Int, filling value: Value
  ) -> UnsafeMutablePointer<Value> {
    let moved = UnsafeMutablePointer<Value>.allocate(capacity: count)
    moved.moveInitialize(from: memory, count: old)
    (moved + old).initialize(repeating: value, count: count - old)
    memory.deallocate()
    return moved
  }

  /// A pool whose plan has changed, or which was removed and is back, gets a new table, with what the old one knew of the
  /// servers that are in both.
  private mutating func renewTable(_ pool: PoolSlot, _ old: Snapshot, _ swap: WorkerSwap) {
    let record = swap.snapshot.pools[pool]
    let before = pool.offset < old.pools.count ? tables[pool] : nil
    if let before, before.plan.isSame(as: record.plan) {
      let isBack = record.servers.contains { slot in
        slot.offset < old.servers.count && old.servers[slot].isRetired
          && !swap.snapshot.servers[slot].isRetired
      }
      if !isBack { return }
    }
    var table = ServerTable(
      plan: record.plan, stickyGrace: record.stickyGrace, slowStart: record.terms.slowStart, worker: index)
    table.adopt(before, now: now) { place in
      let slot = record.servers[place]
      // What was removed is new when it comes back, and its slot may be another's now.
      guard slot.offset < old.servers.count, old.servers[slot].pool == pool, !old.servers[slot].isRetired else {
        return -1
      }
      return Int(old.servers[slot].place)
    } newcomer: { place in
      swap.availabilities[record.servers[place].offset]
    }
    before?.deallocate()
    (tables + pool.offset).initialize(to: table)
    if table.isRamping { rampSoon() }
  }

  /// Exchanges remember their route by its place in the listener's list: where that list is another one now, they go on
  /// with the same route, or with none.
  private mutating func renumberRoutes(from old: Snapshot) {
    let changed = (0..<old.listeners.count).filter {
      old.listeners[$0].routes.count > 0
        && old.listeners[$0].routes.baseAddress != snapshot.listeners[$0].routes.baseAddress
    }
    if changed.isEmpty { return }
    // By listener, for those with a request under way.
    var places: [Int: [UInt64: Int]] = [:]
    for index in clients.indices where clients[index].pointee.isOpen {
      let client = clients[index]
      let route = Int(client.pointee.exchange.route)
      let listener = Int(client.pointee.listener)
      guard changed.contains(listener), route >= 0, route < old.listeners[listener].routes.count else { continue }
      if old.listeners[listener].routes[route].layers?.pointee.isLogged == false {
        client.pointee.exchange.notes.isUnlogged = true
      }
      let identity = old.listeners[listener].routes[route].identity
      if places[listener] == nil {
        let routes = snapshot.listeners[listener].routes
        places[listener] = Dictionary(routes.indices.map { (routes[$0].identity, $0) }, uniquingKeysWith: min)
      }
      client.pointee.exchange.route = Int32(places[listener]?[identity] ?? -1)
    }
  }

  /// Clients remember servers by their slots. Those of servers that are gone, or were in the configuration before, may be
  /// another's.
  private mutating func forgetServers(of old: Snapshot) {
    let gone = snapshot.servers.slots.filter {
      snapshot.servers[$0].isRetired || $0.offset < old.servers.count && old.servers[$0].isRetired
    }
    if gone.isEmpty { return }
    let slots = Set(gone)
    for index in clients.indices where clients[index].pointee.isOpen {
      let client = clients[index]
      if slots.contains(client.pointee.lastServer) { client.pointee.lastServer = .nobody }
      if slots.contains(client.pointee.exchange.cookieServer) && client.pointee.waitingPlace != .server {
        client.pointee.exchange.cookieServer = .unknown
      }
      if client.pointee.exchange.tried.count > 0 {
        // They would no longer line up with the servers.
        client.pointee.exchange.notes.serverFailures = ServerFailures()
        client.pointee.exchange.tried = client.pointee.exchange.tried.renumbered {
          slots.contains(ServerSlot($0)) ? -1 : $0
        }
      }
    }
  }

  // MARK: Listening sockets

  private mutating func change(_ binds: [WorkerSwap.BindChange]) throws(SystemError) {
    var failure: SystemError?
    var hasOpened = false
    for bind in binds {
      switch bind {
      case .close(let place): stopListening(place)
      case .assign(let place, let use): listening[place].use = use
      case .open(let place, let raw, let use):
        if stopDeadline != nil {
          StreamSocket.close(raw)
          continue
        }
        hasOpened = true
        if place == listening.count { listening.append(ListeningPlace(raw: -1, use: use)) }
        listening[place] = ListeningPlace(raw: raw, use: use)
        StreamSocket.sendWithoutDelay(raw)
        StreamSocket.keepUrgentData(raw)
        do throws(SystemError) {
          try poller.add(raw, .read, token: EventToken(.listener, index: Int32(place)).rawValue)
        } catch { failure = error }
      }
    }
    acceptWithData()
    for place in listening where place.raw >= 0 {
      let seconds = snapshot.listeners[Int(place.use.listener)].keepalive
      if seconds > 0 { StreamSocket.keepAlive(place.raw, after: seconds) }
    }
    if hasOpened && !handover.addresses.isEmpty { filter() }
    if let failure { throw failure }
  }

  /// Clients of HTTP speak first: they are accepted once they have, which saves a wake-up per connection. Not while
  /// addresses leave the node: then every connection must be seen, so that it can be waited for.
  func acceptWithData() {
    for place in listening where place.raw >= 0 {
      let speaksFirst =
        snapshot.listeners[Int(place.use.listener)].isHTTP || place.use.startsWithProxyHeader || place.use.endsTLS
      StreamSocket.acceptWithData(place.raw, speaksFirst && handover.addresses.isEmpty)
    }
  }

  /// Takes what waits in the queue and closes the socket.
  mutating func stopListening(_ place: Int) {
    if listening[place].raw < 0 { return }
    _ = acceptClients(place, atMost: Self.largestQueue)
    // The agent has the socket too, so closing ours alone would not end its events.
    poller.remove(listening[place].raw)
    StreamSocket.close(listening[place].raw)
    listening[place].raw = -1
  }

  // MARK: What is still used

  /// Retired slots that connections lead to. Looks at every connection: not often.
  func retiredInUse() -> SlotUse {
    var use = SlotUse()
    for index in clients.indices where clients[index].pointee.isOpen {
      let client = clients[index]
      let listener = Int(client.pointee.listener)
      if snapshot.listeners[listener].isRetired { use.listeners.insert(listener) }
      switch client.pointee.phase {
      case .body, .waiting, .tunnel: use.pools.insert(client.pointee.exchange.pool.offset)
      case .closed, .head, .file, .closing, .lingering, .proxyHeader, .hello, .handshake, .carrier: break
      }
    }
    for index in upstreams.indices where upstreams[index].pointee.isOpen {
      let server = upstreams[index].pointee.server
      if snapshot.servers[server].isRetired { use.servers.insert(server.offset) }
    }
    return use
  }
}
