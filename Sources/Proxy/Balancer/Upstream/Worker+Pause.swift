// The wait before another attempt to connect to the same server, which may be restarting. A pausing client has no upstream
// connection and is in no queue; its deadline ends the pause.

internal import Balancing

extension Worker {
  /// Declines if the request is no longer held.
  @inline(never)
  mutating func pause(_ index: ClientIndex, _ client: Client, before server: ServerSlot) -> Handling {
    if client.pointee.phase != .tunnel && client.pointee.exchange.request.isEmpty { return .declined }
    let pool = client.pointee.exchange.pool
    // An attempt that timed out has waited already.
    let span = client.pointee.exchange.notes.ending == .connectLate ? 1 : snapshot.pools[pool].terms.retryPause
    noteRetry(client, pool: pool)
    client.pointee.lastServer = server
    client.pointee.exchange.tried = TriedServers()
    client.pointee.exchange.notes.serverFailures = ServerFailures()
    client.pointee.exchange.bodyIsDropped = false
    timers.set(index, tick &+ span)
    return .taken
  }

  /// The client goes to its server again, or to another if checks, an operator or a reload have taken that one out.
  @inline(never)
  mutating func endPause(_ index: ClientIndex, _ client: Client) {
    precondition(client.pointee.exchange.retries.hasFailedToConnect, "only a pause leaves a request without a server")
    let (pool, last) = (client.pointee.exchange.pool, client.pointee.lastServer)
    // As in the queue, the bytes of a client that has left must not reach a later writer.
    if snapshot.pools[pool].terms.hasOneWriter, client.pointee.stream.peerClosed {
      client.pointee.exchange.notes.ending = .leftQueue
      return closeClient(index, client, abortively: false)
    }
    let place = last.exists && !snapshot.pools[pool].terms.hasOneWriter ? place(of: last, in: pool) : -1
    if place >= 0, tables[pool].takesSticky(place, now), !(snapshot.pools[pool].terms.isLeased && hasLostLease(pool)) {
      if client.pointee.phase == .tunnel { return openTunnel(index, client, to: last) }
      return sendAndReadOn(index, client, to: last)
    }
    let (server, cause) = chooseWithStandIns(client)
    if !cause.isFull { return leadOn(index, client, server, cause) }
    // The attempts to connect to a writer count against the queue's timeout.
    let hasWaited: Bool = snapshot.pools[pool].terms.hasOneWriter
    if hasWaited { client.pointee.waitingSince = client.pointee.exchange.notes.began }
    guard enqueue(index, client, forCookieServer: cause == .cookieFull) else { return queueIsFull(index, client) }
    if hasWaited { counters.pools[pool].queued.increase() }
  }
}
