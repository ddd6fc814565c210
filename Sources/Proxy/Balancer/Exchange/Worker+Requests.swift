// Requests on their way from a client to a server. A request passes these stages in order, and each may end it early.
//
//  1. `takeHead` parses the head and refuses a malformed one.
//  2. `beginLayers` removes reserved headers, `refuseIfBlocked` stops a proxy's blocked client, and `dispatchRequest` checks the length.
//  3. `applyTLSRules` serves ACME challenges, compares Host with SNI, and redirects to https. `answerHere` ends Max-Forwards: 0.
//  4. `applyRoutes` finds the route, and `limitRate` applies its rate limit.
//  5. `authorize` checks passwords or asks the authentication server. A request that had to wait starts again at the length check.
//  6. `runLayers` chooses the side of a split, renders templates, and notes the cache key.
//  7. A route that redirects, responds or serves files ends the request here.
//  8. `choosePoolAndServer` picks a server. Without one, the request is queued, or gets a copy, the sorry site or 503.
//  9. `dispatchRequest` writes the head for the server, `sendExchange` connects and sends it, and `takeBody` passes the body on.
// 10. `takeAnswerHead` may retry, or replace an error by a copy or an error page. Otherwise it edits the response's head.
// 11. `passAnswerBody` stores, compresses and sends the body.
// 12. `finishExchange` logs the request, and keeps or closes both connections.

internal import Balancing
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives
internal import TLS

extension Worker {
  /// A request up to this length, head and body, is kept until its answer begins, so that it can be sent again.
  private static let heldByteCount = 16 * 1024
  /// The same for servers of HTTP/2, which may refuse any stream when they stop. It exceeds their first window.
  private static let heldByteCountOfStreams = 128 * 1024
  /// A server that ignores a stream grants it no credit, so at most this much of the body leaves for most servers.
  private static let usualFirstWindow = 64 * 1024
  /// Until more has left, the bytes that wait for the server's credit are held too, up to this length of the request.
  private static let largestHeldByteCount = 768 * 1024
  static let requestHeadReadByteCount = 16 * 1024

  var receiveStart: UnsafeMutablePointer<UInt8> { receiveArea + Self.headroom }

  /// For a head that has been accepted before. A reload may have lowered its listener's limits since.
  var widestLimits: HeadLimits {
    HeadLimits(headByteCount: receiveByteCount, fieldCount: headScratchFieldCount, targetByteCount: receiveByteCount)
  }

  /// Reads and takes as far as it goes: heads between requests, bodies while a server takes them.
  mutating func readClient(_ index: ClientIndex, _ client: Client) {
    var turn = 0
    while true {
      switch client.pointee.phase {
      case .head:
        // Answers of ours that are not taken must not pile up.
        if !client.pointee.stream.output.isEmpty { return }
      case .body where client.pointee.exchange.bodyIsBroken: return linger(index, client)
      case .body: if !serverTakesBody(client) { return }
      case .proxyHeader: break
      default: return
      }
      turn &+= client.pointee.phase == .body ? Self.bodyShare : 1
      if turn > Self.largestTurn {
        goOnLater(index, client)
        return
      }
      if isSpliced(client) {
        let step = spliceBody(index, client)
        if step == .goOn { continue }
        if step == .stop { return }
      }
      let isUntried = client.pointee.stream.inputIsUntried
      var count = client.pointee.stream.takeInput(receiveStart, &buffers)
      if isUntried {
        // What came behind the last request may be the whole next one.
      } else if client.pointee.stream.mayRead {
        // Between requests a small read: what comes after the head is copied aside until its turn.
        let room = client.pointee.phase != .body ? Self.requestHeadReadByteCount : room(for: client.pointee.stream)
        precondition(count &+ room <= receiveByteCount)
        switch client.pointee.stream.read(into: receiveStart + count, room: room, &buffers) {
        case .bytes(let received): count &+= received
        case .blocked:
          client.pointee.stream.hold(receiveStart, count, &buffers)
          return
        case .ended:
          // For the log: it is all that there will be.
          client.pointee.stream.hold(receiveStart, count, &buffers)
          clientEndedWhileReading(index, client)
          return
        case .failed:
          client.pointee.stream.hold(receiveStart, count, &buffers)
          clientIsGone(index, client)
          return
        }
      } else if count == 0 {
        if client.pointee.stream.hasEnded { clientEndedWhileReading(index, client) }
        return
      }
      if client.pointee.phase == .head {
        if takeHead(index, client, count) != .goesOn { return }
      } else if client.pointee.phase == .proxyHeader {
        if takeProxyHeader(index, client, count) != .goesOn { return }
      } else {
        let reading: Reading = takeBody(index, client, receiveStart, count)
        if reading != .closed { finishIfAnswered(client) }
        if reading != .goesOn { return }
      }
    }
  }

