// What happens when time is up. A client's connection has one deadline at a time; which one it is follows from what the
// connection is waiting for.

internal import HTTP2
internal import Kernel
internal import Primitives

extension Worker {
  static let second: Tick = 1_000_000_000 / Tick(TimerWheel.tickNanoseconds)
  /// How long a server goes on for a client that has ended its direction: perhaps it still reads.
  static let patienceAfterClientEnded = second
  /// A client that moves less than this in a body's or an idle connection's time is too slow. Worker+SlowBodies.swift has the exception.
  static let leastProgress: Int32 = 1024
  /// More than this is hardly on its way at a time to a server that takes it at once.
  private static let largestFlight: Int32 = 256 * 1024

  /// Notes that the client has moved `count` bytes; puts its deadline off by `span` when they are enough, or when nothing
  /// is left to move.
  @inline(__always)  // once per read of a body
  mutating func noteProgress(_ index: ClientIndex, _ client: Client, _ count: Int, isLast: Bool, span: Tick) {
    let progress = client.pointee.progress &+ Int32(truncatingIfNeeded: min(count, Int(Self.leastProgress)))
    if progress < Self.leastProgress && !isLast {
      client.pointee.progress = progress
      return
    }
    client.pointee.progress = 0
    timers.set(index, tick &+ span)
  }

  /// The same for bytes of a request's body. Any message keeps a call of gRPC alive.
  @inline(__always)  // once per read of a body
  mutating func noteBodyProgress(_ index: ClientIndex, _ client: Client, _ count: Int) {
    client.pointee.exchange.serverHasExtraTime = false
    let isEnough = client.pointee.phase == .waiting || client.pointee.exchange.isCall
    if !isEnough { return noteUnfinishedBody(index, client, count) }
    noteProgress(index, client, count, isLast: true, span: bodySpan(client))
  }

  /// The whole request has been read, or its answer flows already: from here the server's time runs, unless we still have
  /// to send.
  @inline(__always)
  mutating func awaitAnswer(_ index: ClientIndex, _ client: Client) {
    if client.pointee.phase != .waiting && !client.pointee.exchange.headIsSent { return }
    let time =
      client.pointee.exchange.isCall && client.pointee.exchange.headIsSent
      ? snapshot.listeners[Int(client.pointee.listener)].tunnel : snapshot.pools[client.pointee.exchange.pool].response
    // Who has ended its direction may have gone: another server gets no more time for it than the one before.
    let hasEnded =
      client.pointee.stream.peerClosed && client.pointee.phase == .waiting
      && (client.pointee.exchange.notes.retryCount > 0
        || client.pointee.exchange.layers?.pointee.auth ?? AuthState.none != AuthState.none)
      && !client.pointee.exchange.headIsSent
    // The server may wait for the rest of a broken body, which never comes.
    let isShort: Bool = hasEnded || client.pointee.exchange.bodyIsBroken
    timers.set(index, tick &+ (isShort ? min(time, Self.patienceAfterClientEnded) : time))
  }

  /// The body is read: the client's time runs, or the server's to say that the body is wanted.
  mutating func awaitBody(_ index: ClientIndex, _ client: Client) {
    client.pointee.stream.acknowledge()
    client.pointee.idleSince = tick
    timers.set(index, tick &+ bodySpan(client))
  }

  /// Whether a server that closes now may do so because its client kept it waiting, for a second or more: for its body, or
  /// until it took what there was of the answer. Who fails by himself is hardly that late.
  func keptWaiting(_ index: ClientIndex, _ client: Client, _ upstream: Upstream) -> Bool {
    let exchange = client.pointee.exchange
    if exchange.wasHeldUp || exchange.heldSince != 0 && tick >= exchange.heldSince &+ Self.second { return true }
    if client.pointee.phase != .body || serverOutputWaits(upstream) { return false }
    if mayBeSlow(client) && tick >= client.pointee.idleSince &+ Self.second { return true }
    let deadline = timers.deadline(index)
    return deadline != TimerWheel.never && tick &+ bodySpan(client) >= deadline &+ Self.second
  }

