// Bytes passed on both ways without a look: TCP mode, and what follows a 101. Half-closes are passed on, a slow reader
// stops the other side, a reset on one side is a reset on the other.

internal import Balancing
internal import Kernel
internal import Primitives

private enum Passed {
  /// All that was there; more may come.
  case drained
  /// The receiver does not take more now.
  case waits
  /// There is more, but others get their turn first.
  case interrupted
  /// The sender's end has been passed on.
  case finished
  /// The sender was cut off. The reset that tells so would destroy bytes that are still on their way to the receiver.
  case delivers
  case senderFailed
  case receiverFailed

  var isFailure: Bool { self == .senderFailed || self == .receiverFailed }
}

extension Transport {
  /// Whether `peerClosed` stands for a regular end. After our own end, a reset is reported in the same way.
  fileprivate var endsWithFIN: Bool { isPlainSocket && !isOver && !hasShutDown }
}

extension Worker {
  // MARK: TCP mode

  /// A client of a TCP listener: the server may speak first, so it is connected at once. `name` is that of a ClientHello.
  mutating func openTunnel(_ index: ClientIndex, _ client: Client, name: String) {
    beginExchange(client)
    let listener = Int(client.pointee.listener)
    counters.listeners[listener].requests.increase()
    changePhase(of: client, by: .tunnelBegan)
    noteTunnel(client)
    watch(index, client)
    if !client.pointee.isOpen { return }
    client.pointee.exchange.pool = pool(of: client, name: name)
    if !client.pointee.exchange.pool.exists {
      counters.listeners[listener].refused.increase()
      client.pointee.exchange.notes.ending = .refused
      closeClient(index, client, abortively: true)
      return
    }
    addRetryCredit(client.pointee.exchange.pool)
    connectTunnel(index, client)
  }

  /// `failed`: the pool of a server that has failed this client; `nobody`: none has. `again`: the server to try after a pause if
  /// there is no other.
  private mutating func connectTunnel(
    _ index: ClientIndex, _ client: Client, failed pool: PoolSlot = .nobody, isFree: Bool = true,
    again: ServerSlot = .nobody
  ) {
    let (server, cause) = chooseWithStandIns(client)
    let isQueued = !server.exists && cause.isFull && enqueue(index, client, forCookieServer: false)
    if pool.exists && (server.exists || isQueued) {
      if !isFree { payForRetry(client, pool) }
      noteRetry(client, pool: pool)
    }
    if server.exists {
      openTunnel(index, client, to: server)
    } else if !isQueued && again.exists {
      client.pointee.exchange.pool = pool
      _ = pause(index, client, before: again)
    } else if !isQueued {
      if cause.isFull { noteQueueFull(client) }
      refuseTunnel(index, client)
    }
  }

  @inline(never)
  mutating func refuseTunnel(_ index: ClientIndex, _ client: Client) {
    counters.listeners[Int(client.pointee.listener)].refused.increase()
    if client.pointee.exchange.notes.ending == .none { client.pointee.exchange.notes.ending = .noServer }
    closeClient(index, client, abortively: true)
  }

  mutating func openTunnel(_ index: ClientIndex, _ client: Client, to server: ServerSlot) {
    let found = connect(index, client, to: server, reuse: .none)
    if found == .full {
      if !enqueue(index, client, forCookieServer: false) { queueIsFull(index, client) }
      return
    }
    guard case .upstream = found else {
      tunnelConnectFailed(
        index, client, server, found == .refused ? .refused : .connect, isOurFault: found == .exhausted)
      return
    }
    counters.servers[server].requests.increase()
    timers.set(index, tick &+ snapshot.pools[snapshot.servers[server].pool].connect)
  }

