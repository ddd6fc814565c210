// Clients' connections: accepted, woken by events. Worker+Closing.swift has their end.

internal import Control
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives
internal import ProxyProtocol
internal import Routing
internal import Synchronization

typealias Client = UnsafeMutablePointer<ClientConnection>

extension Worker {
  /// Connections taken from one listener before others get their turn.
  private static let largestAcceptBurst = 64
  /// Connections taken from one listener when its queue has to be empty afterwards: a usual `somaxconn`.
  static let largestQueue = 4096

  // MARK: Accepting

  mutating func acceptClients(_ place: Int) { _ = acceptClients(place, atMost: Self.largestAcceptBurst) }

  /// Whether the queue is empty now.
  mutating func acceptClients(_ place: Int, atMost limit: Int) -> Bool {
    var count = 0
    while true {
      if listening[place].raw < 0 { return true }
      if count == limit { return false }
      count &+= 1
      var peer = SocketAddress()
      let raw = StreamSocket.accept(listening[place].raw, &peer)
      if raw < 0 {
        // Out of descriptors: the connection stays in the queue; idle ones are given up so that it has a chance.
        if StreamSocket.isOutOfDescriptors(raw) {
          shared.shortages.note(.descriptors, now: now)
          giveUpIdle()
        }
        return Int(raw) == StreamSocket.wouldBlock
      }
      if blocks != nil, resetIfBlocked(raw, from: peer.address, at: listening[place].use) == .taken { continue }
      admit(raw, peer, listening[place])
    }
  }

  private mutating func admit(_ raw: Int32, _ peer: SocketAddress, _ place: ListeningPlace) {
    let listener = place.use.listener
    let record = snapshot.listeners[Int(listener)]
    counters.listeners[Int(listener)].accepted.increase()
    let open = shared.listenerConnections[Int(listener)].wrappingAdd(1, ordering: .relaxed).newValue
    let address = peer.address
    // Behind a proxy everybody comes from one address until its header has been read.
    let limit = place.use.startsWithProxyHeader ? 0 : record.maximumConnectionsPerSource
    var refusal: StaticString?
    if open > record.maximumConnections {
      refusal = "this listener has reached its connection limit"
      shared.shortages.note(.listenerConnections, slot: Int(listener), limit: record.maximumConnections, now: now)
    } else if limit > 0 && !shared.sources.admit(address, listener: listener, limit: limit) {
      refusal = "your address has reached its connection limit"
    }
    let index = refusal == nil ? takeConnectionPlace() : .nobody
    if !index.exists {
      if refusal == nil { shared.shortages.note(.threadConnections, limit: connectionCapacity, now: now) }
      if refusal == nil && limit > 0 { shared.sources.release(address, listener: listener) }
      refuse(
        raw, peer, listener, record.isHTTP && !place.use.endsTLS,
        refusal ?? "this node has reached its connection limit")
      return
    }
    if snapshot.countsForProxies {
      counters.listenerTraffic[Int(listener)].raise(.highestConnections, to: UInt64(clamping: open))
    }
    let client = clients[index]
    changePhase(of: client, by: .opened)
    client.pointee.listener = listener
    client.pointee.address = address
    client.pointee.port = peer.port
    client.pointee.localPort = place.use.port
    client.pointee.isCountedBySource = limit > 0
    client.pointee.stream.descriptor = raw
    client.pointee.stream.mayRead = true
    client.pointee.idleSince = tick
    if handover.hasAddresses { noteLeaving(client) }
    client.pointee.endsTLS = place.use.endsTLS
    timers.set(index, tick &+ record.requestHead)
    // TCP_DEFER_ACCEPT: the first bytes are there already.
    if let senders = place.use.senders {
      awaitProxyHeader(index, client, from: Int(senders))
    } else {
      noteTrust(client)
      if beginWithoutRequest(index, client) == .declined { readClient(index, client) }
    }
    guard client.pointee.isOpen && client.pointee.stream.descriptor == raw else { return }
    if client.pointee.phase == .waiting && client.pointee.stream.output.isEmpty {
      // The answer is the next thing to happen, and often the last.
      unwatched.append(EventToken(index, client))
    } else {
      watch(index, client)
    }
  }