  private func bodySpan(_ client: Client) -> Tick {
    if client.pointee.exchange.isCall { return snapshot.listeners[Int(client.pointee.listener)].tunnel }
    return client.pointee.exchange.awaitsContinue
      ? snapshot.pools[client.pointee.exchange.pool].response
      : snapshot.listeners[Int(client.pointee.listener)].clientBody
  }

  mutating func expireDeadlines() {
    while true {
      let timer = timers.nextExpired(tick)
      if timer < 0 { return }
      progress.advance()
      if Int(timer) < clients.capacity {
        clientIsLate(ClientIndex(timer), clients[ClientIndex(timer)])
      } else {
        let index = UpstreamIndex(Int(timer) - clients.capacity)
        switch upstreams[index].pointee.phase {
        case .idle: dropIdle(index, upstreams[index])
        case .pinned: pinnedIsOver(upstreams[index])
        case .closed, .connecting, .head, .body, .answered, .tunnel, .carrier: break
        }
      }
    }
  }

  @inline(never)
  private mutating func clientIsLate(_ index: ClientIndex, _ client: Client) {
    if client.pointee.waitingPlace != .nowhere {
      waitedTooLong(index, client)
      return
    }
    switch client.pointee.phase {
    case .closed: break
    case .carrier: carrierIsLate(index, client)
    case .head where client.pointee.stream.http2?.hasHead == false:
      // No other frame can come before the end of a header block.
      dropCarrier(client.pointee.carrier, .headLate)
    case .head:
      if !client.pointee.stream.output.isEmpty {
        // The end of the last answer still waits for the client: without it, only a reset says the truth.
        if !clientTakes(index, client) { closeClient(index, client, abortively: true) }
      } else if client.pointee.headHasBegun {
        client.pointee.keepsAlive = false
        client.pointee.headHasBegun = false
        beginExchange(client)
        noteCutOffHead(client)
        counters.listeners[Int(client.pointee.listener)].refused.increase()
        answer(index, client, status: 408, "the request's headers did not arrive in time")
      } else {
        closeClient(index, client, abortively: false)
      }
    case .body, .waiting:
      if case .hashing = client.pointee.exchange.layers?.pointee.auth {
        return resumeAfterAuth(index, client, as: .timedOut)
      }
      if client.pointee.upstream.exists { exchangeIsLate(index, client) } else { endPause(index, client) }
    case .tunnel where !client.pointee.upstream.exists: endPause(index, client)
    case .tunnel:
      let server = client.pointee.upstream
      if server.exists && upstreams[server].pointee.phase == .connecting {
        client.pointee.exchange.notes.ending = .connectLate
        tunnelConnectFailed(index, client, upstreams[server].pointee.server, .connect)
      } else if client.pointee.exchange.deliversBeforeReset
        && tick &- client.pointee.idleSince < snapshot.listeners[Int(client.pointee.listener)].tunnel
      {
        relay(index, client)
      } else {
        client.pointee.exchange.notes.ending = .tunnelIdle
        closeClient(index, client, abortively: true)
      }
    case .hello, .handshake: handshakeIsLate(index, client)
    case .file: fileIsLate(index, client)
    case .closing: if !clientTakes(index, client) { closeClient(index, client, abortively: true) }
    case .lingering, .proxyHeader: closeClient(index, client, abortively: false)
    }
  }

