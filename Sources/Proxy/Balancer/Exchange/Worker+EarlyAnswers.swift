// Answers that are whole before their requests are, and servers that take no more of a request.

internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives

extension Worker {
  @inline(__always)  // once per request; facts that the caller does not use are never loaded
  func standing(_ client: Client) -> ExchangeStanding {
    var standing = ExchangeStanding()
    standing.bodyIsDue = client.pointee.phase == .body
    standing.bodyIsDropped = client.pointee.exchange.bodyIsDropped
    standing.mayBeMisread = mayBeMisread(client)
    // A client that pauses between two attempts waits for a server too.
    let isPausing = !client.pointee.upstream.exists && client.pointee.exchange.retries.hasFailedToConnect
    standing.isQueued = client.pointee.waitingPlace != .nowhere || isPausing
    standing.sendsAhead = client.pointee.sendsAhead
    standing.headIsSent = client.pointee.exchange.headIsSent
    guard client.pointee.upstream.exists else { return standing }
    let upstream = upstreams[client.pointee.upstream]
    standing.requestWaits = requestWaits(upstream)
    standing.endsByClose = upstream.pointee.outgoing.isUntilClose
    standing.serverKeepsAlive = upstream.pointee.keepsAlive
    standing.isEarly = upstream.pointee.isEarly
    standing.awaitsRest = upstream.pointee.phase == .answered
    return standing
  }

  /// A socket delivers its bytes after its close. A stream's connection may end with the stream, so its bytes count as waiting.
  @inline(__always)
  private func requestWaits(_ upstream: Upstream) -> Bool {
    serverOutputWaits(upstream) || upstream.pointee.stream.http2?.isSending == true
  }

  /// The answer is whole: the client's time for its body runs, or the one to take what waits of the answer.
  mutating func restOfRequestIsDue(_ place: ClientIndex, _ client: Client) {
    if client.pointee.stream.output.isEmpty {
      if client.pointee.phase == .body { awaitBody(place, client) } else { awaitAnswer(place, client) }
    } else {
      watch(place, client)
      if client.pointee.isOpen { timers.set(place, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle) }
    }
  }

  /// Ends the exchange if its answer and now its request as well are whole, and sent.
  @inline(__always)  // once per read of a body
  mutating func finishIfAnswered(_ client: Client) {
    if client.pointee.phase != .waiting || !client.pointee.upstream.exists { return }
    let server = client.pointee.upstream
    if upstreams[server].pointee.phase == .answered { finishAnswered(server, upstreams[server]) }
  }

  @inline(never)
  private mutating func finishAnswered(_ index: UpstreamIndex, _ upstream: Upstream) {
    if requestWaits(upstream) { return }
    let place = upstream.pointee.client
    finishExchange(index, upstream, place, clients[place], isClean: true)
  }

  /// A server that has answered is heard of before it has the whole request: it ends, or sends what nobody asked for.
  @inline(never)
  mutating func answeredServerSpoke(_ index: UpstreamIndex, _ upstream: Upstream) {
    if !upstream.pointee.stream.peerClosed && isDrained(upstream) { return }
    endAnswered(index, upstream, .complete)
  }

  /// The request's rest goes nowhere. The client has its answer, or gets what waits of it, and its connection ends if a part
  /// of the body is still to come.
  mutating func endAnswered(_ index: UpstreamIndex, _ upstream: Upstream, _ ending: Ending) {
    let place = upstream.pointee.client
    finishExchange(index, upstream, place, clients[place], isClean: false, ending)
  }

  /// The body cannot go on, by the client's doing. Declines if the response waits for the server: then only a reset tells.
  @inline(never)
  mutating func endIfAnswered(_ client: Client, _ ending: Ending) -> Handling {
    let server = client.pointee.upstream
    guard client.pointee.phase == .body, server.exists else { return .declined }
    guard upstreams[server].pointee.phase == .answered else {
      return endAfterResponse(client, upstreams[server], ending)
    }
    endAnswered(server, upstreams[server], ending)
    return .taken
  }

  /// A response that waits for its client is read no further, so the server may have sent all of it. It goes on as long as the
  /// server delivers, and the rest of the body is dropped. Both connections end with it.
  private mutating func endAfterResponse(_ client: Client, _ upstream: Upstream, _ ending: Ending) -> Handling {
    guard upstream.pointee.phase == .body, client.pointee.exchange.headIsSent, !client.pointee.stream.output.isEmpty,
      !client.pointee.carrier.exists
    else { return .declined }
    (client.pointee.exchange.bodyIsBroken, client.pointee.exchange.bodyIsDropped) = (true, true)
    client.pointee.exchange.notes.ending = ending
    // The server may give up for lack of the body.
    upstream.pointee.isExcused = true
    goOnLater(upstream.pointee.client, client)
    return .taken
  }

  /// The rest of a request whose answer is whole does not get on.
  @inline(never)
  mutating func answeredIsLate(_ index: ClientIndex, _ client: Client, _ server: UpstreamIndex, _ upstream: Upstream) {
    if !requestWaits(upstream) {
      counters.listeners[Int(client.pointee.listener)].refused.increase()
      endAnswered(server, upstream, .bodyLate)
    } else if upstream.pointee.stream.takeDelivered() >= Self.leastProgress {
      restOfRequestIsDue(index, client)
    } else {
      // It wanted no more than it has read.
      endAnswered(server, upstream, .complete)
    }
  }

  /// The server does not take the body: it may have answered already, so its answer is read before anything is decided.
  @inline(never)
  mutating func serverRefusesBody(_ index: ClientIndex, _ client: Client, _ server: UpstreamIndex) -> Reading {
    client.pointee.exchange.bodyIsDropped = true
    upstreams[server].pointee.stream.mayRead = true
    upstreams[server].pointee.stream.peerClosed = true
    readServer(server, upstreams[server])
    return client.pointee.reading(goesOn: client.pointee.phase == .body)
  }
}