  /// The client's end came where a head or a body was due.
  @inline(never)
  mutating func clientEndedWhileReading(_ index: ClientIndex, _ client: Client) {
    if endIfAnswered(client, .bodyCutOff) == .taken { return }
    // In the middle of a body the server must not take it for whole: its connection is reset.
    if client.pointee.phase == .body { cutOff(index, client) } else { closeClient(index, client, abortively: false) }
  }

  // MARK: Heads

  /// Takes a head from the receive area, of which `count` bytes have arrived.
  private mutating func takeHead(_ index: ClientIndex, _ client: Client, _ count: Int) -> Reading {
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    var options = listener.pointee.requestOptions
    if client.pointee.isTrusted { options.insert(.trustedSource) }
    var head = RequestHead()
    switch head.parse(
      receiveStart, count: count, limits: listener.pointee.headLimits, options: options, scratch: headScratch)
    {
    case .complete: break
    case .incomplete where client.pointee.stream.hasEnded:
      client.pointee.headHasBegun = true
      client.pointee.stream.hold(receiveStart, count, &buffers)
      clientEndedWhileReading(index, client)
      return client.pointee.reading(goesOn: false)
    case .incomplete:
      // The deadline of a head starts with its first byte (of the first head: with the connection), and is not put off by
      // the next ones.
      if !client.pointee.headHasBegun {
        client.pointee.headHasBegun = true
        client.pointee.headSince = now.nanoseconds
        if client.pointee.hasServed { timers.set(index, tick &+ listener.pointee.requestHead) }
      }
      client.pointee.stream.hold(receiveStart, count, &buffers)
      client.pointee.stream.acknowledge()
      return client.pointee.stream.mayRead ? .goesOn : .stops
    case .fault(let fault):
      if listener.pointee.takesPlainHTTP2 && beginHTTP2(index, client, count) == .taken {
        return client.pointee.reading(goesOn: false)
      }
      client.pointee.keepsAlive = false
      client.pointee.headHasBegun = false
      beginExchange(client)
      noteBadBeginning(client, receiveStart, count)
      client.pointee.exchange.notes.ending = .malformed
      counters.listeners[Int(client.pointee.listener)].refused.increase()
      answer(index, client, status: fault.status, fault.words)
      return client.pointee.reading(goesOn: false)
    }
    client.pointee.headHasBegun = false
    client.pointee.hasServed = true
    return startExchange(index, client, &head, options, count)
  }

  @inline(__always)  // once per request; apart from takeHead for its length
  private mutating func startExchange(
    _ index: ClientIndex, _ client: Client, _ head: inout RequestHead, _ options: RequestOptions, _ count: Int
  ) -> Reading {
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    beginExchange(client)
    noteBeginning(client, head)
    describeRequest(client, head)
    if listener.pointee.layers != nil {
      beginLayers(client, &head)
      if blocks != nil, refuseIfBlocked(index, client, head, count) == .taken {
        return client.pointee.reading(goesOn: true)
      }
    }
    counters.listeners[Int(client.pointee.listener)].requests.increase()
    countClient(client)
    return dispatchRequest(index, client, &head, options, count)
  }

  /// As `takeHead`, for a request that has waited for its admission. It keeps its exchange.
  mutating func restartExchange(_ index: ClientIndex, _ client: Client, _ count: Int) -> Reading {
    var options = snapshot.listeners[Int(client.pointee.listener)].requestOptions
    if client.pointee.isTrusted { options.insert(.trustedSource) }
    var head = RequestHead()
    guard
      case .complete = head.parse(
        receiveStart, count: count, limits: widestLimits, options: options, scratch: headScratch)
    else {
      closeClient(index, client, abortively: true)
      return .closed
    }
    changePhase(of: client, by: .authEnded)
    describeRequest(client, head)
    cutReservedHeaders(client, &head)
    return dispatchRequest(index, client, &head, options, count)
  }

