// A server has failed: the worker carries out the decision of `RetryState`, or answers in plain words.

internal import Balancing
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives
internal import Synchronization

/// How a server's connection ended, or why its answer is of no use.
enum ServerFailure: UInt8 {
  /// Nothing was sent.
  case connect = 1
  /// The same, and told at once: nobody listens there.
  case refused
  /// The same: the TLS handshake has failed.
  case handshake
  /// The same: the server has not begun with the settings of HTTP/2.
  case preface
  /// Closed or reset, perhaps in the middle of an answer.
  case closed
  case malformed
  case timedOut
  /// It says itself that it cannot: 502, 503, 504.
  case unavailable
  /// An authentication server responds with 500, which turns its client away.
  case authError
  /// Any other status from 500 on.
  case error

  /// Nothing was sent, so no request can have provoked it.
  var isOfConnection: Bool { self == .connect || self == .refused || self == .handshake || self == .preface }

  init(status: Int, isOfAuthServer: Bool) {
    self = (502...504).contains(status) ? .unavailable : status == 500 && isOfAuthServer ? .authError : .error
  }

  /// For people, of live traffic.
  var words: String {
    switch self {
    case .connect: "a failed connection attempt"
    case .refused: "connection refused"
    case .handshake: "a failed TLS handshake"
    case .preface: "the server does not speak HTTP/2"
    case .closed: "connection lost"
    case .malformed: "a malformed response"
    case .timedOut: "no response in time"
    case .unavailable: "a response with status 502, 503 or 504"
    case .authError: "status 500 in response to an authentication request"
    case .error: "a response with status 5xx"
    }
  }
}

extension Worker {
  /// Requests that leave a server that has gone at a time, on each worker.
  private static let largestMoveCount = 64

  @inline(__always)
  mutating func addRetryCredit(_ pool: PoolSlot) {
    retryBudgets[pool].earn(percent: snapshot.pools[pool].retryBudgetPercent)
  }

  func affordsRetry(_ client: Client, _ pool: PoolSlot) -> Bool { retryBudgets[pool].allows(client: bit(of: client)) }

  mutating func payForRetry(_ client: Client, _ pool: PoolSlot) { retryBudgets[pool].pay(client: bit(of: client)) }

  /// The exchange on `upstream` cannot go on there.
  @inline(never)
  mutating func serverFailed(_ index: UpstreamIndex, _ upstream: Upstream, _ failure: ServerFailure) {
    if upstream.pointee.session != nil { return carrierFailed(index, upstream, failure) }
    let refused = excuseLateAlert(upstream)
    if let stream = upstream.pointee.stream.http2, takeStreamFailure(index, upstream, stream, failure) == .taken {
      return
    }
    let place = upstream.pointee.client
    let client = clients[place]
    let server = upstream.pointee.server
    if client.pointee.phase == .tunnel {
      tunnelConnectFailed(place, client, server, failure)
      return
    }
    // A client that cancels a download closes its side, and only the next write would show that it has gone.
    let isCancelled: Bool = client.pointee.exchange.headIsSent && client.pointee.stream.peerClosed
    let isClients =
      upstream.pointee.isExcused || failure == .closed && keptWaiting(place, client, upstream)
      || failure == .timedOut && (isCancelled || mayBeQuiet(client, upstream))
    if client.pointee.exchange.headIsSent {
      noteFailure(client, of: server, failure, isClients: isClients)
      client.pointee.exchange.notes.ending =
        failure == .timedOut ? .serverStalled : failure == .malformed ? .serverBadBody : .serverCutOff
      if failure == .closed && client.pointee.exchange.isCall { endCall(place, client) } else { cutOff(place, client) }
      return
    }
    let wasReused = upstream.pointee.isReused
    releaseServer(index, upstream, reuse: false, abortively: failure == .timedOut)
    let staleConnection = failure == .closed && wasReused && !client.pointee.exchange.answerHasBegun
    if !staleConnection { noteFailure(client, of: server, failure, isClients: isClients) }
    switch failure {
    case .connect, .refused, .handshake, .preface: connectFailed(place, client, server, failure)
    case .closed where client.pointee.exchange.answerHasBegun:
      client.pointee.exchange.notes.ending = .serverClosed
      answer(place, client, status: 502, "the server closed its connection in the middle of its response headers")
    case .closed: lostConnection(place, client, server, wasReused: wasReused, refused: refused)
    case .malformed: answer(place, client, status: 502, "the server's response is malformed")
    case .timedOut: timedOut(place, client, server)
    case .unavailable, .authError, .error:
      preconditionFailure("such an answer is passed on, or another server is asked")
    }
  }

