// Answers that the balancer gives itself, in plain words.

internal import Balancing
internal import HTTP1

extension Worker {
  @inline(never)
  mutating func noServer(_ place: ClientIndex, _ client: Client, _ cause: ChoiceCause) {
    if cause == .notActive {
      // A site without its lease serves nothing, not even a copy.
      if let layers = client.pointee.exchange.layers { buffers.give(&layers.pointee.cache.key) }
      return answer(
        place, client, status: 503, "this site is not currently the active failover site", retryAfterSeconds: 1)
    }
    let pool = snapshot.pools[client.pointee.exchange.pool]
    let reason =
      switch cause {
      case .allFull: pool.allFull
      case .cookieFull: pool.cookieFull
      case .noneLeft: pool.noneLeft
      default: pool.noneUp
      }
    answer(place, client, status: 503, reason, retryAfterSeconds: 1)
  }

  mutating func answer(
    _ place: ClientIndex, _ client: Client, status: Int, _ reason: StaticString, retryAfterSeconds: Int = 0
  ) {
    let text = Text(start: reason.utf8Start, count: reason.utf8CodeUnitCount)
    answer(place, client, status: status, text, retryAfterSeconds: retryAfterSeconds)
  }

  /// Answers the client's request; no server has one for it any more.
  @inline(never)
  mutating func answer(_ place: ClientIndex, _ client: Client, status: Int, _ reason: Text, retryAfterSeconds: Int) {
    let ending = client.pointee.exchange.notes.ending
    // Our own 503 means that no server had room, unless it replaces a server's error.
    let isForwarded = !ending.isOfConnecting && (status != 503 || ending == .answeredHere)
    if (502...504).contains(status) && ending != .leftQueue
      && serveCopy(place, client, isForwarded: isForwarded) == .taken
    {
      return
    }
    leaveQueue(client)
    let server = client.pointee.upstream
    if server.exists { releaseServer(server, upstreams[server], reuse: false, abortively: true) }
    let closes = !client.pointee.keepsAlive || client.pointee.phase == .body || mustClose(client)
    let written = LocalResponse.write(
      status: status, reason: reason, date: date.text(), requestID: requestID(of: client), givenID: givenID(of: client),
      closes: closes, withoutBody: client.pointee.exchange.method.isHead,
      oldVersion: client.pointee.exchange.isOldVersion, retryAfterSeconds: retryAfterSeconds,
      page: errorPage(client, status), to: scratch, capacity: scratchByteCount)
    finishAnswer(place, client, editOwnResponse(client, written, isOfRoute: false), closes: closes)
  }

  /// OPTIONS or TRACE that may go no further.
  @inline(never)
  mutating func answerHere(_ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int) -> Reading {
    holdRest(client, head, count)
    if head.method != .options {
      answer(index, client, status: 501, "TRACE is not supported")
      return client.pointee.reading(goesOn: true)
    }
    let closes = !client.pointee.keepsAlive || !head.framing.isNone || mustClose(client)
    let written = LocalResponse.writeOptions(date: date.text(), closes: closes, to: scratch, capacity: scratchByteCount)
    finishAnswer(index, client, written, closes: closes)
    return client.pointee.reading(goesOn: true)
  }

  private func errorPage(_ client: Client, _ status: Int) -> LocalPage? {
    let pool = client.pointee.exchange.pool
    let own = pool.exists ? snapshot.pools[pool].terms.errorPages.first { $0.statuses.contains(status) } : nil
    return own ?? snapshot.listeners[Int(client.pointee.listener)].errorPages.first { $0.statuses.contains(status) }
  }

  /// Replaces the server's response by an error page. A 401 always passes, since its headers say how to sign in.
  @inline(never)
  mutating func intercept(_ place: ClientIndex, _ client: Client, _ upstream: Upstream, _ head: ResponseHead)
    -> Handling
  {
    let status = Int(head.status)
    guard snapshot.pools[client.pointee.exchange.pool].terms.intercepted.contains(where: { $0.contains(status) }),
      status != 401,
      !client.pointee.exchange.isCall
    else { return .declined }
    counters.serverTraffic[upstream.pointee.server.offset].add(1, TrafficLines.responses + status / 100 - 1)
    if status < 500 { sample(client, of: upstream.pointee.server, isError: false) }
    client.pointee.exchange.notes.ending = .answeredHere
    keepForErrorPage(of: head, client)
    answer(place, client, status: status, "the server could not fulfil this request")
    return .taken
  }

  private mutating func keepForErrorPage(of head: ResponseHead, _ client: Client) {
    let (layers, page) = (
      layers(of: client), errorPage(client, Int(head.status)).flatMap { HeadFields(lines: $0.fields) }
    )
    for field in HeadFields(Text(start: receiveStart, count: Int(head.byteCount)))
    where RefusalHeaders.isNeeded(field.name) && page?.contains(where: { field.resembles($0.name) }) != true {
      buffers.append(field.line, to: &layers.pointee.responseLines)
    }
  }

  /// Sends an answer from the scratch memory and goes on to the next request, or to closing.
  mutating func finishAnswer(_ place: ClientIndex, _ client: Client, _ count: Int, closes: Bool) {
    let count = addHSTS(client, toOwnAnswer: count)
    let ending = noteOwnAnswer(client, count)
    if !client.pointee.stream.write(scratch, count, &buffers) {
      clientIsGone(place, client)
      return
    }
    noteEnd(client, ending)
    leaveAnswered(place, client, closes: closes)
  }

  /// The stream has taken an answer of our own.
  mutating func leaveAnswered(_ place: ClientIndex, _ client: Client, closes: Bool) {
    endExchange(client)
    if !closes {
      awaitNextRequest(place, client)
      // Not from here: we may have been called while a request was read, and many may wait behind it.
      if client.pointee.stream.hasNext {
        client.pointee.sendsAhead = true
        goOnLater(place, client)
      }
      return
    }
    client.pointee.keepsAlive = false
    if client.pointee.stream.output.isEmpty {
      beginLinger(place, client)
    } else {
      finishClosing(place, client)
    }
  }
}
