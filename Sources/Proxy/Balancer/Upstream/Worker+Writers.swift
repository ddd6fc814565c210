// Pools with `balance: one`. A worker has connections only to a server for which it has a lease, and all other clients wait.

internal import Balancing
internal import Kernel
internal import Primitives

struct WriterLease: Sendable {
  let pool: PoolSlot
  let server: ServerSlot
  /// On the boot clock.
  let until: Instant
}

extension Worker {
  /// Between two attempts to connect to a writer, which may be restarting.
  private static let writerPause: Tick = 6

  /// `serial` changes with every writer, and is confirmed once the former writers have no connection.
  @inline(never)
  mutating func take(_ leases: [WriterLease], serial: UInt64) {
    let time: Instant = Clock.boot
    let before: [WriterLease] = exchange(&writerLeases, with: leases.filter { time < $0.until })
    if before.contains(where: { !hasLease(for: $0.server, at: time) }) { leaveFormerWriters() }
    if waitingCount > 0 { for lease in writerLeases { queueIsDue(lease.pool) } }
    if exchange(&writerSerial, with: serial) != serial { reports.post(.writersTaken(serial: serial), from: index) }
  }

  /// A reset also discards the bytes that the kernel would still send when a partition heals.
  @inline(never)
  mutating func endExpiredWriterLeases() {
    let time: Instant = Clock.boot
    if writerLeases.contains(where: { time >= $0.until }) { take(writerLeases, serial: writerSerial) }
  }

  /// The process may have been stopped since the last batch of events, so the clock is read for each transfer.
  @inline(never)
  func mayRelay(to server: ServerSlot) -> Bool {
    !snapshot.pools[snapshot.servers[server].pool].terms.hasOneWriter || hasLease(for: server, at: Clock.boot)
  }

  @inline(never)
  func chooseWriter(in pool: PoolSlot, isWaiting: Bool) -> (server: ServerSlot, cause: ChoiceCause) {
    guard let server: ServerSlot = writerLeases.first(where: { $0.pool == pool })?.server,
      case let place = place(of: server, in: pool), place >= 0, tables[pool].availability(place) == .up,
      hasRoom(server), isWaiting || !othersWait(pool)
    else { return (.nobody, .allFull) }
    return (server, .algorithm)
  }

  /// The client has no server, and has sent nothing to any. It tries again until the queue's time is over.
  @inline(never)
  mutating func awaitWriter(_ index: ClientIndex, _ client: Client) {
    let waited: Int64 = (now.nanoseconds - client.pointee.exchange.notes.began) / TimerWheel.tickNanoseconds
    guard waited < Int64(snapshot.pools[client.pointee.exchange.pool].terms.queueTimeout) else {
      return refuseTunnel(index, client)
    }
    // The pause outlives a reload that gives the pool another algorithm.
    _ = client.pointee.exchange.retries.handle(.connectFailed(isRefused: true), RetryState.Facts())
    client.pointee.exchange.notes.serverFailures = ServerFailures()
    noteRetry(client, pool: client.pointee.exchange.pool)
    timers.set(index, tick &+ Self.writerPause)
  }

  /// Resets the connections to servers without a lease. A client that is still connecting waits for the next writer instead.
  @inline(never)
  mutating func leaveFormerWriters() {
    for index in upstreams.indices where upstreams[index].pointee.isOpen && upstreams[index].pointee.client.exists {
      let (upstream, place): (Upstream, ClientIndex) = (upstreams[index], upstreams[index].pointee.client)
      guard upstream.pointee.phase != .carrier, clients[place].pointee.phase == .tunnel,
        !mayRelay(to: upstream.pointee.server)
      else { continue }
      clients[place].pointee.exchange.notes.ending = .writerChanged
      if upstream.pointee.phase == .connecting {
        releaseServer(index, upstream, reuse: false, abortively: true)
        awaitWriter(place, clients[place])
      } else {
        closeClient(place, clients[place], abortively: true)
      }
    }
  }

  private func hasLease(for server: ServerSlot, at time: Instant) -> Bool {
    writerLeases.contains { $0.server == server && time < $0.until }
  }
}
