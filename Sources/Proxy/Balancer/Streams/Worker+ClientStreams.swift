// A client's stream of HTTP/2 as a connection with one exchange, and the few places where it differs from one.

internal import Balancing
internal import Control
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import TLS

extension Worker {
  func carrier(of client: Client) -> Client? { client.pointee.carrier.exists ? clients[client.pointee.carrier] : nil }

  /// The place that has the client's socket.
  func connection(of index: ClientIndex) -> ClientIndex {
    clients[index].pointee.carrier.exists ? clients[index].pointee.carrier : index
  }

  func secureSession(of client: Client) -> TLSSession? { (carrier(of: client) ?? client).pointee.stream.tls }

  /// Gives a new stream a place, and begins its exchange.
  mutating func adopt(_ stream: HTTP2Stream, of session: HTTP2Session, _ carrierIndex: ClientIndex, _ carrier: Client) {
    let listener = Int(carrier.pointee.listener)
    carrier.pointee.hasServed = true
    carrier.pointee.hasAllAnswers = false
    if stream.cause != nil || session.isOver {
      noteUnread(stream, on: carrier, endingOfUnread(stream))
      return stream.release(abortively: false)
    }
    guard streamCount < streamCapacity else {
      shared.shortages.note(.threadStreams, limit: streamCapacity, now: now)
      noteUnread(stream, on: carrier, .connectionLimit)
      stream.resetLater(.refused)
      return stream.release(abortively: true)
    }
    streamCount += 1
    let index = clients.take()
    let client = clients[index]
    changePhase(of: client, by: .opened)
    client.pointee.carrier = carrierIndex
    client.pointee.idleSince = tick
    client.pointee.listener = carrier.pointee.listener
    client.pointee.address = carrier.pointee.address
    client.pointee.port = carrier.pointee.port
    client.pointee.localPort = carrier.pointee.localPort
    client.pointee.isTrusted = carrier.pointee.isTrusted
    client.pointee.isSecure = carrier.pointee.isSecure
    client.pointee.lastServer = carrier.pointee.lastServer
    client.pointee.hasForwardingText = true
    client.pointee.forwardingText = carrier.pointee.forwardingText
    client.pointee.stream = Transport(stream, owner: EventToken(index, client))
    client.pointee.stream.mayRead = true
    timers.set(index, tick &+ snapshot.listeners[listener].requestHead)
    readClient(index, client)
  }

  /// The request's pool is known, and its head is still in the receive area.
  @inline(never)
  mutating func prepareStream(
    _ client: Client, _ head: inout RequestHead, _ options: RequestOptions, _ additions: inout RequestAdditions
  ) {
    if !additions.via.isEmpty { additions.via = snapshot.viaOfStreams }
    guard client.pointee.stream.http2?.isCall == true, snapshot.pools[client.pointee.exchange.pool].terms.speaksHTTP2
    else { return }
    client.pointee.exchange.isCall = true
    // Metadata of gRPC may have "_" in its names, and no such server mistakes that for "-".
    _ = head.parse(
      receiveStart, count: Int(head.byteCount), limits: widestLimits,
      options: options.union(.keepsUnderscoreNames), scratch: headScratch)
    cutReservedHeaders(client, &head)
  }

  /// Takes a response that a stream cannot carry, and ends the stream.
  @inline(never)
  mutating func prepareStreamResponse(
    _ index: ClientIndex, _ client: Client, _ upstream: Upstream, _ head: ResponseHead
  )
    -> Handling
  {
    if isSigningIn(client, head) {
      // The next step needs a connection of its own, and clients fall back to one at this code.
      client.pointee.stream.http2?.resetLater(.needsHTTP1)
      client.pointee.exchange.notes.ending = .sentBack
      closeClient(index, client, abortively: true)
      return .taken
    }
    if client.pointee.exchange.isCall, let source = upstream.pointee.stream.http2 {
      client.pointee.stream.http2?.keepFraming(of: source)
    }
    if serverWantsClose(upstream, head), let carrier = carrier(of: client) {
      beginFarewell(client.pointee.carrier, carrier)
    }
    return .declined
  }

  /// A call has lost its server. Clients take a reset for an internal error, and try again only after UNAVAILABLE.
  @inline(never)
  mutating func endCall(_ index: ClientIndex, _ client: Client) {
    guard client.pointee.exchange.headIsSent else { return answer(index, client, status: 502, "the server is down") }
    let upstream = upstreams[client.pointee.upstream]
    if upstream.pointee.phase == .answered { return endAnswered(client.pointee.upstream, upstream, .complete) }
    guard upstream.pointee.outgoing.isChunked else { return cutOff(index, client) }
    let end = Text("0\r\ngrpc-status: 14\r\ngrpc-message: the balancer lost its connection to the server\r\n\r\n")
    if !client.pointee.stream.write(end.baseAddress!, end.count, &buffers) { return clientIsGone(index, client) }
    noteEnd(client, client.pointee.exchange.notes.ending)
    releaseServer(client.pointee.upstream, upstream, reuse: false, abortively: true)
    endExchange(client)
    finishStream(index, client)
  }

  /// The exchange is over. The stream keeps its place, and so its deadline, until the answer's end has left.
  @inline(never)
  mutating func finishStream(_ index: ClientIndex, _ client: Client) {
    guard let stream = client.pointee.stream.http2, stream.cause == nil,
      stream.isSending || !client.pointee.stream.output.isEmpty
    else { return closeClient(index, client, abortively: false) }
    if client.pointee.phase == .closing { return }
    changePhase(of: client, by: .closingBegan)
    stream.dropInput()
    client.pointee.stream.noteUndelivered()
    timers.set(index, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle)
  }

  mutating func leaveCarrier(_ client: Client) {
    streamCount -= 1
    let carrier = clients[client.pointee.carrier]
    carrier.pointee.idleSince = tick
    if client.pointee.lastServer.exists { carrier.pointee.lastServer = client.pointee.lastServer }
  }

  /// Whether a stream without progress only waits behind others: its window is open, and its connection has delivered the least
  /// progress for each of its streams since the last look.
  func waitsItsTurn(_ client: Client) -> Bool {
    guard let stream = client.pointee.stream.http2, let session = stream.session, let carrier = carrier(of: client)
    else { return false }
    let waiting = carrier.pointee.stream.output.count + Int(StreamSocket.undelivered(carrier.pointee.stream.descriptor))
    let progress = session.producedByteCount - waiting - stream.deliveryMark
    stream.deliveryMark += progress
    let least = Int(Self.leastProgress)
    return stream.sendWindow >= least && progress >= least * session.ownedCount
  }
}
