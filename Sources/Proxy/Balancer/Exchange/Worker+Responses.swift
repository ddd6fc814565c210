// Answers on their way from a server to a client.

internal import Balancing
internal import HTTP1
internal import Kernel
internal import Primitives

extension Worker {
  /// Reads and passes on as far as it goes, and as the client takes it.
  mutating func readServer(_ index: UpstreamIndex, _ upstream: Upstream) {
    if upstream.pointee.phase == .answered {
      answeredServerSpoke(index, upstream)
      return
    }
    let generation = upstream.pointee.generation
    var turn = 0
    while upstream.pointee.stream.hasMore {
      let place = upstream.pointee.client
      let client = clients[place]
      // A slow reader stops a fast writer.
      if !client.pointee.stream.output.isEmpty {
        if client.pointee.exchange.heldSince == 0 { client.pointee.exchange.heldSince = max(1, tick) }
        return
      }
      turn &+= upstream.pointee.phase == .body ? Self.bodyShare : 1
      if turn > Self.largestTurn {
        goOnLater(index, upstream)
        return
      }
      if upstream.pointee.phase == .body && isSpliced(upstream)
        && spliceAnswerBody(index, upstream, place, client) == .taken
      {
        if upstream.pointee.generation != generation || upstream.pointee.phase != .body { return }
        continue
      }
      let isUntried = upstream.pointee.stream.inputIsUntried
      var count = upstream.pointee.stream.takeInput(receiveStart, &buffers)
      // What came behind an interim answer may be the whole final one.
      if !isUntried {
        let isHead = upstream.pointee.phase == .head
        let room = room(upTo: isHead ? Self.headReadByteCount : Int(upstream.pointee.stream.window))
        precondition(count &+ room <= receiveByteCount)
        switch upstream.pointee.stream.read(into: receiveStart + count, room: room, &buffers) {
        case .bytes(let received): count &+= received
        case .blocked:
          upstream.pointee.stream.hold(receiveStart, count, &buffers)
          upstream.pointee.stream.acknowledge()
          return
        case .ended:
          serverEnded(index, upstream)
          return
        case .failed:
          serverFailed(index, upstream, .closed)
          return
        }
      }
      if !upstream.pointee.isReused && upstream.pointee.phase == .head && upstream.pointee.stream.tls != nil {
        noteNameServed(by: upstream)
      }
      client.pointee.exchange.answerHasBegun = true
      if upstream.pointee.phase == .head {
        takeAnswerHead(index, upstream, place, client, count)
      } else {
        passAnswerBody(index, upstream, place, client, receiveStart, count, headByteCount: 0)
      }
      if upstream.pointee.generation != generation { return }
      switch upstream.pointee.phase {
      case .head, .body: upstream.pointee.stream.acknowledge()
      case .tunnel:
        upstream.pointee.stream.acknowledge()
        relay(place, client)
        return
      default: return
      }
    }
  }

  mutating func goOnLater(_ index: UpstreamIndex, _ upstream: Upstream) {
    if upstream.pointee.stream.isDeferred { return }
    upstream.pointee.stream.isDeferred = true
    deferUntilAfterBatch(EventToken(index, upstream))
  }

  // MARK: Heads