  @inline(never)
  private mutating func awaitProxyHeader(_ index: ClientIndex, _ client: Client, from senders: Int) {
    let all = snapshot.listeners[Int(client.pointee.listener)].proxySenders
    changePhase(of: client, by: .proxyHeaderExpected)
    guard senders < all.count, all[senders].contains(where: { $0.contains(client.pointee.address) }) else {
      let count: Int = max(0, StreamSocket.receive(client.pointee.stream.descriptor, scratch, 6))
      shared.unlistedSenders.note(
        client.pointee.address, port: client.pointee.localPort, first: .init(start: scratch, count: count), now: now)
      return dropRefused(index, client, .refused)
    }
    readClient(index, client)
  }

  mutating func takeConnectionPlace() -> ClientIndex {
    clients.usedCount &- streamCount < connectionCapacity ? clients.take() : .nobody
  }

  /// Takes a connection that begins with a ClientHello or as a tunnel.
  private mutating func beginWithoutRequest(_ index: ClientIndex, _ client: Client) -> Handling {
    let listener = Int(client.pointee.listener)
    if !snapshot.listeners[listener].isHTTP && !client.pointee.endsTLS
      && snapshot.listeners[listener].tls?.pointee.requiresCertificates == true
    {
      dropRefused(index, client, .certificateMissing)
      return .taken
    }
    if client.pointee.endsTLS || snapshot.listeners[listener].routesByName {
      changePhase(of: client, by: .helloExpected)
      readHello(index, client)
      return .taken
    }
    if snapshot.listeners[listener].isHTTP { return .declined }
    openTunnel(index, client, name: "")
    return .taken
  }

  @inline(__always)  // once per connection
  func noteTrust(_ client: Client) {
    client.pointee.isTrusted = false
    for set in snapshot.listeners[Int(client.pointee.listener)].trusted where set.contains(client.pointee.address) {
      client.pointee.isTrusted = true
    }
  }

  /// Takes a PROXY header from the receive area, of which `count` bytes have arrived.
  @inline(never)
  mutating func takeProxyHeader(_ index: ClientIndex, _ client: Client, _ count: Int) -> Reading {
    switch ProxyHeader.parse(receiveStart, count: count) {
    case .incomplete:
      if client.pointee.stream.hasEnded {
        closeClient(index, client, abortively: false)
        return .closed
      }
      client.pointee.stream.hold(receiveStart, count, &buffers)
      return client.pointee.stream.mayRead ? .goesOn : .stops
    case .fault:
      // Whoever sent this is no proxy, or one gone wrong: an answer would not be understood.
      dropRefused(index, client, .malformed)
      return .closed
    case .complete(let header):
      if let source = header.source {
        client.pointee.address = source.address
        client.pointee.port = source.port
        if blocks != nil, resetIfBlocked(index, client) == .taken { return .closed }
      }
      if let destination = header.destination { proxiedTo[index] = destination }
      client.pointee.isSecure = header.isSecure
      client.pointee.stream.holdNext(receiveStart + header.byteCount, count - header.byteCount, &buffers)
      changePhase(of: client, by: .proxyHeaderParsed)
      return welcome(index, client)
    }
  }

  /// A client of a proxy is known: from here on it is one like others.
  private mutating func welcome(_ index: ClientIndex, _ client: Client) -> Reading {
    let listener = client.pointee.listener
    let record = snapshot.listeners.baseAddress! + Int(listener)
    noteTrust(client)
    let limit = record.pointee.maximumConnectionsPerSource
    if limit > 0 {
      if !shared.sources.admit(client.pointee.address, listener: listener, limit: limit) {
        client.pointee.keepsAlive = false
        if record.pointee.isHTTP && !client.pointee.endsTLS {
          beginExchange(client)
          counters.listeners[Int(listener)].refused.increase()
          client.pointee.exchange.notes.ending = .connectionLimit
          let held = client.pointee.stream.input
          if !held.isEmpty && RequestMethod.isHead(held.bytes, count: held.count) {
            client.pointee.exchange.method = .head
          }
          answer(index, client, status: 503, "your address has reached its connection limit", retryAfterSeconds: 1)
        } else {
          dropRefused(index, client, .connectionLimit)
        }
        return client.pointee.reading(goesOn: false)
      }
      client.pointee.isCountedBySource = true
    }
    if beginWithoutRequest(index, client) == .taken { return client.pointee.reading(goesOn: false) }
    return client.pointee.stream.hasMore ? .goesOn : .stops
  }

