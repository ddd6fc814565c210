// Request bodies that deliver less than a KiB in their timeout, but never pause for that long, such as a channel of heartbeats.
// They may last while there is room. When connections run short, each worker resets its slowest ones.

internal import HTTP2
internal import Kernel
internal import Synchronization

extension Worker {
  /// Places are short while less than one in so many is free.
  private static let reserveShare: Int = 10
  /// Near a limit of clients, a body gets one part in so many of its timeout for its first KiB.
  private static let firstProgressShare: Tick = 6

  /// `count` bytes of a body have come, and more are due.
  @inline(__always)  // once per read of a body that does not end it
  mutating func noteUnfinishedBody(_ index: ClientIndex, _ client: Client, _ count: Int) {
    let listener: UnsafePointer<ListenerRecord> = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    client.pointee.progress &+= Int32(truncatingIfNeeded: min(count, Int(Self.leastProgress)))
    if client.pointee.progress >= Self.leastProgress {
      (client.pointee.progress, client.pointee.idleSince) = (0, tick)
    } else if count == 0 || !listener.pointee.allowsSlowBodies {
      return
    }
    timers.set(index, tick &+ listener.pointee.clientBody)
  }

  /// Whether the client owes more of a body that single bytes keep alive.
  func mayBeSlow(_ client: Client) -> Bool {
    guard client.pointee.phase == .body, client.pointee.upstream.exists else { return false }
    let upstream: Upstream = upstreams[client.pointee.upstream]
    return snapshot.listeners[Int(client.pointee.listener)].allowsSlowBodies && !client.pointee.exchange.isCall
      && !client.pointee.exchange.awaitsContinue && upstream.pointee.phase != .connecting
      && !serverOutputWaits(upstream)
  }

  /// Runs four times a second. The limits are shared, so the worker that refuses a client may not be the one with the slow bodies.
  @inline(never)
  mutating func shedSlowBodies() {
    guard
      connectionsAreShort || streamsAreShort || snapshot.listeners.indices.contains(where: { isShort(listener: $0) })
        || snapshot.pools.slots.contains(where: { hasQueue($0) })
    else { return }
    var slow: [(rate: Double, token: EventToken)] = []
    for index in clients.indices where isInTheWay(clients[index]) {
      let client: Client = clients[index]
      slow.append(
        (Double(client.pointee.progress) / Double(tick &- client.pointee.idleSince), EventToken(index, client)))
    }
    for (_, token) in slow.sorted(by: { $0.rate < $1.rate }) {
      progress.advance()
      let client: Client = clients[token.client]
      // The resets so far may have ended the shortage.
      if token.isFor(client.pointee.generation), isInTheWay(client) { shed(token.client, client) }
    }
  }

  /// Whether the client's body is slow, and holds a place of a kind that is short.
  private func isInTheWay(_ client: Client) -> Bool {
    guard client.pointee.isOpen, mayBeSlow(client) else { return false }
    let listener: Int = Int(client.pointee.listener)
    let (waited, span): (Tick, Tick) = (tick &- client.pointee.idleSince, snapshot.listeners[listener].clientBody)
    if connectionsAreShort || isShort(listener: listener) || client.pointee.carrier.exists && streamsAreShort {
      let hasBegun: Bool = client.pointee.exchange.notes.bytesIn >= Int64(Self.leastProgress)
      return waited > (hasBegun ? span : span / Self.firstProgressShare)
    }
    // A queue is no emergency, so a body keeps its whole timeout.
    let server: ServerSlot = upstreams[client.pointee.upstream].pointee.server
    let limit: Int32 = snapshot.servers[server].limit
    return waited > span && limit > 0 && hasQueue(snapshot.servers[server].pool)
      && shared.serverLoads[server].connections.load(ordering: .relaxed) >= limit
  }

  /// A response would keep the connection lingering, so it is reset.
  private mutating func shed(_ index: ClientIndex, _ client: Client) {
    let carrier: ClientIndex = client.pointee.carrier
    counters.listeners[Int(client.pointee.listener)].refused.increase()
    client.pointee.exchange.notes.ending = .bodyShed
    closeClient(index, client, abortively: true)
    guard carrier.exists, clients[carrier].pointee.session?.ownedCount == 0 else { return }
    closeClient(carrier, clients[carrier], abortively: false)
  }

  private static func isShort(used: Int, of limit: Int) -> Bool { (limit - used) * reserveShare < limit }

  private var connectionsAreShort: Bool { Self.isShort(used: clients.usedCount - streamCount, of: connectionCapacity) }
  private var streamsAreShort: Bool { Self.isShort(used: streamCount, of: streamCapacity) }

  private func isShort(listener: Int) -> Bool {
    Self.isShort(
      used: shared.listenerConnections[listener].load(ordering: .relaxed),
      of: snapshot.listeners[listener].maximumConnections)
  }

  private func hasQueue(_ pool: PoolSlot) -> Bool { shared.poolQueues[pool].all.load(ordering: .relaxed) > 0 }
}