  @inline(__always)  // once per request
  private mutating func describeRequest(_ client: Client, _ head: RequestHead) {
    client.pointee.exchange.method = head.method
    client.pointee.exchange.isOldVersion = head.isOldVersion
    client.pointee.exchange.wantsUpgrade = head.flags.contains(.upgrade)
    client.pointee.exchange.signsIn = head.flags.contains(.signsInConnection)
    client.pointee.exchange.bodyFraming = head.framing
    client.pointee.exchange.bodyByteCount = head.framing.isCounted ? head.contentLength : 0
    client.pointee.exchange.awaitsContinue = head.flags.contains(.expectsContinue)
    client.pointee.keepsAlive = head.keepsAlive && !client.pointee.carrier.exists
    if head.framing.isNone {
      changePhase(of: client, by: .headParsed)
    } else {
      changePhase(of: client, by: .headWithBodyParsed)
    }
  }

  @inline(__always)  // once per request
  private mutating func dispatchRequest(
    _ index: ClientIndex, _ client: Client, _ head: inout RequestHead, _ options: RequestOptions, _ count: Int
  ) -> Reading {
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    if head.framing.isCounted && head.contentLength > listener.pointee.maximumBodyByteCount {
      counters.listeners[Int(client.pointee.listener)].refused.increase()
      answer(index, client, status: 413, "the body is larger than this listener allows")
      return client.pointee.reading(goesOn: false)
    }
    if let tls = listener.pointee.tls, applyTLSRules(index, client, head, count, tls) == .taken {
      return client.pointee.reading(goesOn: true)
    }
    if head.maxForwards == 0 { return answerHere(index, client, head, count) }

    client.pointee.exchange.pool = listener.pointee.pool
    if listener.pointee.routes.count > 0 && applyRoutes(index, client, head, count) == .taken {
      return client.pointee.reading(goesOn: true)
    }
    var (server, cause) = choosePoolAndServer(client, head)
    while !server.exists, cause.isNoneUp, standIn(client) { (server, cause) = choosePoolAndServer(client, head) }
    let pool = snapshot.pools.at(client.pointee.exchange.pool)
    let waits = !server.exists && cause.isFull && pool.pointee.terms.queueSize > 0
    if !server.exists && !waits {
      keepRequestLine(client, of: head)
      // The rest of what came belongs to this request or to the next one.
      holdRest(client, head, count)
      if !cause.isNoneUp
        || sorry(index, client, head, of: receiveStart, route(of: client)?.pointee.rewrite) == .declined
      {
        noServer(index, client, cause)
      }
      return client.pointee.reading(goesOn: true)
    }
    client.pointee.exchange.setsCookie = pool.pointee.cookieName != nil && !cause.isCookie

    prepareForwarding(index, client)
    var additions = RequestAdditions(forwarding: client.pointee.forwardingText, via: listener.pointee.via)
    additions.port = forwardedPort(index, client, head, isTold: listener.pointee.tellsPort)
    if client.pointee.carrier.exists { prepareStream(client, &head, options, &additions) }
    if client.pointee.exchange.route >= 0 { applyRoute(client, &head, &additions) }
    if let layers = client.pointee.exchange.layers { applyLayers(client, layers, &head, &additions) }
    if snapshot.logDetail == .fields { identify(client, &head, &additions) }
    if listener.pointee.tls?.pointee.asksForCertificates == true, let session = secureSession(of: client) {
      additions.certificate = session.certificateField
    }
    if head.host.isEmpty {
      additions.defaultHost = snapshot.servers[waits ? pool.pointee.servers[0] : server].host
    }
    // Head and a small body in one buffer, sent at once, kept for a second try.
    let bound = head.writtenByteBound(additions)
    let arrived = count &- Int(head.byteCount)
    let beside = head.framing.isNone ? 0 : min(arrived &+ 64, Self.heldByteCount)
    var request = buffers.take(bound &+ beside)
    request.end = Int32(
      truncatingIfNeeded: head.write(
        from: receiveStart, scratch: headScratch, options: options, additions: additions, to: request.bytes,
        capacity: bound))
    for name in snapshot.taggedCookies where !head.cookie.isEmpty {
      request.end = Int32(TaggedCookie.removeTags(from: name, inRequest: request.bytes, count: request.count))
    }
    client.pointee.exchange.request = request
    if snapshot.hasOwnHosts { client.pointee.exchange.host = HostField.range(in: request.bytes, count: request.count) }

    let body = receiveStart + Int(head.byteCount)
    var reading: Reading = .goesOn
    if head.framing.isNone {
      client.pointee.stream.holdNext(body, arrived, &buffers)
    } else if arrived > 0 {
      reading = takeBody(index, client, body, arrived)
      if client.pointee.phase != .body && client.pointee.phase != .waiting { return reading }
    }
    if waits {
      if !enqueue(index, client, forCookieServer: cause == .cookieFull) { queueIsFull(index, client) }
      return client.pointee.reading(goesOn: client.pointee.phase == .head)
    }
    let sent: Reading = sendExchange(index, client, to: server, mayReuse: true)
    return sent == .goesOn ? reading : sent
  }