  @inline(__always)  // once per answer
  private mutating func takeAnswerHead(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client, _ count: Int
  ) {
    var head = ResponseHead()
    let isHead = client.pointee.exchange.method.isHead
    switch head.parse(
      receiveStart, count: count, isHeadRequest: isHead, limits: Self.serverHeadLimits, scratch: headScratch)
    {
    case .complete: break
    case .incomplete:
      upstream.pointee.stream.hold(receiveStart, count, &buffers)
      return
    case .fault:
      serverFailed(index, upstream, .malformed)
      return
    }
    if head.status < 200 {
      takeInterim(index, upstream, place, client, head, count)
      return
    }
    if head.status >= 500 {
      let failure = ServerFailure(status: Int(head.status), isOfAuthServer: client.pointee.exchange.isWithAuthServer)
      blame(upstream.pointee.server, for: failure, client)
    }
    let terms = snapshot.pools.at(client.pointee.exchange.pool)
    if terms.pointee.terms.retries(status: Int32(head.status)),
      repeatAfterStatus(index, upstream, place, client) == .taken
    {
      return
    }
    if client.pointee.exchange.isWithAuthServer, takeAdmission(index, upstream, place, client, &head, count) == .taken {
      return
    }
    if head.status >= 500, replaceByCopy(place, client, upstream, status: Int(head.status)) == .taken { return }
    if let layers = client.pointee.exchange.layers, layers.pointee.cache.role != .none {
      showToCache(client, layers, head)
    }
    if head.status >= 400, intercept(place, client, upstream, head) == .taken { return }
    if client.pointee.carrier.exists && prepareStreamResponse(place, client, upstream, head) == .taken { return }
    client.pointee.exchange.notes.status = UInt16(truncatingIfNeeded: head.status)
    client.pointee.exchange.notes.isServerStatus = true
    client.pointee.exchange.notes.firstByteAt = now.nanoseconds
    if head.flags.contains(.signsInConnection) { upstream.pointee.isPinned = true }
    upstream.pointee.keepsAlive = head.keepsAlive
    upstream.pointee.bodyFraming = head.framing
    upstream.pointee.isEarly = client.pointee.phase == .body || serverOutputWaits(upstream)
    // Who waited to be told to go on is not to send its body after that, or sends it to nobody.
    if client.pointee.exchange.awaitsContinue && client.pointee.phase == .body {
      client.pointee.exchange.bodyIsDropped = true
    }
    if (mustClose(client) || serverWantsClose(upstream, head)) && !isSigningIn(client, head)
      // A server of HTTP/2 does not say in its head whether it takes the rest.
      || client.pointee.phase == .body && (!standing(client).wantsRest || upstream.pointee.stream.http2 != nil)
    {
      closeAfterAnswer(client)
    }
    var additions = ResponseAdditions()
    let isOld = client.pointee.exchange.isOldVersion
    switch head.framing {
    case .none, .counted: upstream.pointee.outgoing = .asReceived
    case .chunked, .untilClose:
      upstream.pointee.outgoing = isOld ? .untilClose : .chunked
      if isOld { closeAfterAnswer(client) }
    }
    additions.framing = upstream.pointee.outgoing
    additions.connection = client.pointee.keepsAlive ? (isOld ? .keepAlive : .implied) : .close
    additions.via = snapshot.listeners[Int(client.pointee.listener)].via
    let server = upstream.pointee.server
    if client.pointee.exchange.setsCookie { additions.cookie = snapshot.servers[server].setCookie }
    if snapshot.listeners[Int(client.pointee.listener)].servedBy >= 0 { nameServer(server, client, &head, &additions) }
    if client.pointee.exchange.route >= 0 { applyRoute(client, &head, &additions) }
    if client.pointee.isSecure { addHSTS(client, &head, &additions) }
    if !head.flags.contains(.hasDate) {
      additions.date = date.text()
    }
    var written = write(head, additions, of: upstream.pointee.server)
    if let layers = client.pointee.exchange.layers {
      let isWhole = head.framing.isCounted && head.contentLength <= count - Int(head.byteCount)
      written = finishHead(client, layers, written, length: head.contentLength, isWhole: isWhole)
    }
    client.pointee.exchange.headIsSent = true
    client.pointee.exchange.notes.headOut &+= UInt32(truncatingIfNeeded: written)
    if Int(client.pointee.exchange.requestSentCount) == client.pointee.exchange.request.count {
      retireRequest(client)
    }
    changePhase(of: upstream, by: .headParsed)
    upstream.pointee.bodyRemaining = max(0, head.contentLength)
    upstream.pointee.chunkedBody = ChunkedBody()
    if upstream.pointee.stream.http2 != nil {
      upstream.pointee.chunkedBody.origin = client.pointee.exchange.isCall ? .call : .stream
    }
    // The status of a call stands in its trailers.
    if client.pointee.exchange.route >= 0, !client.pointee.exchange.isCall, let route = route(of: client) {
      upstream.pointee.chunkedBody.dropsTrailers =
        !route.pointee.response.cut.isEmpty
        || route.pointee.layers?.pointee.responseRules.contains { !$0.cut.isEmpty } == true
    }
    let size = Int(head.byteCount)
    passAnswerBody(index, upstream, place, client, receiveStart + size, count &- size, headByteCount: written)
  }

