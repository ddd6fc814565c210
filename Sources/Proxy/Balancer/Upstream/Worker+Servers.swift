// Connections to servers: opened, pooled, given back.

internal import Balancing
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives
internal import Synchronization
internal import TLS

typealias Upstream = UnsafeMutablePointer<UpstreamConnection>

extension Worker {
  /// Heads of answers: more generous than requests, servers are ours.
  static var serverHeadLimits: HeadLimits { HeadLimits(headByteCount: 64 * 1024, fieldCount: 1_000) }

  // MARK: Opening

  enum Connected: Equatable {
    case upstream(UpstreamIndex)
    /// The server has reached its limit in the meantime.
    case full
    /// This node has no port, descriptor, memory or place left. The server is not to blame.
    case exhausted
    /// Nobody listens there.
    case refused
    case failed
  }

  /// Which idle connections a request may go over.
  enum Reuse {
    case none
    /// One that has been used within a second: servers close those that are idle for longer.
    case fresh
    case any
  }

  /// A connection to `server` for the client: an idle one, or a new one that is about to be. A failure changes nothing.
  mutating func connect(_ index: ClientIndex, _ client: Client, to server: ServerSlot, reuse: Reuse) -> Connected {
    let load = shared.serverLoads[server].connections.wrappingAdd(1, ordering: .relaxed).newValue
    var limit: Int32 { snapshot.servers[server].limit }
    var found = client.pointee.pinned.exists ? takePinned(client, for: server, mayReuse: reuse != .none) : .nobody
    if load > snapshot.servers[server].watchedLoad {
      // A pinned connection is there already: its client waits for no other's. A limit of 0 wraps, and so never holds.
      if UInt32(bitPattern: load &- 1) > UInt32(bitPattern: limit &- 1) && !found.exists {
        giveBack(server)
        return .full
      }
      if snapshot.countsForProxies { countAttempt(client, at: server, load: load) }
    }
    if snapshot.servers[server].speaksHTTP2 {
      return connectStream(index, client, to: server, mayReuse: reuse != .none)
    }
    let takesIdle = !found.exists && reuse != .none && snapshot.servers[server].isReused
    if takesIdle && snapshot.servers[server].proxyHeader != nil {
      found = takeKept(index, client, to: server, reuse)
    } else if takesIdle && followsHost(server) {
      found = takeNamedIdle(server, for: client, reuse)
    } else if takesIdle {
      let next = idleHeads[server]
      if reuse == .any && next.exists && !upstreams[next].pointee.stream.holdsPartOfRecord || hasFreshIdle(server) {
        found = idleHeads[server]
        if found.exists { unlinkIdle(found, upstreams[found]) }
      }
      if !found.exists && limit > 0 { found = takeShared(server, reuse) }
    }
    if !found.exists {
      let opened = openServer(server, for: client)
      guard case .upstream(let new) = opened else {
        giveBack(server)
        return opened
      }
      found = new
    }
    let upstream = upstreams[found]
    upstream.pointee.client = index
    if client.pointee.exchange.signsIn { upstream.pointee.isPinned = true }
    client.pointee.upstream = found
    client.pointee.lastServer = server
    noteConnecting(client, to: server, isReused: upstream.pointee.phase != .connecting)
    return .upstream(found)
  }

  /// Has idle connections closed in favour of one that is about to be opened: the server may have no more slots than `limit`, and
  /// an idle connection takes one. Those of other workers go in a moment: until then the new one waits in the server's queue.
  /// From then on they are shared.
  @inline(never)
  private mutating func makeRoom(_ server: ServerSlot, _ limit: Int32) {
    var excess = shared.serverLoads[server].open.load(ordering: .relaxed) &+ 1 &- limit
    if excess <= 0 { return }
    excess &-= shared.idle.close(server, atMost: excess)
    if excess > 0 { excess &-= closeIdle(server, atMost: excess) }
    for (place, peer) in peers.enumerated() where place != index && excess > 0 {
      let idle = Int32(truncatingIfNeeded: peer.counters.servers[server].idle.current)
      if idle == 0 { continue }
      peer.mailbox.post(.closeIdle(server: server, count: min(idle, excess)))
      excess &-= idle
    }
  }