  mutating func holdRest(_ client: Client, _ head: RequestHead, _ count: Int) {
    let arrived = count - Int(head.byteCount)
    client.pointee.stream.holdNext(receiveStart + Int(head.byteCount), arrived, &buffers)
  }

  @inline(__always)
  mutating func prepareForwarding(_ index: ClientIndex, _ client: Client) {
    if client.pointee.hasForwardingText { return }
    client.pointee.hasForwardingText = true
    client.pointee.forwardingText = ForwardingText(
      address: client.pointee.address, isSecure: client.pointee.isSecure,
      storage: forwardingTexts + index.offset * ForwardingText.byteCapacity)
  }

  // MARK: Bodies

  /// Whether more of the body can be passed on: what went before has been taken by the kernel.
  private func serverTakesBody(_ client: Client) -> Bool {
    let server = client.pointee.upstream
    if !server.exists { return false }
    let upstream = upstreams[server]
    return upstream.pointee.phase != .connecting && !serverOutputWaits(upstream)
  }

  /// Request bytes that the server's kernel has not taken.
  @inline(__always)
  func serverOutputWaits(_ upstream: Upstream) -> Bool {
    if !upstream.pointee.stream.output.isEmpty { return true }
    let client = upstream.pointee.client
    if !client.exists { return false }
    let exchange = clients[client]
    return Int(exchange.pointee.exchange.requestSentCount) < exchange.pointee.exchange.request.count
  }

  /// Takes `count` bytes of a body at `bytes`; what belongs to the next request is kept.
  mutating func takeBody(_ index: ClientIndex, _ client: Client, _ bytes: UnsafeMutablePointer<UInt8>, _ count: Int)
    -> Reading
  {
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    if client.pointee.exchange.awaitsContinue {
      client.pointee.exchange.awaitsContinue = false
      // It did not wait to be told.
      let server = client.pointee.upstream
      if server.exists && upstreams[server].pointee.phase != .connecting { awaitBody(index, client) }
    }
    if client.pointee.exchange.bodyFraming.isCounted {
      let here = Int(min(Int64(count), client.pointee.exchange.bodyByteCount))
      client.pointee.exchange.bodyByteCount &-= Int64(here)
      client.pointee.exchange.notes.bytesIn &+= Int64(here)
      if client.pointee.exchange.bodyByteCount == 0 { changePhase(of: client, by: .bodyEnded) }
      noteBodyProgress(index, client, here)
      client.pointee.stream.holdNext(bytes + here, count &- here, &buffers)
      return passBody(index, client, bytes, here)
    }
    let step = client.pointee.exchange.chunkedBody.read(bytes, count: count, output: .chunked, scratch: scratch)
    if case .fault(let fault) = step.status {
      badBody(index, client, status: 400, fault.words)
      return client.pointee.reading(goesOn: false)
    }
    client.pointee.exchange.bodyByteCount &+= Int64(step.payloadCount)
    client.pointee.exchange.notes.bytesIn &+= Int64(step.consumed)
    if client.pointee.exchange.bodyByteCount > listener.pointee.maximumBodyByteCount {
      badBody(index, client, status: 413, "the body is larger than this listener allows")
      return client.pointee.reading(goesOn: false)
    }
    if step.status.isEnd { changePhase(of: client, by: .bodyEnded) }
    noteBodyProgress(index, client, step.consumed)
    let rest = count &- step.consumed
    if step.status.isEnd {
      client.pointee.stream.holdNext(bytes + step.consumed, rest, &buffers)
    } else {
      client.pointee.stream.hold(bytes + step.consumed, rest, &buffers)
    }
    if step.status.isMore && client.pointee.stream.hasEnded && step.consumed < count {
      clientEndedWhileReading(index, client)
      return client.pointee.reading(goesOn: false)
    }
    // An unfinished size line is kept until more has come.
    let canGoOn = step.status.isEnd || step.consumed == count || client.pointee.stream.mayRead
    let passed =
      step.writtenCount > 0
      ? passBody(index, client, scratch, step.writtenCount)
      : passBody(index, client, bytes + step.forward.offset, step.forward.count)
    return passed == .goesOn && !canGoOn ? .stops : passed
  }