  // MARK: Bodies

  /// Passes on `count` bytes of an answer's body at `bytes`, behind a head of `headByteCount` bytes in the scratch memory
  /// if that is not 0. What lies before `bytes`, `headroom` at least, may be overwritten.
  @inline(__always)  // once per read of an answer
  private mutating func passAnswerBody(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client,
    _ bytes: UnsafeMutablePointer<UInt8>,
    _ count: Int, headByteCount: Int
  ) {
    if let layers = client.pointee.exchange.layers {
      if layers.pointee.cache.capture != nil {
        captureBody(client, layers, upstream, Text(start: bytes, count: count), headByteCount: headByteCount)
      }
      if layers.pointee.encoder != nil {
        return passCompressedBody(index, upstream, place, client, bytes, count, headByteCount: headByteCount)
      }
    }
    var isDone = false
    var isClean = true
    var delivered = true
    switch upstream.pointee.bodyFraming {
    case .none:
      isDone = true
      isClean = count == 0
      delivered = send(client, bytes, 0, headByteCount, in: receiveArea)
    case .counted:
      let here = Int(min(Int64(count), upstream.pointee.bodyRemaining))
      upstream.pointee.bodyRemaining &-= Int64(here)
      isDone = upstream.pointee.bodyRemaining == 0
      isClean = here == count
      delivered = send(client, bytes, here, headByteCount, in: receiveArea)
    case .chunked:
      // The head, if there is one, lies at the start of the scratch memory; the body is re-framed right behind it.
      let output: ChunkedOutput = upstream.pointee.outgoing.isChunked ? .chunked : .content
      let area = scratch + headByteCount
      let step = upstream.pointee.chunkedBody.read(bytes, count: count, output: output, scratch: area)
      if case .fault = step.status {
        badAnswerBody(index, upstream, place, client)
        return
      }
      isDone = step.status.isEnd
      let rest = count &- step.consumed
      if isDone { isClean = rest == 0 } else { upstream.pointee.stream.hold(bytes + step.consumed, rest, &buffers) }
      delivered =
        step.writtenCount > 0
        ? send(client, area, step.writtenCount, headByteCount, in: scratch)
        : send(client, bytes + step.forward.offset, step.forward.count, headByteCount, in: receiveArea)
    case .untilClose:
      delivered = sendUntilClose(upstream, client, bytes, count, headByteCount)
    }
    if !delivered {
      clientIsGone(place, client)
      return
    }
    if isDone {
      finishExchange(index, upstream, place, client, isClean: isClean)
      return
    }
    let waits = !client.pointee.stream.output.isEmpty
    if client.pointee.carrier.exists && !waits { sendEarly(client) }
    upstream.pointee.stream.growWindow(readCount: count, largest: Self.largestWindow)
    bodyGoesOn(place, client, outputWaits: waits)
  }

  /// The rest of a body of known length is worth it: an answer's tail is read together with what may come behind it.
  @inline(__always)  // once per read of a body
  private func isSpliced(_ upstream: Upstream) -> Bool {
    upstream.pointee.bodyFraming == .counted && upstream.pointee.bodyRemaining >= Int64(Transport.splicedWindow)
      && upstream.pointee.stream.isSpliced(to: clients[upstream.pointee.client].pointee.stream) && pipe.isOpen
      && clients[upstream.pointee.client].pointee.exchange.layers?.pointee.readsBody != true
  }