  /// An idle connection that some worker has left for all; `nobody`: there is none.
  mutating func takeShared(_ server: ServerSlot, _ reuse: Reuse, named name: String? = nil) -> UpstreamIndex {
    let notBefore = reuse == .fresh ? now - .seconds(1) : Instant(nanoseconds: 0)
    guard let (raw, session) = shared.idle.take(server, named: name, notBefore: notBefore) else { return .nobody }
    guard case .upstream(let found) = adopt(raw, server) else {
      session?.deallocate()
      return .nobody
    }
    session?.wire = wire
    upstreams[found].pointee.stream.tls = session
    changePhase(of: upstreams[found], by: .connected)
    upstreams[found].pointee.isReused = true
    return found
  }

  /// Leaves an idle connection to whichever worker needs it next.
  @inline(never)
  private mutating func share(_ index: UpstreamIndex, _ upstream: Upstream) {
    let server = upstream.pointee.server
    let raw = upstream.pointee.stream.descriptor
    let session = upstream.pointee.stream.tls.take()
    poller.remove(raw)
    upstream.pointee.stream.descriptor = -1
    closeServer(index, upstream, abortively: false)
    let ticks = snapshot.pools[snapshot.servers[server].pool].idle
    let span = TimeSpan(nanoseconds: Int64(clamping: ticks) * TimerWheel.tickNanoseconds)
    shared.idle.put(raw, session, to: server, now: now, until: now + span)
  }

  mutating func openServer(_ server: ServerSlot, for client: Client) -> Connected {
    if case let limit = snapshot.servers[server].limit, limit > 0 { makeRoom(server, limit) }
    let opened = dial(server, for: client, isLastTry: false)
    if opened != .exhausted { return opened }
    closeAllIdleServers()
    return dial(server, for: client, isLastTry: true)
  }

  private mutating func dial(_ server: ServerSlot, for client: Client, isLastTry: Bool) -> Connected {
    var address = snapshot.servers[server].address
    if let offset = snapshot.pools[snapshot.servers[server].pool].terms.portOffset {
      guard let port = UInt16(exactly: Int(client.pointee.localPort) + offset) else { return .refused }
      address = SocketAddress(Endpoint(address: address.address, port: port))
    }
    let delaysACK = speaksFirst(to: server, for: client)
    let raw = beginConnecting(to: address, delaysACK: delaysACK)
    if raw < 0 {
      if isLastTry, StreamSocket.isExhausted(raw) { noteShortage(raw, towards: server) }
      return StreamSocket.isRefused(raw)
        ? .refused : StreamSocket.isExhausted(raw) ? .exhausted : .failed
    }
    shared.serverLoads[server].open.wrappingAdd(1, ordering: .relaxed)
    let opened = adopt(raw, server)
    if case .upstream(let index) = opened {
      upstreams[index].pointee.stream.delaysACK = delaysACK
      scheduleKeepalives(index, for: client)
    }
    return opened
  }

  /// A place for a connection that is counted already; closes it where there is none.
  private mutating func adopt(_ raw: Int32, _ server: ServerSlot) -> Connected {
    let index = upstreams.take()
    if !index.exists {
      StreamSocket.close(raw)
      shared.serverLoads[server].open.wrappingSubtract(1, ordering: .relaxed)
      return .exhausted
    }
    let upstream = upstreams[index]
    changePhase(of: upstream, by: .opened)
    upstream.pointee.server = server
    upstream.pointee.stream.descriptor = raw
    let token = EventToken(index, upstream)
    do {
      try poller.add(raw, .allEdges, token: token.rawValue)
      upstream.pointee.stream.isRegistered = true
      return .upstream(index)
    } catch {
      closeServer(index, upstream, abortively: false)
      return .exhausted
    }
  }

  // MARK: Events

  @inline(__always)  // once per event
  mutating func serverIsReady(_ index: UpstreamIndex, _ upstream: Upstream, _ readiness: Readiness) {
    let isOver = readiness.isOver
    if isOver || readiness.hasPeerClosed { upstream.pointee.stream.peerClosed = true }
    if readiness.isUrgent { upstream.pointee.stream.hasUrgentData = true }
    switch upstream.pointee.phase {
    case .carrier:
      carrierIsReady(index, upstream, readiness)
      return
    case .idle:
      if upstream.pointee.session != nil { return carrierIsReady(index, upstream, readiness) }
      // Nothing is due on it: bytes or an end, it is of no use any more.
      if isSpoiled(upstream, readiness) { dropIdle(index, upstream) }
      return
    case .pinned:
      if isSpoiled(upstream, readiness) { pinnedIsOver(upstream) }
      return
    case .connecting:
      connectHasEnded(index, upstream, readiness)
      return
    case .tunnel:
      if isOver { upstream.pointee.stream.isOver = true }
      let client = upstream.pointee.client
      if isOver || readiness.isReadable { upstream.pointee.stream.mayRead = true }
      relay(client, clients[client])
      return
    case .closed: return
    case .head, .body, .answered: break
    }
    if isOver || readiness.isReadable { upstream.pointee.stream.mayRead = true }
    if readiness.isWritable && serverOutputWaits(upstream) {
      let generation = upstream.pointee.generation
      serverTakesMore(index, upstream)
      if upstream.pointee.generation != generation { return }
    }
    if upstream.pointee.stream.hasMore { readServer(index, upstream) }
  }