  /// Whether a healthy server may have nothing to say for long: in a call of gRPC, an event stream, or any body of open length.
  private mutating func mayBeQuiet(_ client: Client, _ upstream: Upstream) -> Bool {
    if client.pointee.exchange.isCall { return true }
    if client.pointee.exchange.headIsSent { return upstream.pointee.bodyFraming != .counted }
    // Many servers send the head of an event stream only with its first event.
    guard let head = parseHeld(client) else { return false }
    var values = FieldValues(named: Text("accept"), in: head)
    guard let value = values.next(scratch) else { return false }
    return Text(start: scratch + value.offset, count: value.count).elementsEqual(Text("text/event-stream"))
  }

  @inline(never)
  mutating func connectFailedAtOnce(_ place: ClientIndex, _ client: Client, _ server: ServerSlot, _ result: Connected) {
    let isOurFault = result == .exhausted
    let failure = result == .refused ? ServerFailure.refused : .connect
    if !isOurFault { noteFailure(client, of: server, failure) }
    connectFailed(place, client, server, failure, isOurFault: isOurFault)
  }

  /// Nothing was sent: any method may go elsewhere. `isOurFault`: this node could not open a connection to that server, for
  /// which another one may have a port left.
  private mutating func connectFailed(
    _ place: ClientIndex, _ client: Client, _ server: ServerSlot, _ failure: ServerFailure, isOurFault: Bool = false
  ) {
    // No check finds a server that lacks one host's certificate, so the budget must not end these retries.
    let isRefused = failure == .refused || failure == .handshake && followsHost(server)
    if retry(place, client, server, after: .connectFailed(isRefused: isRefused)) == .taken { return }
    if isOurFault {
      client.pointee.exchange.notes.ending = .exhausted
      answer(
        place, client, status: 503, "this node cannot open more connections to servers", retryAfterSeconds: 1)
    } else if failure == .handshake {
      client.pointee.exchange.notes.ending = .serverHandshakeFailed
      noteNameUnserved(for: client, at: server)
      answerUnreachable(place, client, "the TLS handshake with the server failed")
    } else if failure == .preface {
      client.pointee.exchange.notes.ending = .serverWithoutStreams
      noteNameUnserved(for: client, at: server)
      answer(place, client, status: 502, "the server does not speak HTTP/2")
    } else {
      if client.pointee.exchange.notes.ending == .none { client.pointee.exchange.notes.ending = .connectFailed }
      answerUnreachable(place, client, "the connection to the server failed")
    }
  }

  private mutating func answerUnreachable(_ place: ClientIndex, _ client: Client, _ reason: StaticString) {
    guard snapshot.pools[client.pointee.exchange.pool].terms.isDownWhenUnreachable else {
      return answer(place, client, status: 502, reason)
    }
    if sorryForHeld(place, client) == .declined { answer(place, client, status: 503, reason, retryAfterSeconds: 1) }
  }

  private mutating func lostConnection(
    _ place: ClientIndex, _ client: Client, _ server: ServerSlot, wasReused: Bool, refused: NameFailures.Key?
  ) {
    let isOwn = belongs(client, to: server, snapshot.servers[server].pool)
    if retry(place, client, server, after: .connectionLost(wasReused: wasReused, isOwnServer: isOwn)) == .taken {
      return
    }
    if let refused { shared.nameFailures.noteLostRequest(refused) }
    client.pointee.exchange.notes.ending = .serverClosed
    answer(place, client, status: 502, "the server closed its connection before it responded")
  }

