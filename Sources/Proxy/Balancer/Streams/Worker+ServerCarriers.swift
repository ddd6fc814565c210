// Connections of HTTP/2 to servers. A carrier serves the streams of one client's connection at a time, so a slow or hostile client
// harms nobody else. Without streams it joins the idle connections, where any client may take it, unless it began
// with a PROXY header.

internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives

extension Worker {
  /// RFC 9113 recommends that servers take at least this many streams.
  private static let assumedStreamCount = 100
  /// Clients cancel their calls before our deadlines, so only the kernel notices a connection that has died in silence.
  private static let longestUnacknowledgedSeconds: Int32 = 20

  // MARK: Opening

  /// The part of `connect` for a server of HTTP/2. The request has been counted.
  @inline(never)
  mutating func connectStream(_ index: ClientIndex, _ client: Client, to server: ServerSlot, mayReuse: Bool)
    -> Connected
  {
    let (place, name) = (upstreams.take(), tlsName(for: client, at: server))
    let found =
      place.exists ? carrier(to: server, named: name, for: connection(of: index), mayReuse: mayReuse) : .exhausted
    guard case .upstream(let carrier) = found, let session = upstreams[carrier].pointee.session else {
      if place.exists { upstreams.give(place) }
      giveBack(server)
      return found
    }
    let upstream = upstreams[place]
    changePhase(of: upstream, by: .opened)
    upstream.pointee.server = server
    upstream.pointee.client = index
    if session.hasSettings { changePhase(of: upstream, by: .connected) }
    upstream.pointee.isReused = session.hasSettings
    // A stream carries one exchange.
    upstream.pointee.isOutdated = true
    let stream = session.openStream()
    if client.pointee.exchange.isCall, let source = client.pointee.stream.http2 { stream.keepFraming(of: source) }
    upstream.pointee.stream = Transport(stream, owner: EventToken(place, upstream))
    client.pointee.upstream = place
    client.pointee.lastServer = server
    noteConnecting(client, to: server, isReused: session.hasSettings)
    return .upstream(place)
  }

  /// One of the client's own with room for a stream, an idle one, or a new one.
  private mutating func carrier(to server: ServerSlot, named name: String?, for owner: ClientIndex, mayReuse: Bool)
    -> Connected
  {
    var streamCount = Self.assumedStreamCount
    var index = clients[owner].pointee.upstreamCarriers
    while index.exists {
      if upstreams[index].pointee.server == server, let session = upstreams[index].pointee.session {
        let hasName = name == nil || name == tlsName(of: upstreams[index])
        if hasName && session.hasRoom && !upstreams[index].pointee.isOutdated { return .upstream(index) }
        if session.streamLimit > 0 { streamCount = min(streamCount, session.streamLimit) }
      }
      index = upstreams[index].pointee.nextIdle
    }
    if mayReuse && snapshot.servers[server].proxyHeader != nil {
      index = findKept(server, named: name, for: owner)
    } else if mayReuse {
      index = name == nil ? idleHeads[server] : findIdle(server, named: name)
    }
    if index.exists {
      unlinkIdle(index, upstreams[index])
      changePhase(of: upstreams[index], by: .http2Resumed)
    } else {
      let opened = openServer(server, for: clients[owner])
      guard case .upstream(let new) = opened else { return opened }
      index = new
      StreamSocket.giveUp(upstreams[index].pointee.stream.descriptor, afterSeconds: Self.longestUnacknowledgedSeconds)
      let terms = HTTP2Session.Terms(
        streamCount: streamCount, headByteCount: Self.serverHeadLimits.headByteCount,
        isSecure: snapshot.servers[server].tls != nil)
      upstreams[index].pointee.session = HTTP2Session(
        .client, terms, owner: EventToken(index, upstreams[index]).rawValue, hub)
    }
    upstreams[index].pointee.client = owner
    upstreams[index].pointee.nextIdle = clients[owner].pointee.upstreamCarriers
    clients[owner].pointee.upstreamCarriers = index
    return .upstream(index)
  }

  /// The server's settings have come. Streams beyond its limit go to another connection.
  private mutating func openStreams(_ session: HTTP2Session) {
    let limit = session.streamLimit
    for (rank, token) in session.owners.map(EventToken.init).enumerated() {
      guard let upstream = upstream(for: token) else { continue }
      if rank < limit { upstreamIsOpen(token.upstream, upstream) } else { streamWasRefused(token.upstream, upstream) }
    }
  }

  // MARK: Events

  @inline(never)
  mutating func carrierIsReady(_ index: UpstreamIndex, _ carrier: Upstream, _ readiness: Readiness) {
    guard let session = carrier.pointee.session else { return }
    if readiness.isReadable || readiness.isOver { carrier.pointee.stream.mayRead = true }
    // A broken socket shows when it is read, behind the answers that it still holds.
    if readiness.isWritable && carrier.pointee.stream.flush(&buffers) { session.becomeDue() }
    let hadSettings = session.hasSettings
    switch feed(session, from: &carrier.pointee.stream) {
    case .ended, .failed: return carrierFailed(index, carrier, .closed)
    case .more:
      // The server has closed, so no further stream may begin here.
      if carrier.pointee.stream.hasEnded || carrier.pointee.stream.isOver { carrier.pointee.isOutdated = true }
      goOnLater(index, carrier)
    case .drained: break
    }
    if carrier.pointee.phase == .idle {
      if !session.hasRoom || carrier.pointee.isOutdated { dropIdle(index, carrier) }
      return
    }
    if session.hasSettings && !hadSettings { openStreams(session) }
    deliverStreamEvents()
  }