  /// Body bytes go beside the head if that has not been sent and there is room, else to the server.
  private mutating func passBody(
    _ index: ClientIndex, _ client: Client, _ bytes: UnsafePointer<UInt8>, _ count: Int
  ) -> Reading {
    if count == 0 || client.pointee.exchange.bodyIsDropped {
      // What is dropped here is in no buffer: the request must not be sent again as if it were whole.
      if count > 0 { client.pointee.exchange.isPastHolding = true }
      if client.pointee.phase == .waiting { awaitAnswer(index, client) }
      return .goesOn
    }
    let server = client.pointee.upstream
    let isHolding = !client.pointee.exchange.isPastHolding && !client.pointee.exchange.answerHasBegun
    let limit =
      snapshot.pools[client.pointee.exchange.pool].terms.speaksHTTP2 ? Self.heldByteCountOfStreams : Self.heldByteCount
    let total = client.pointee.exchange.request.count &+ count
    if isHolding && (total <= limit || total <= Self.largestHeldByteCount && mayBeRefused(server)) {
      buffers.append(bytes, count, to: &client.pointee.exchange.request)
      return !server.exists ? .goesOn : sendRequest(index, client, upstreams[server])
    }
    client.pointee.exchange.isPastHolding = true
    if !server.exists {
      // The head is about to be sent: keep this little behind it.
      buffers.append(bytes, count, to: &client.pointee.exchange.request)
      return .goesOn
    }
    let upstream = upstreams[server]
    if upstream.pointee.phase == .connecting
      || Int(client.pointee.exchange.requestSentCount) < client.pointee.exchange.request.count
    {
      buffers.append(bytes, count, to: &client.pointee.exchange.request)
      return .goesOn
    }
    if !upstream.pointee.stream.write(bytes, count, &buffers) { return serverRefusesBody(index, client, server) }
    client.pointee.stream.growWindow(readCount: count, largest: Self.largestWindow)
    client.pointee.stream.keepPace(with: upstream.pointee.stream)
    if client.pointee.phase == .waiting {
      upstream.pointee.stream.noteUndelivered()
      awaitAnswer(index, client)
    }
    return .goesOn
  }

  /// Whether nothing shows yet that a server of HTTP/2 has accepted the request's stream.
  private func mayBeRefused(_ server: UpstreamIndex) -> Bool {
    guard server.exists, let stream = upstreams[server].pointee.stream.http2 else { return false }
    return stream.sentByteCount <= Self.usualFirstWindow
  }

  @inline(never)
  private mutating func badBody(_ index: ClientIndex, _ client: Client, status: Int, _ reason: StaticString) {
    counters.listeners[Int(client.pointee.listener)].refused.increase()
    let ending = status == 413 ? Ending.tooLarge : .malformed
    if endIfAnswered(client, ending) == .taken { return }
    client.pointee.exchange.notes.ending = ending
    if client.pointee.exchange.headIsSent {
      cutOff(index, client)
    } else {
      client.pointee.keepsAlive = false
      answer(index, client, status: status, reason)
    }
  }
}