  func decideRetry(_ event: RetryState.Event, _ client: Client, _ pool: PoolSlot) -> RetryState.Action {
    let exchange = client.pointee.exchange
    var facts = RetryState.Facts()
    facts.causes = snapshot.pools[pool].terms.retryCauses
    facts.attempts = snapshot.pools[pool].retryAttempts
    facts.pauses = snapshot.pools[pool].terms.retryPause > 0
    facts.sameServerAttempts = Int(snapshot.pools[pool].terms.sameServerAttempts)
    facts.method = exchange.method
    facts.isRepeatable = snapshot.pools[pool].terms.mayRepeat(exchange.method)
    facts.isHeldSoFar = !exchange.isPastHolding && !exchange.request.isEmpty
    facts.isHeld = facts.isHeldSoFar && client.pointee.phase != .body
    facts.answerHasBegun = if case .badStatus = event { exchange.interimCount > 0 } else { exchange.answerHasBegun }
    return client.pointee.exchange.retries.handle(event, facts)
  }

  /// Declines if the request gets no other try.
  mutating func retry(
    _ place: ClientIndex, _ client: Client, _ server: ServerSlot, after event: RetryState.Event
  ) -> Handling {
    let pool = snapshot.servers[server].pool
    if snapshot.pools[pool].terms.isLeased, hasLostLease(pool) { return .declined }
    switch decideRetry(event, client, pool) {
    case .giveUp, .move: return .declined
    case .otherServer(let isFree): return tryElsewhere(place, client, server, pool, isFree: isFree)
    case .pause: return pause(place, client, before: server)
    case .otherServerOrPause(let isFree):
      if tryElsewhere(place, client, server, pool, isFree: isFree) == .taken { return .taken }
      return pause(place, client, before: server)
    case .otherServerOrSame: if tryElsewhere(place, client, server, pool, staysOnSide: true) == .taken { return .taken }
    case .sameServer: break
    case .otherConnection(let triesOthers):
      if triesOthers && tryElsewhere(place, client, server, pool, isFree: true, staysOnSide: true) == .taken {
        return .taken
      }
      noteRetry(client, pool: pool)
      client.pointee.exchange.bodyIsDropped = false
      sendAndReadOn(place, client, to: server)
      return .taken
    }
    guard affordsRetry(client, pool) else { return .declined }
    payForRetry(client, pool)
    noteRetry(client, pool: pool)
    client.pointee.exchange.bodyIsDropped = false
    _ = sendExchange(place, client, to: server, mayReuse: false)
    return .taken
  }

  /// Whether another connection may have the request should a kept one turn out to be closed: all of it is held by now, and the
  /// pool repeats its method.
  @inline(__always)  // once per request
  func isRepeatable(_ client: Client) -> Bool {
    let pool = snapshot.pools.at(client.pointee.exchange.pool)
    return pool.pointee.terms.repeatsOverNew(client.pointee.exchange.method) && client.pointee.phase != .body
      && !client.pointee.exchange.isPastHolding
  }

  private mutating func timedOut(_ place: ClientIndex, _ client: Client, _ server: ServerSlot) {
    if retry(place, client, server, after: .timedOut) == .taken { return }
    answer(place, client, status: 504, "the server did not respond in time")
  }

  /// The server has answered with a status that another server may be asked after. If one is asked, the answer is forgotten.
  @inline(never)
  mutating func repeatAfterStatus(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client
  ) -> Handling {
    let server = upstream.pointee.server
    let pool = snapshot.servers[server].pool
    guard decideRetry(.badStatus, client, pool) == .move,
      Int(client.pointee.exchange.requestSentCount) == client.pointee.exchange.request.count
    else { return .declined }
    // Only for another server that is well: without one, this answer is the answer.
    guard moveRequest(index, upstream, place, client, pool) == .taken else { return .declined }
    // The response is in no statistics, and a failing canary must not look clean.
    counters.servers[server].failures.increase()
    return .taken
  }

  /// Gives up the exchange on `upstream` for one with another server of the pool that is well. Declines if there is none.
  private mutating func moveRequest(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client, _ pool: PoolSlot
  ) -> Handling {
    let own = client.pointee.exchange
    if !affordsRetry(client, pool) || !client.pointee.exchange.tried.insert(upstream.pointee.server.offset) {
      return .declined
    }
    var (next, cause) = chooseServer(client)
    if isExhausted(next, cause), let other = chooseOtherSide(client) { (next, cause) = other }
    if !next.exists || availability(next).isLastResort {
      leaveStandIn(client, for: own)
      client.pointee.exchange.tried = own.tried
      return .declined
    }
    payForRetry(client, pool)
    client.pointee.exchange.retries.noteMove()
    client.pointee.exchange.answerHasBegun = false
    // Nothing more is read from its connection, so that carries nothing more.
    releaseServer(index, upstream, reuse: false, abortively: true)
    sendAgain(place, client, to: next, cause, client.pointee.exchange.pool)
    return .taken
  }