  /// Nothing has been sent yet, so another server may have the client, where the pool's retry says so.
  @inline(never)
  mutating func tunnelConnectFailed(
    _ index: ClientIndex, _ client: Client, _ server: ServerSlot, _ failure: ServerFailure, isOurFault: Bool = false
  ) {
    let upstream = client.pointee.upstream
    if upstream.exists { releaseServer(upstream, upstreams[upstream], reuse: false) }
    if !isOurFault { noteFailure(client, of: server, failure) }
    let pool = snapshot.servers[server].pool
    if snapshot.pools[pool].terms.hasOneWriter { return awaitWriter(index, client) }
    let action = decideRetry(.connectFailed(isRefused: failure == .refused), client, pool)
    let isFree = action == .otherServer(isFree: true) || action == .otherServerOrPause(isFree: true)
    if action != .giveUp, action != .pause, client.pointee.exchange.tried.insert(server.offset),
      isFree || affordsRetry(client, pool)
    {
      if !action.mayPause { client.pointee.exchange.notes.ending = .none }
      connectTunnel(index, client, failed: pool, isFree: isFree, again: action.mayPause ? server : .nobody)
    } else if !action.mayPause || pause(index, client, before: server) == .declined {
      if client.pointee.exchange.notes.ending == .none { client.pointee.exchange.notes.ending = .connectFailed }
      closeClient(index, client, abortively: true)
    }
  }

  mutating func tunnelIsConnected(_ index: ClientIndex, _ client: Client) {
    let server: ServerSlot = upstreams[client.pointee.upstream].pointee.server
    if isReplaced(server) { return tunnelConnectFailed(index, client, server, .connect, isOurFault: true) }
    relay(index, client)
  }

  /// Whether the server may have no TCP session now, because backups take its clients.
  private func isReplaced(_ server: ServerSlot) -> Bool {
    let record: UnsafePointer<ServerRecord> = snapshot.servers.at(server)
    return record.pointee.place >= 0 && snapshot.pools.at(record.pointee.pool).pointee.terms.fencesReplacedServers
      && tables[record.pointee.pool].isReplaced(Int(record.pointee.place))
  }

  /// Calls of gRPC may last as long as tunnels, so they end too.
  mutating func resetTunnels(to server: ServerSlot) {
    for index in upstreams.indices where upstreams[index].pointee.server == server {
      let (upstream, place) = (upstreams[index], upstreams[index].pointee.client)
      let isCall = upstream.pointee.stream.http2 != nil && clients[place].pointee.exchange.isCall
      guard isCall || upstream.pointee.phase == .tunnel else { continue }
      clients[place].pointee.exchange.notes.ending = .tunnelServerDown
      if isCall { endCall(place, clients[place]) } else { closeClient(place, clients[place], abortively: true) }
    }
  }

  /// `on_failback: reset` ends all that clients have with a backup, once a regular server takes clients. With `on_down: reset`
  /// too, a TCP session ends as well when backups replace its server, also after a drain.
  mutating func resetFencedServers() {
    for index in upstreams.indices where upstreams[index].pointee.isOpen && upstreams[index].pointee.client.exists {
      let (upstream, place): (Upstream, ClientIndex) = (upstreams[index], upstreams[index].pointee.client)
      let server: UnsafePointer<ServerRecord> = snapshot.servers.at(upstream.pointee.server)
      let client: Client = clients[place]
      let isLeftBehind: Bool =
        upstream.pointee.phase == .tunnel && isReplaced(upstream.pointee.server)
        && !snapshot.listeners[Int(client.pointee.listener)].isHTTP
      let isFenced: Bool = server.pointee.place >= 0 && tables[server.pointee.pool].isFenced(Int(server.pointee.place))
      guard isLeftBehind || isFenced else { continue }
      switch upstream.pointee.phase {
      case .closed, .idle, .carrier: break
      case .pinned: pinnedIsOver(upstream)
      case .connecting, .head, .body, .answered, .tunnel:
        client.pointee.exchange.notes.ending = isFenced ? .failback : .tunnelServerDown
        if client.pointee.exchange.isCall {
          endCall(place, client)
        } else {
          closeClient(place, client, abortively: true)
        }
      }
    }
  }

  // MARK: Passing on