  /// Closes a connection on which nobody would understand an answer.
  private mutating func dropRefused(_ index: ClientIndex, _ client: Client, _ ending: Ending) {
    noteDropped(client, ending)
    closeClient(index, client, abortively: true)
  }

  mutating func noteDropped(_ client: Client, _ ending: Ending) {
    let listener = client.pointee.listener
    counters.listeners[Int(listener)].refused.increase()
    noteRefusal(
      listener, client.pointee.address, client.pointee.port, ending, isHTTP: false, requestID: random.next(),
      bytesOut: 0)
  }

  private mutating func refuse(
    _ raw: Int32, _ peer: SocketAddress, _ listener: Int32, _ isHTTP: Bool, _ reason: StaticString
  ) {
    counters.listeners[Int(listener)].refused.increase()
    shared.listenerConnections[Int(listener)].wrappingSubtract(1, ordering: .relaxed)
    let requestID = random.next()
    var count = 0
    // Nothing more is on its way that closing would answer with a reset.
    var isWhole = !isHTTP
    if isHTTP {
      // Take the request that is there, so that closing does not destroy the answer; then one try to send.
      let received = StreamSocket.receive(raw, receiveArea, Self.headReadByteCount)
      count = LocalResponse.write(
        status: 503, reason: reason, date: date.text(), requestID: requestID, closes: true,
        withoutBody: RequestMethod.isHead(receiveArea, count: received), retryAfterSeconds: 1, to: scratch,
        capacity: scratchByteCount)
      _ = StreamSocket.send(raw, scratch, count)
      isWhole = received < Self.headReadByteCount && isWholeRequest(receiveArea, received)
    }
    noteRefusal(
      listener, peer.address, peer.port, .connectionLimit, isHTTP: isHTTP, requestID: requestID, bytesOut: count)
    if isWhole || !lingerRefused(raw, listener) { StreamSocket.close(raw) }
  }

  /// Registers the descriptor, once, for everything.
  mutating func watch(_ index: ClientIndex, _ client: Client) {
    if client.pointee.stream.isRegistered { return }
    let token = EventToken(index, client)
    do {
      try poller.add(
        client.pointee.stream.descriptor, .allEdges, token: token.rawValue)
      client.pointee.stream.isRegistered = true
    } catch {
      closeClient(index, client, abortively: true)
    }
  }

  /// Registers the clients whose answers have taken one to two ticks: from here on their going away is noticed.
  /// Server connections of that age get their keepalives.
  @inline(never)
  mutating func watchLate() {
    if tick == lastLateWatch { return }
    lastLateWatch = tick
    swap(&unwatched, &unwatchedBefore)
    for token in unwatched {
      if let client = client(for: token), client.pointee.isOpen { watch(token.client, client) }
      if let upstream = upstream(for: token) { beginKeepalives(upstream) }
    }
    unwatched.removeAll(keepingCapacity: true)
  }

  // MARK: Events