  func availability(_ server: ServerSlot) -> ServerAvailability {
    let record = snapshot.servers.at(server)
    return tables[record.pointee.pool].availability(Int(record.pointee.place))
  }

  /// The host of `server` has gone without a word: requests that wait for it and may be sent again go to others. What finds
  /// no room or no credit now gets another chance with the next check that meets silence.
  @inline(never)
  mutating func moveWaiting(awayFrom server: ServerSlot) {
    let pool = snapshot.servers[server].pool
    var count = 0
    for index in upstreams.indices {
      let upstream = upstreams[index]
      guard upstream.pointee.server == server, upstream.pointee.phase == .head, upstream.pointee.client.exists else {
        continue
      }
      let place = upstream.pointee.client
      let client = clients[place]
      guard decideRetry(.hostGone, client, pool) == .move, moveRequest(index, upstream, place, client, pool) == .taken
      else {
        continue
      }
      // The checks have judged the server already, and the request may have ended by now.
      counters.servers[server].failures.increase()
      count += 1
      // The others are not to drown in what one has left.
      if count == Self.largestMoveCount { return }
    }
  }

  /// Whether affinity ties the client to this server.
  private func belongs(_ client: Client, to server: ServerSlot, _ pool: PoolSlot) -> Bool {
    snapshot.pools[pool].hashesSource || client.pointee.exchange.cookieServer == server
  }

  /// Another server, without those that failed this request; the sorry site if none is up any more. Declines if there is
  /// none. What is sent for the second time goes over a new connection, because there is no third.
  private mutating func tryElsewhere(
    _ place: ClientIndex, _ client: Client, _ server: ServerSlot, _ pool: PoolSlot, isFree: Bool = false,
    staysOnSide: Bool = false
  ) -> Handling {
    let isNoted = client.pointee.exchange.tried.insert(server.offset)
    if !isNoted || client.pointee.exchange.request.isEmpty { return .declined }
    let own = client.pointee.exchange
    let (next, cause) = chooseWithStandIns(client, staysOnSide: staysOnSide)
    if cause.isNoneUp && sorryForHeld(place, client) == .taken { return .taken }
    let isPaid = isFree || affordsRetry(client, pool)
    if !next.exists {
      // They have no room: it waits for one of them.
      guard cause.isFull, isPaid, enqueue(place, client, forCookieServer: cause == .cookieFull) else {
        leaveStandIn(client, for: own)
        return .declined
      }
      if !isFree { payForRetry(client, pool) }
      noteRetry(client, pool: pool)
      client.pointee.exchange.bodyIsDropped = false
      return .taken
    }
    if !isPaid {
      leaveStandIn(client, for: own)
      return .declined
    }
    if !isFree { payForRetry(client, pool) }
    sendAgain(place, client, to: next, cause, client.pointee.exchange.pool)
    return .taken
  }

  /// The client goes to no pool that stands in after all: it is its own pool's again, as in `own`.
  func leaveStandIn(_ client: Client, for own: Exchange) {
    client.pointee.exchange.pool = own.pool
    client.pointee.exchange.cookieServer = own.cookieServer
    client.pointee.exchange.hashKey = own.hashKey
  }

  private mutating func sendAgain(
    _ place: ClientIndex, _ client: Client, to server: ServerSlot, _ cause: ChoiceCause, _ pool: PoolSlot
  ) {
    noteRetry(client, pool: pool)
    client.pointee.exchange.setsCookie = snapshot.pools[pool].cookieName != nil && !cause.isCookie
    client.pointee.exchange.bodyIsDropped = false
    sendAndReadOn(place, client, to: server)
  }

  /// Sends a request that could not go on before. What has come of its body meanwhile is read on: no event will tell.
  mutating func sendAndReadOn(_ place: ClientIndex, _ client: Client, to server: ServerSlot) {
    let reading: Reading = sendExchange(place, client, to: server, mayReuse: client.pointee.exchange.retries.mayReuse)
    if reading != .closed && client.pointee.phase == .body { goOnLater(place, client) }
  }
}