  /// Passes on what is there, both ways.
  @inline(never)
  mutating func relay(_ index: ClientIndex, _ client: Client) {
    let server = client.pointee.upstream
    if !server.exists || upstreams[server].pointee.phase != .tunnel { return }
    let upstream = upstreams[server]
    if !writerLeases.isEmpty && !mayRelay(to: upstream.pointee.server) { return endExpiredWriterLeases() }
    var upCount = 0
    var downCount = 0
    var spliced = 0
    // Protocols behind a 101 mark their own end, and browsers send no close_notify.
    let tellsCuts = !snapshot.listeners[Int(client.pointee.listener)].isHTTP
    let serverHasSent = upstream.pointee.stream.mayRead
    let up = pass(&client.pointee.stream, &upstream.pointee.stream, &upCount, &spliced, tellsCuts)
    let down =
      up.isFailure ? up : pass(&upstream.pointee.stream, &client.pointee.stream, &downCount, &spliced, tellsCuts)
    if spliced > 0 { counters.listeners[Int(client.pointee.listener)].spliced.add(UInt64(spliced)) }
    if upCount > 0 || downCount > 0 { noteRelayed(client, up: upCount, down: downCount) }
    if up.isFailure || down.isFailure {
      let isClients = up.isFailure ? up == .senderFailed : down == .receiverFailed
      client.pointee.exchange.notes.ending = isClients ? .tunnelClientReset : .tunnelServerReset
      closeClient(index, client, abortively: true)
      return
    }
    if up == .finished && down == .finished {
      client.pointee.exchange.notes.ending = .tunnelEnded
      closeClient(index, client, abortively: false)
      return
    }
    if serverHasSent { upstream.pointee.stream.acknowledge() }
    client.pointee.stream.acknowledge()
    if !client.pointee.exchange.deliversBeforeReset { client.pointee.idleSince = tick }
    client.pointee.exchange.deliversBeforeReset = up == .delivers || down == .delivers
    // No event tells of the delivery. The looks become rarer while it takes long.
    let look = 1 + (tick &- client.pointee.idleSince) / 4
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    let idle = (up == .finished || down == .finished ? listener.pointee.halfClosed : nil) ?? listener.pointee.tunnel
    timers.set(index, tick &+ (client.pointee.exchange.deliversBeforeReset ? look : idle))
    if (up == .interrupted || down == .interrupted) && !client.pointee.stream.isDeferred {
      client.pointee.stream.isDeferred = true
      deferUntilAfterBatch(EventToken(index, client))
    }
  }

  /// `count` grows by what was taken from the sender, `spliced` by what of it was not copied.
  private mutating func pass(
    _ sender: inout Transport, _ receiver: inout Transport, _ count: inout Int, _ spliced: inout Int, _ tellsCuts: Bool
  ) -> Passed {
    if !receiver.output.isEmpty {
      if !receiver.flush(&buffers) { return .receiverFailed }
      if !receiver.output.isEmpty { return .waits }
    }
    if !sender.input.isEmpty {
      let held = sender.takeInput(receiveStart, &buffers)
      count &+= held
      if !receiver.write(receiveStart, held, &buffers) { return .receiverFailed }
      if !receiver.output.isEmpty { return .waits }
    }
    var turn = 0
    while sender.mayRead {
      turn &+= Self.bodyShare
      if turn > Self.largestTurn { return .interrupted }
      if sender.isSpliced(to: receiver) && pipe.isOpen {
        switch splice(&sender, &receiver, limit: room(for: sender)) {
        case .bytes(let moved):
          count &+= moved
          spliced &+= moved
          if !receiver.output.isEmpty { return .waits }
          continue
        case .nothing: break
        case .senderFailed: return .senderFailed
        case .receiverFailed(let taken):
          count &+= taken
          return .receiverFailed
        }
      }
      let room = room(for: sender)
      switch sender.read(into: receiveStart, room: room, &buffers) {
      case .bytes(let received):
        count &+= received
        let isLast = sender.peerClosed && received < room && sender.endsWithFIN && receiver.tls == nil
        guard
          isLast
            ? receiver.sendStart(receiveStart, received, &buffers) : receiver.write(receiveStart, received, &buffers)
        else { return .receiverFailed }
        sender.growWindow(readCount: received, largest: Self.largestWindow)
        sender.keepPace(with: receiver)
        if !receiver.output.isEmpty { return .waits }
      case .blocked: return .drained
      case .ended: break
      case .failed: return .senderFailed
      }
    }
    if !sender.hasEnded { return .drained }
    let isCut = sender.isCut && tellsCuts
    // A plain receiver would take a FIN for the regular end.
    if isCut && receiver.tls == nil { return receiver.isOver || receiver.isDelivered ? .senderFailed : .delivers }
    // The other direction has finished, so the close that follows sends the FIN.
    if sender.hasShutDown && sender.output.isEmpty && receiver.hasEnded && receiver.isPlainSocket { return .finished }
    receiver.shutDown(&buffers, isWhole: !isCut)
    return receiver.output.isEmpty ? .finished : .waits
  }
}