  /// Whether content or an end has come on an idle connection. With TLS it may be late tickets only.
  private mutating func isSpoiled(_ upstream: Upstream, _ readiness: Readiness) -> Bool {
    if readiness.isOver { return true }
    return readiness.isReadable
      && (upstream.pointee.stream.tls == nil || !upstream.pointee.stream.hasNoContent(&buffers))
  }

  // MARK: Giving back

  /// The exchange is over, or given up: the connection waits for the next one or is closed.
  @inline(__always)  // once per answer
  mutating func releaseServer(_ index: UpstreamIndex, _ upstream: Upstream, reuse: Bool, abortively: Bool = false) {
    let client = upstream.pointee.client
    let server = upstream.pointee.server
    clients[client].pointee.upstream = .nobody
    upstream.pointee.client = .nobody
    if reuse { upstream.pointee.stream.endPacing() }
    // Before it is given back: who gets its place then finds the connection, or does not count it.
    if reuse && snapshot.servers[server].proxyHeader != nil {
      keep(index, upstream, for: connection(of: client))
    } else if reuse {
      keep(index, upstream)
    } else {
      closeServer(index, upstream, abortively: abortively)
    }
    giveBack(server)
  }

  /// Of a server with a limit: at the limit its idle connections are every worker's, above it they are closed.
  @inline(__always)
  private mutating func keep(_ index: UpstreamIndex, _ upstream: Upstream) {
    let server = upstream.pointee.server
    let limit = snapshot.servers[server].limit
    if limit > 0 {
      let open = shared.serverLoads[server].open.load(ordering: .relaxed)
      if open > limit { return closeServer(index, upstream, abortively: false) }
      if open == limit && shared.threads > 1 { return share(index, upstream) }
    }
    pushIdle(index, upstream)
  }

  /// One request or connection fewer on `server`. Whoever waits for it must not be missed: see `enqueue`.
  @inline(__always)  // once per request
  mutating func giveBack(_ server: ServerSlot) {
    shared.serverLoads[server].connections.wrappingSubtract(1, ordering: .sequentiallyConsistent)
    serverCameFree(server)
  }

  mutating func closeServer(_ index: UpstreamIndex, _ upstream: Upstream, abortively: Bool) {
    if upstream.pointee.stream.descriptor >= 0 {
      shared.serverLoads[upstream.pointee.server].open.wrappingSubtract(1, ordering: .relaxed)
    }
    if upstream.pointee.session != nil { endSession(index, upstream, abortively: abortively) }
    let session = upstream.pointee.stream.http2?.session
    upstream.pointee.stream.close(&buffers, abortively: abortively)
    timers.cancel(serverTimer(index))
    upstreams.give(index)
    if let session, session.ownedCount == 0 { releaseCarrier(session) }
  }

  @inline(__always)
  mutating func pushIdle(_ index: UpstreamIndex, _ upstream: Upstream) {
    let server = upstream.pointee.server
    let head = idleHeads[server]
    counters.servers[server].idle.increase()
    changePhase(of: upstream, by: .pooled)
    upstream.pointee.isReused = true
    upstream.pointee.idleSince = tick
    upstream.pointee.previousIdle = .nobody
    upstream.pointee.nextIdle = head
    if head.exists { upstreams[head].pointee.previousIdle = index }
    idleHeads[server] = index
    timers.set(serverTimer(index), tick &+ snapshot.pools[snapshot.servers[server].pool].idle)
  }