  private mutating func exchangeIsLate(_ index: ClientIndex, _ client: Client) {
    let server = client.pointee.upstream
    precondition(server.exists, "a request is with a server until it is answered")
    let upstream = upstreams[server]
    if upstream.pointee.phase == .connecting {
      client.pointee.exchange.notes.ending = .connectLate
      serverFailed(server, upstream, .connect)
      return
    }
    if !client.pointee.stream.output.isEmpty {
      if clientTakes(index, client) { return }
      // The client does not read.
      client.pointee.exchange.notes.ending = .clientStalled
      closeClient(index, client, abortively: true)
      return
    }
    if client.pointee.exchange.bodyIsBroken { return cutOff(index, client) }
    if upstream.pointee.phase == .answered {
      answeredIsLate(index, client, server, upstream)
      return
    }
    if client.pointee.phase == .waiting && client.pointee.stream.peerClosed && !client.pointee.exchange.headIsSent {
      closeClient(index, client, abortively: true)
      return
    }
    if client.pointee.phase == .body && !serverOutputWaits(upstream) {
      if client.pointee.exchange.awaitsContinue && !client.pointee.exchange.headIsSent {
        // Servers that know nothing of it wait for the body, as they may.
        answer(index, client, status: 504, "the server did not send 100 Continue in time")
        return
      }
      counters.listeners[Int(client.pointee.listener)].refused.increase()
      client.pointee.exchange.notes.ending = .bodyLate
      if client.pointee.exchange.headIsSent {
        cutOff(index, client)
      } else {
        answer(index, client, status: 408, "the request's body did not arrive in time")
      }
      return
    }
    let taken = upstream.pointee.stream.takeDelivered()
    if taken >= Self.leastProgress && (upstream.pointee.stream.undelivered > 0 || taken > Self.largestFlight) {
      client.pointee.exchange.serverHasExtraTime = false
      // It takes the body, slowly. Of a small one, or the end of one, that says nothing: it was on its way.
      if client.pointee.phase == .body { awaitBody(index, client) } else { awaitAnswer(index, client) }
      return
    }
    // A server that takes nothing has its own timeout, where that is longer than the client's.
    let (response, waited) = (snapshot.pools[client.pointee.exchange.pool].response, bodySpan(client))
    if client.pointee.phase == .body, response > waited, !client.pointee.exchange.serverHasExtraTime {
      client.pointee.exchange.serverHasExtraTime = true
      return timers.set(index, tick &+ response &- waited)
    }
    serverFailed(server, upstream, .timedOut)
  }

  /// Whether a client that is late takes what it gets all the same, and has more time.
  mutating func clientTakes(_ index: ClientIndex, _ client: Client) -> Bool {
    if client.pointee.stream.takeDelivered() < Self.leastProgress && !waitsItsTurn(client) {
      if let carrier = carrier(of: client) { beginFarewell(client.pointee.carrier, carrier) }
      return false
    }
    timers.set(index, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle)
    return true
  }

  // MARK: Ending

  /// Between two looks for idle clients while the worker stops.
  private static let idleLookInterval = TimeSpan.milliseconds(20)

  /// Takes what waits in the queues, closes the listening sockets, and lets what is connected finish.
  mutating func beginStop(_ deadline: Instant) {
    stopDeadline = min(deadline, stopDeadline ?? .distantFuture)
    stopPatience = Self.patience(within: deadline - now)
    for place in 0..<listening.count { stopListening(place) }
    hurryLingering()
  }

  /// Clients that were busy a moment ago have their next request on its way, perhaps: they are let go with its answer.
  private mutating func closeIdleForStop() {
    if now < nextIdleLook { return }
    nextIdleLook = now + Self.idleLookInterval
    for index in clients.indices {
      let client = clients[index]
      if client.pointee.phase == .carrier { letGo(index, client, patience: stopPatience) }
      guard client.pointee.isOpen, isBetweenRequests(client), isLeftAlone(client, for: stopPatience) else { continue }
      closeClient(index, client, abortively: false)
    }
  }

  /// Or before the first.
  func isBetweenRequests(_ client: Client) -> Bool {
    (client.pointee.phase == .head || client.pointee.phase == .hello) && !client.pointee.headHasBegun
      && client.pointee.stream.output.isEmpty && client.pointee.stream.input.isEmpty && !client.pointee.carrier.exists
  }

  /// Whether there is nothing left to wait for.
  mutating func isStopped() -> Bool {
    guard let stopDeadline else { return false }
    if now >= stopDeadline { abortClients() } else { closeIdleForStop() }
    return clients.usedCount == 0
  }

  /// What is not finished ends with a reset, never as if it were whole.
  @inline(never)
  private mutating func abortClients() {
    for index in clients.indices where clients[index].pointee.isOpen {
      let client = clients[index]
      let isWhole =
        client.pointee.phase == .lingering
        || isBetweenRequests(client) && !client.pointee.stream.hasInput
      if client.pointee.session != nil { endSession(client, .stopped) }
      if client.pointee.exchange.notes.isUnderWay && client.pointee.exchange.notes.ending == .none {
        client.pointee.exchange.notes.ending = .stopped
      }
      closeClient(index, client, abortively: !isWhole)
    }
  }
}