  mutating func flushCarrier(_ index: UpstreamIndex, _ carrier: Upstream) {
    guard let session = carrier.pointee.session else { return }
    if carrier.pointee.phase == .connecting { return session.postpone() }
    if !sendFrames(session, over: &carrier.pointee.stream) {
      // Answers, or a GOAWAY that allows retries, may wait before the break.
      carrier.pointee.isOutdated = true
      goOnLater(index, carrier)
    } else if session.isOver {
      carrierFailed(index, carrier, .closed)
    }
  }

  // MARK: Ending

  /// The last stream has been released.
  @inline(never)
  mutating func releaseCarrier(_ session: HTTP2Session) {
    guard let index = session.owner.map({ EventToken(rawValue: $0).upstream }) else { return }
    let carrier = upstreams[index]
    guard session.hasSettings, session.hasRoom, !carrier.pointee.isOutdated, stopDeadline == nil, isPooled(carrier)
    else { return closeServer(index, carrier, abortively: false) }
    let owner = carrier.pointee.client
    unlinkCarrier(index, carrier)
    if snapshot.servers[carrier.pointee.server].proxyHeader != nil { return keep(index, carrier, for: owner) }
    pushIdle(index, carrier)
  }

  private mutating func unlinkCarrier(_ index: UpstreamIndex, _ carrier: Upstream) {
    guard carrier.pointee.client.exists else { return }
    let (owner, next) = (clients[carrier.pointee.client], carrier.pointee.nextIdle)
    carrier.pointee.client = .nobody
    var previous = owner.pointee.upstreamCarriers
    if previous == index { return owner.pointee.upstreamCarriers = next }
    while upstreams[previous].pointee.nextIdle != index { previous = upstreams[previous].pointee.nextIdle }
    upstreams[previous].pointee.nextIdle = next
  }

  /// The carrier is being closed. Its streams learn of that by events.
  @inline(never)
  mutating func endSession(_ index: UpstreamIndex, _ carrier: Upstream, abortively: Bool) {
    guard let session = carrier.pointee.session.take() else { return }
    unlinkCarrier(index, carrier)
    if !abortively && session.hasSettings && session.ownedCount == 0 {
      session.finishFarewell()
      _ = sendFrames(session, over: &carrier.pointee.stream)
    }
    session.deallocate()
  }

  mutating func carrierFailed(_ index: UpstreamIndex, _ carrier: Upstream, _ failure: ServerFailure) {
    guard let session = carrier.pointee.session else { return }
    if carrier.pointee.phase == .idle { return dropIdle(index, carrier) }
    excuseLateAlert(carrier)
    let streams = session.owners.map(EventToken.init)
    // One connection is one failure, or a single client could get a server ejected.
    // It is none if a request was beyond the server's limits, as a large cookie is for nginx.
    for token in streams.dropFirst(session.isBlamed ? 0 : 1) { upstreams[token.upstream].pointee.isExcused = true }
    let waiting = streams.filter { upstreams[$0.upstream].pointee.phase == .connecting }
    closeServer(index, carrier, abortively: false)
    for token in waiting {
      guard let upstream = upstream(for: token) else { continue }
      serverFailed(token.upstream, upstream, failure == .closed ? .preface : failure)
    }
  }

  // MARK: Failed streams

  /// A declined failure is left to the rules for connections.
  @inline(never)
  mutating func takeStreamFailure(
    _ index: UpstreamIndex, _ upstream: Upstream, _ stream: HTTP2Stream, _ failure: ServerFailure
  ) -> Handling {
    // The whole connection may hang.
    if failure == .timedOut || failure == .connect { retireCarrier(of: stream) }
    if stream.cause == .overLimit { upstream.pointee.isExcused = true }
    guard failure == .closed else { return .declined }
    switch stream.cause {
    case .connectionLost: return .declined
    case .malformed, .overLimit, nil: serverFailed(index, upstream, .malformed)
    case .refused:
      retireCarrier(of: stream)
      streamWasRefused(index, upstream)
    case .reset(let code):
      let (place, client) = (upstream.pointee.client, clients[upstream.pointee.client])
      // Servers reset streams at their clients' deadlines and mistakes, so this ejects no server.
      noteFailure(client, of: upstream.pointee.server, .closed, isClients: true)
      client.pointee.exchange.notes.ending = .serverReset
      if code == .cancel || client.pointee.exchange.isCall { client.pointee.stream.http2?.resetLater(code) }
      if client.pointee.exchange.headIsSent || client.pointee.exchange.isCall {
        cutOff(place, client)
      } else {
        answer(place, client, status: 502, "the server reset the request's stream")
      }
    }
    return .taken
  }

  private func retireCarrier(of stream: HTTP2Stream) {
    if let owner = stream.session?.owner { upstreams[EventToken(rawValue: owner).upstream].pointee.isOutdated = true }
  }

  private mutating func streamWasRefused(_ index: UpstreamIndex, _ upstream: Upstream) {
    let (place, client, server) = (upstream.pointee.client, clients[upstream.pointee.client], upstream.pointee.server)
    client.pointee.exchange.notes.ending = .serverReset
    if client.pointee.exchange.headIsSent { return cutOff(place, client) }
    releaseServer(index, upstream, reuse: false, abortively: true)
    if retry(place, client, server, after: .streamRefused) == .taken { return }
    noteFailure(client, of: server, .unavailable, isClients: client.pointee.exchange.isPastHolding)
    // Only the client still has the whole body, and this code tells it that sending it again is safe.
    if client.pointee.exchange.isPastHolding, !client.pointee.exchange.answerHasBegun,
      let stream = client.pointee.stream.http2
    {
      stream.resetLater(.refused)
      return closeClient(place, client, abortively: true)
    }
    answer(place, client, status: 502, "the server refused the request's stream")
  }
}