  @inline(__always)
  mutating func unlinkIdle(_ index: UpstreamIndex, _ upstream: Upstream) {
    let previous = upstream.pointee.previousIdle
    let next = upstream.pointee.nextIdle
    if previous.exists {
      upstreams[previous].pointee.nextIdle = next
    } else {
      idleHeads[upstream.pointee.server] = next
    }
    if next.exists { upstreams[next].pointee.previousIdle = previous }
    if upstream.pointee.keptFor.exists { unlinkKept(index, upstream) }
    counters.servers[upstream.pointee.server].idle.decrease()
    changePhase(of: upstream, by: .leftPool)
    timers.cancel(serverTimer(index))
  }

  /// Whether the connection that would be used next is `Reuse.fresh`. Those that have something to be read are closed on the
  /// way, and so is a stale one: a new one takes its place.
  @inline(never)
  private mutating func hasFreshIdle(_ server: ServerSlot) -> Bool {
    while idleHeads[server].exists {
      let index = idleHeads[server]
      let isStale = tick &- upstreams[index].pointee.idleSince >= Self.second
      if !isStale && upstreams[index].pointee.stream.isQuiet(&buffers) { return true }
      dropIdle(index, upstreams[index])
      if isStale { return false }
    }
    return false
  }

  mutating func dropIdle(_ index: UpstreamIndex, _ upstream: Upstream) {
    unlinkIdle(index, upstream)
    closeServer(index, upstream, abortively: false)
  }

  /// Of this worker. Returns how many there were.
  @discardableResult
  mutating func closeIdle(_ server: ServerSlot, atMost limit: Int32) -> Int32 {
    var count: Int32 = 0
    while count < limit && idleHeads[server].exists {
      let index = idleHeads[server]
      dropIdle(index, upstreams[index])
      count &+= 1
    }
    return count
  }

  /// Of this worker, and those that are every worker's.
  mutating func closeIdleServers(_ server: ServerSlot) {
    closeIdle(server, atMost: .max)
    shared.idle.close(server, atMost: .max)
  }

  @inline(never)
  mutating func closeAllIdleServers() {
    for server in snapshot.servers.slots { closeIdleServers(server) }
    openFiles.closeUnused()
  }

  /// What the checks or an operator say of a server. Connections that are busy go on; waiting ones keep no stale server.
  mutating func setAvailability(
    _ server: ServerSlot, _ availability: ServerAvailability, _ doubt: ServerDoubt, _ since: Instant
  ) {
    let record = snapshot.servers[server]
    if record.place < 0 { return }
    let pool = record.pool
    tables[pool].setAvailability(Int(record.place), availability, now: since)
    tables[pool].setDoubt(Int(record.place), doubt)
    if tables[pool].isRamping { rampSoon() }
    if waitingCount > 0 { queueIsDue(pool) }
    // Those to an ejected server may be stale; while it is the last resort it gets new ones.
    if availability != .up { closeIdleServers(server) }
    if tables[pool].fencesBackups { resetFencedServers() }
  }

  /// Timers are numbered: clients first, then connections to servers.
  @inline(__always)
  func serverTimer(_ index: UpstreamIndex) -> Int32 { Int32(truncatingIfNeeded: clients.capacity) &+ index.raw }

  /// Whether nothing came behind the answer. A read that was filled to its end leaves that open.
  @inline(__always)
  mutating func isDrained(_ upstream: Upstream) -> Bool {
    if !upstream.pointee.stream.mayRead { return !upstream.pointee.stream.holdsPartOfRecord }
    if !upstream.pointee.stream.isQuiet(&buffers) { return false }
    upstream.pointee.stream.mayRead = false
    return true
  }

  /// Connections to servers that take no new clients are not kept for later.
  @inline(__always)
  func isPooled(_ upstream: Upstream) -> Bool {
    let server = snapshot.servers.at(upstream.pointee.server)
    if server.pointee.isRetired || !server.pointee.isReused { return false }
    return tables[server.pointee.pool].availability(Int(server.pointee.place)).keepsConnections
  }

  /// The request had content that its method gives no meaning to (RFC 9110, section 9.3), or that stood behind the offer of another
  /// protocol. A server that does not read it would take it for the next request on this connection, and its answer would be
  /// another client's.
  @inline(__always)
  func mayBeMisread(_ client: Client) -> Bool {
    if client.pointee.exchange.bodyFraming.isNone { return false }
    return client.pointee.exchange.method.isSafe || client.pointee.exchange.method == .delete
      || client.pointee.exchange.wantsUpgrade
  }
}
