// Forward authentication. The exchange first carries a request to the authentication pool, with that pool's queue and retries.
// Only a server's 2xx admits. Any other response is the client's response.

internal import Balancing
internal import HTTP1
internal import Primitives
internal import Routing

extension Worker {
  /// An admission up to this length is read to its end, so that its connection can be reused.
  private static let largestAwaitedAdmission = 32 * 1024

  mutating func askAuthServer(
    _ index: ClientIndex, _ client: Client, _ request: RouteRequest, _ count: Int, _ identity: UInt64, _ pool: PoolSlot,
    _ target: Text
  ) {
    let head = request.head
    if head.host.isEmpty { return refuse(index, client, head, count, status: 400, "the request has no Host header") }
    var question = TextOutput(scratch, capacity: scratchByteCount)
    let isSecond = layers(of: client).pointee.auth == .admittedAsSent(identity)
    let slashes = request.path.hasEncodedSlash && !isSecond ? keptSlashes(of: request, client) : .none
    // RabbitMQ reads "%2F" as a part of a name and nginx as a separator, so the path must pass in both readings.
    let isLast = slashes == .none || request.path.hasDots
    request.writeForwardAuth(target: target, isSecure: cameByHTTPS(client, head), slashes: slashes, to: &question)
    precondition(!question.hasOverflowed)
    var length = question.count
    for name in snapshot.taggedCookies {
      length = TaggedCookie.removeTags(from: name, inRequest: scratch, count: length)
    }
    let exchange = client.pointee.current
    buffers.append(scratch, length, to: &exchange.pointee.request)
    exchange.pointee.host = HostField.range(in: scratch, count: length)
    (exchange.pointee.pool, exchange.pointee.method) = (pool, head.method.isHead ? .head : .get)
    (exchange.pointee.bodyFraming, exchange.pointee.awaitsContinue, exchange.pointee.wantsUpgrade) = (
      .none, false, false
    )
    setAside(client, head, count, as: .asking(identity, isLast: isLast))
    let (server, cause) = choosePoolAndServer(client, head)
    if !cause.isFull { return leadOn(index, client, server, cause) }
    if !enqueue(index, client, forCookieServer: cause == .cookieFull) { queueIsFull(index, client) }
  }

  /// The authentication server must judge the resource that is served, so it gets no "%2F" that the route itself decodes.
  private func keptSlashes(of request: RouteRequest, _ client: Client) -> KeptSlashes {
    guard let route = route(of: client)?.pointee, !route.servesFiles else { return .none }
    if let rewrite = route.rewrite, rewrite.applies(to: request.path),
      !rewrite.keepsSpelling(of: request.path, in: receiveStart)
    {
      return .none
    }
    var sent = request
    sent.path = request.path.withEncodedSlashes(of: receiveStart, area: targetArea)
    return route.match.verdict(on: sent, patternMatcher) == .matches ? .inNamesAndAlone : .inNames
  }

  /// The authentication server's final head is among the `count` bytes of the receive area. A declined one goes on to the client.
  @inline(never)
  mutating func takeAdmission(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client, _ head: inout ResponseHead,
    _ count: Int
  ) -> Handling {
    let layers = layers(of: client)
    // For a client's HEAD, the body of the response to our GET stays unread.
    if client.pointee.exchange.method.isHead { head.flags.remove(.keepAlive) }
    guard case .asking(let identity, let isLast) = layers.pointee.auth, head.status < 300 else {
      // The parser has cut this hop-by-hop header, but a 407 needs it.
      for field in HeadFields(Text(start: receiveStart, count: Int(head.byteCount)))
      where field.name.spells("proxy-authenticate") { buffers.append(field.line, to: &layers.pointee.responseLines) }
      layers.pointee.auth = .turnedAway
      return .declined
    }
    let end = end(of: head, count)
    if end > count && end <= Self.largestAwaitedAdmission {
      upstream.pointee.stream.hold(receiveStart, count, &buffers)
      return .taken
    }
    sample(client, of: upstream.pointee.server, isError: false)
    let copy = copiedHeaders(client, identity)
    keepHeaders(of: head, client, copy: copy)
    let took = UInt64(Self.microseconds(now.nanoseconds &- client.pointee.exchange.notes.began))
    counters.serverTraffic[upstream.pointee.server.offset].count(
      status: UInt16(head.status), bytesIn: Int64(client.pointee.exchange.request.count), bytesOut: Int64(count),
      firstByteMicroseconds: took, hasFirstByte: true, totalMicroseconds: took)
    if snapshot.countsForProxies { counters.serverTraffic[upstream.pointee.server.offset].add(1, .untimed) }
    let isClean = end == count && head.keepsAlive && !serverOutputWaits(upstream) && !upstream.pointee.stream.peerClosed
    let isShared =
      !upstream.pointee.isPinned && !upstream.pointee.isOutdated && stopDeadline == nil && isPooled(upstream)
    let reuse = isClean && isShared && isDrained(upstream)
    releaseServer(index, upstream, reuse: reuse)
    resumeAfterAuth(place, client, as: copy == nil ? .none : isLast ? .admitted(identity) : .admittedAsSent(identity))
    return .taken
  }

  /// The least length of the whole response; `Int.max` if only the connection's end would tell.
  private func end(of head: ResponseHead, _ count: Int) -> Int {
    let size = Int(head.byteCount)
    switch head.framing {
    case .none: return size
    case .counted: return size + Int(min(head.contentLength, Int64(Int32.max)))
    case .untilClose: return .max
    case .chunked:
      var body = ChunkedBody()
      let step = body.read(receiveStart + size, count: count - size, output: .content, scratch: scratch)
      return step.status.isEnd ? size + step.consumed : step.status.isMore ? count + 1 : .max
    }
  }

  func copiedHeaders(_ client: Client, _ identity: UInt64) -> UnsafeBufferPointer<Text>? {
    // A reload may have replaced the route, and then the request asks again.
    guard let auth = route(of: client)?.pointee.layers?.pointee.auth?.pointee, auth.identity == identity,
      case .forward(_, _, let copy) = auth.method
    else { return nil }
    return copy
  }

  func copiedFields(_ client: Client) -> HeadFields? {
    client.pointee.exchange.layers.flatMap { HeadFields(lines: $0.pointee.copiedLines.text) }
  }

  /// Whether the route's authentication server supplies this header.
  func isCopied(_ name: Text, _ client: Client) -> Bool {
    guard case .forward(_, _, let copy) = route(of: client)?.pointee.layers?.pointee.auth?.pointee.method else {
      return false
    }
    return !name.spells("authorization") && copy.contains { name.spells($0) }
  }

  private mutating func keepHeaders(of head: ResponseHead, _ client: Client, copy: UnsafeBufferPointer<Text>?) {
    let layers = layers(of: client)
    for field in HeadFields(Text(start: receiveStart, count: Int(head.byteCount))) {
      // Such servers renew a session by a cookie on their admission.
      if field.name.spells("set-cookie") { buffers.append(field.line, to: &layers.pointee.responseLines) }
      guard let place = copy?.firstIndex(where: { field.name.spells($0) }) else { continue }
      buffers.append(field.line, to: &layers.pointee.copiedLines)
      if place == 0 && layers.pointee.user.isEmpty {
        layers.pointee.hidesUser = route(of: client)?.pointee.auth?.pointee.copiesUser != true
        buffers.append(field.value, to: &layers.pointee.user)
      }
      if route(of: client)?.pointee.request.cut.contains(where: { field.name.spells($0) }) == true { continue }
      buffers.append(field.line, to: &layers.pointee.requestLines)
    }
  }
}