  /// Declines if nothing was moved, and a read then tells why.
  @inline(never)
  private mutating func spliceAnswerBody(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client
  ) -> Handling {
    let limit = Int(min(Int64(room(for: upstream.pointee.stream)), upstream.pointee.bodyRemaining))
    switch splice(&upstream.pointee.stream, &client.pointee.stream, limit: limit) {
    case .bytes(let count):
      client.pointee.exchange.notes.bytesOut &+= Int64(count)
      counters.listeners[Int(client.pointee.listener)].spliced.add(UInt64(count))
      upstream.pointee.bodyRemaining &-= Int64(count)
      if upstream.pointee.bodyRemaining == 0 {
        finishExchange(index, upstream, place, client, isClean: true)
      } else {
        bodyGoesOn(place, client, outputWaits: !client.pointee.stream.output.isEmpty)
      }
    case .nothing: return .declined
    case .senderFailed: serverFailed(index, upstream, .closed)
    case .receiverFailed(let taken):
      client.pointee.exchange.notes.bytesOut &+= Int64(taken)
      clientIsGone(place, client)
    }
    return .taken
  }

  /// Head, from the scratch memory, and body to the client in one call: the head goes where the server's stood, right before
  /// the body. Nothing in `area` before `bytes` is needed any more.
  @inline(__always)
  mutating func send(
    _ client: Client, _ bytes: UnsafeMutablePointer<UInt8>, _ count: Int, _ headByteCount: Int,
    in area: UnsafeMutablePointer<UInt8>
  ) -> Bool {
    client.pointee.exchange.notes.bytesOut &+= Int64(headByteCount &+ count)
    if headByteCount == 0 { return count == 0 || client.pointee.stream.write(bytes, count, &buffers) }
    if count == 0 { return client.pointee.stream.write(scratch, headByteCount, &buffers) }
    if headByteCount > bytes - area {
      // More was added to it than there is room for.
      return client.pointee.stream.write(scratch, headByteCount, &buffers)
        && client.pointee.stream.write(bytes, count, &buffers)
    }
    let start = bytes - headByteCount
    if start != scratch { start.update(from: scratch, count: headByteCount) }
    return client.pointee.stream.write(start, headByteCount &+ count, &buffers)
  }

  /// A body that ends by close, as one chunk per read, or as it is for HTTP/1.0.
  @inline(never)
  private mutating func sendUntilClose(
    _ upstream: Upstream, _ client: Client, _ bytes: UnsafeMutablePointer<UInt8>, _ count: Int, _ headByteCount: Int
  ) -> Bool {
    if count == 0 || upstream.pointee.outgoing == .untilClose {
      return send(client, bytes, count, headByteCount, in: receiveArea)
    }
    var size: InlineArray<32, UInt8> = .init(repeating: 0)
    var sizeCount = 0
    withUnsafeMutableBytes(of: &size) { raw in
      let line = raw.baseAddress!.assumingMemoryBound(to: UInt8.self)
      sizeCount = ChunkEncoding.writeSizeLine(count, to: line)
      // The size goes before the data, the separator behind it: there is room on both sides.
      (bytes - sizeCount).update(from: line, count: sizeCount)
    }
    (bytes + count).update(from: ChunkEncoding.separator.utf8Start, count: 2)
    return send(client, bytes - sizeCount, sizeCount + count + 2, headByteCount, in: receiveArea)
  }

  /// Whoever is slow now has the time-out.
  @inline(never)
  mutating func bodyGoesOn(_ place: ClientIndex, _ client: Client, outputWaits: Bool) {
    upstreams[client.pointee.upstream].pointee.stream.keepPace(with: client.pointee.stream)
    if outputWaits {
      watch(place, client)
      if !client.pointee.isOpen { return }
      timers.set(place, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle)
    } else {
      awaitAnswer(place, client)
    }
  }