  @inline(__always)  // once per event
  mutating func clientIsReady(_ index: ClientIndex, _ client: Client, _ readiness: Readiness) {
    if readiness.isOver {
      // Where we have ended our direction, a hang-up may be the regular end with bytes before it.
      if !client.pointee.stream.hasShutDown {
        clientIsGone(index, client)
        return
      }
      client.pointee.stream.peerClosed = true
      client.pointee.stream.mayRead = true
    }
    if readiness.hasPeerClosed { client.pointee.stream.peerClosed = true }
    if readiness.isReadable { client.pointee.stream.mayRead = true }
    if readiness.isUrgent { client.pointee.stream.hasUrgentData = true }
    if readiness.isWritable && !client.pointee.stream.output.isEmpty {
      clientTakesMore(index, client)
      if !client.pointee.isOpen { return }
    } else if client.pointee.phase == .file {
      // What the client sends meanwhile must not hurry the disk.
      if !client.pointee.file.waitsForDisk { sendFile(index, client) }
      return
    }
    if !client.pointee.stream.mayRead && !(client.pointee.phase == .head && client.pointee.stream.inputIsUntried) {
      return
    }
    switch client.pointee.phase {
    case .head, .proxyHeader: readClient(index, client)
    case .carrier: readCarrier(index, client)
    case .hello: readHello(index, client)
    case .handshake: awaitTurn(index, client)
    case .body:
      if client.pointee.stream.peerClosed && client.pointee.waitingPlace != .nowhere {
        closeClient(index, client, abortively: false)
      } else {
        readClient(index, client)
      }
    case .waiting: if client.pointee.stream.peerClosed { clientHasEnded(client, index) }
    case .tunnel:
      if client.pointee.stream.peerClosed && client.pointee.waitingPlace != .nowhere {
        client.pointee.exchange.notes.ending = .leftQueue
        closeClient(index, client, abortively: false)
      } else {
        relay(index, client)
      }
    case .closed, .file: break
    // It may write all that it has before it reads.
    case .closing, .lingering: if !client.pointee.carrier.exists { linger(index, client) }
    }
  }

  mutating func goOnLater(_ index: ClientIndex, _ client: Client) {
    if client.pointee.stream.isDeferred { return }
    client.pointee.stream.isDeferred = true
    deferUntilAfterBatch(EventToken(index, client))
  }

  /// Output that had to wait may go on.
  @inline(never)
  private mutating func clientTakesMore(_ index: ClientIndex, _ client: Client) {
    let before = client.pointee.stream.output.count
    if !client.pointee.stream.flush(&buffers) {
      clientIsGone(index, client)
      return
    }
    let taken = before - client.pointee.stream.output.count
    if taken > 0 && client.pointee.phase != .tunnel && client.pointee.phase != .handshake
      && client.pointee.phase != .lingering && client.pointee.phase != .carrier
    {
      noteProgress(
        index, client, taken, isLast: client.pointee.stream.output.isEmpty,
        span: snapshot.listeners[Int(client.pointee.listener)].idle)
    }
    if !client.pointee.stream.output.isEmpty { return }
    switch client.pointee.phase {
    case .tunnel: relay(index, client)
    case .closing: finishClosing(index, client)
    case .file: sendFile(index, client)
    // The streams refill first. Frames made now would pass over an urgent stream whose queue has just run empty.
    case .carrier: client.pointee.session?.becomeDue()
    case .closed, .lingering, .proxyHeader, .hello, .handshake: break
    case .head:
      client.pointee.idleSince = tick
      readClient(index, client)
    case .body, .waiting:
      let server = client.pointee.upstream
      if !server.exists { return }
      let heldSince = client.pointee.exchange.heldSince
      if heldSince != 0 && tick >= heldSince &+ Self.second { client.pointee.exchange.wasHeldUp = true }
      client.pointee.exchange.heldSince = 0
      if upstreams[server].pointee.phase == .answered {
        restOfRequestIsDue(index, client)
        return
      }
      awaitAnswer(index, client)
      if upstreams[server].pointee.stream.hasMore { readServer(server, upstreams[server]) }
    }
  }

  /// The connection was reset, or both directions are over.
  @inline(never)
  mutating func clientIsGone(_ index: ClientIndex, _ client: Client) {
    if let stream = client.pointee.stream.http2 { noteBreak(of: stream, client) }
    // Most streams end only when their client leaves.
    if client.pointee.upstream.exists, client.pointee.exchange.headIsSent, client.pointee.exchange.notes.status < 500 {
      sample(client, of: upstreams[client.pointee.upstream].pointee.server, isError: false)
    }
    closeClient(index, client, abortively: true)
  }

  /// The client has ended its direction while its request is with a server.
  @inline(never)
  private mutating func clientHasEnded(_ client: Client, _ index: ClientIndex) {
    switch standing(client).clientEnded() {
    case .goOn: break
    case .leaveQueue:
      client.pointee.keepsAlive = false
      client.pointee.exchange.notes.ending = .leftQueue
      answer(index, client, status: 503, "the client half-closed its connection while it waited for a server")
    case .shortenDeadline: timers.set(index, min(timers.deadline(index), tick &+ Self.patienceAfterClientEnded))
    }
  }
}