  @inline(never)
  mutating func badAnswerBody(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client
  ) {
    // Servers of gRPC repeat bad input in their status, which may so become too large.
    noteFailure(client, of: upstream.pointee.server, .malformed, isClients: client.pointee.exchange.isCall)
    client.pointee.exchange.notes.ending = .serverBadBody
    cutOff(place, client)
  }

  /// The server has closed where more was due.
  @inline(never)
  private mutating func serverEnded(_ index: UpstreamIndex, _ upstream: Upstream) {
    let place = upstream.pointee.client
    let client = clients[place]
    guard upstream.pointee.phase == .body, upstream.pointee.bodyFraming.isUntilClose, !upstream.pointee.stream.isCut
    else {
      serverFailed(index, upstream, .closed)
      return
    }
    if client.pointee.exchange.layers?.pointee.encoder != nil {
      if !sendCompressed(client, .empty, isLast: true) { return clientIsGone(place, client) }
    } else if upstream.pointee.outgoing.isChunked {
      let end = ChunkEncoding.end
      client.pointee.exchange.notes.bytesOut &+= Int64(end.utf8CodeUnitCount)
      if !client.pointee.stream.write(end.utf8Start, end.utf8CodeUnitCount, &buffers) {
        clientIsGone(place, client)
        return
      }
    }
    upstream.pointee.keepsAlive = false
    finishExchange(index, upstream, place, client, isClean: true)
  }

  // MARK: The end

  /// The answer is complete. The server's connection is pooled if nothing speaks against it, the client's goes on to the
  /// next request or is closed.
  @inline(__always)  // once per request
  mutating func finishExchange(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client, isClean: Bool,
    _ ending: Ending = .complete
  ) {
    let isClean = isClean && !upstream.pointee.stream.peerClosed && isDrained(upstream)
    var (isReusable, ending): (Bool, Ending) = (false, ending)
    switch standing(client).answerEnded(isClean: isClean) {
    case .awaitRest:
      changePhase(of: upstream, by: .respondedEarly)
      return restOfRequestIsDue(place, client)
    case .reuseUpstream:
      // A sign-in has to end on the connection that it began on. A stream of HTTP/2 is never such a connection.
      isReusable =
        !upstream.pointee.isOutdated
        || upstream.pointee.isPinned && client.pointee.exchange.signsIn && client.pointee.exchange.notes.status == 401
    case .closeUpstream: break
    case .closeBoth:
      client.pointee.keepsAlive = false
      if client.pointee.exchange.bodyIsBroken { ending = client.pointee.exchange.notes.ending }
    }
    if client.pointee.exchange.notes.status < 500 { sample(client, of: upstream.pointee.server, isError: false) }
    noteEnd(client, ending)
    if upstream.pointee.isPinned {
      releasePinned(index, upstream, client, isReusable: isReusable, abortively: ending != .complete)
    } else {
      let reuse = isReusable && stopDeadline == nil && isPooled(upstream)
      releaseServer(index, upstream, reuse: reuse, abortively: ending != .complete)
    }
    endExchange(client)
    if !client.pointee.keepsAlive {
      finishClosing(place, client)
      return
    }
    nextRequest(place, client)
  }

  @inline(__always)
  private mutating func nextRequest(_ place: ClientIndex, _ client: Client) {
    awaitNextRequest(place, client)
    guard client.pointee.isOpen, client.pointee.stream.hasNext else { return }
    client.pointee.sendsAhead = true
    readClient(place, client)
  }

  @inline(__always)
  mutating func awaitNextRequest(_ place: ClientIndex, _ client: Client) {
    changePhase(of: client, by: .keptAlive)
    client.pointee.idleSince = tick
    timers.set(place, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle)
    if !client.pointee.stream.isRegistered { watch(place, client) }
  }
}
