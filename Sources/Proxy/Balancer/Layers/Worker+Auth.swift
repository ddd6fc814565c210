// Admission to routes with `auth`. A request that must wait for the verdict is set aside whole, and is then routed again.
// So a reload in between cannot let it past a rule that it has not satisfied.

internal import HTTP1
internal import Primitives
internal import Routing

extension Worker {
  private enum Protection {
    case open
    case needs(UnsafePointer<AuthRecord>)
    case ambiguous
  }

  /// True: the request has been answered, or waits for admission.
  mutating func stoppedByAuth(_ index: ClientIndex, _ client: Client, _ request: RouteRequest, _ count: Int) -> Bool {
    switch protection(of: request, client) {
    case .open: return false
    case .ambiguous:
      refuse(index, client, request.head, count, status: 400, "the path is ambiguous")
      return true
    case .needs(let auth):
      let (layers, identity) = (layers(of: client), auth.pointee.identity)
      if layers.pointee.auth == .admitted(identity) { return false }
      buffers.give(&layers.pointee.user)
      buffers.give(&layers.pointee.requestLines)
      buffers.give(&layers.pointee.responseLines)
      guard case .forward(let pool, let target, _) = auth.pointee.method else {
        return stoppedByPassword(index, client, request.head, count, auth.pointee)
      }
      askAuthServer(index, client, request, count, identity, pool, target)
      return true
    }
  }

  /// The route's own `auth`, or that of a route which the server may take this path for.
  private func protection(of request: RouteRequest, _ client: Client) -> Protection {
    guard let matches = listenerLayers(client)?.pointee.lenientMatches, !matches.isEmpty else { return .open }
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    var found = route(of: client)?.pointee.layers?.pointee.auth
    let sent = request.path.sent.isEmpty ? Text("/") : request.path.sent.text(of: receiveStart)
    // The balancer's own answers read the path as the routes do.
    let readingCount =
      !client.pointee.exchange.pool.exists ? 0 : PathReading.isUnusual(sent) ? PathReading.allCases.count : 1
    var other = request
    for reading in PathReading.allCases.prefix(readingCount) {
      guard let path = reading.read(sent, into: targetArea) else { return .ambiguous }
      other.path.text = path
      for place in routes.indices {
        let auth = routes[place].layers?.pointee.auth
        // Other open routes would not get this request, so they exempt nothing.
        guard auth != nil || place == client.pointee.exchange.route else { continue }
        let verdict = matches[place].verdict(on: other, patternMatcher)
        if verdict == .differs { continue }
        if verdict == .tooHard { return .ambiguous }
        if let auth, let found, auth.pointee.identity != found.pointee.identity { return .ambiguous }
        found = found ?? auth
        break
      }
    }
    return found.map(Protection.needs) ?? .open
  }

  /// Keeps the `count` bytes of the receive area. Nothing more is read from the client until `resumeAfterAuth`.
  mutating func setAside(_ client: Client, _ head: RequestHead, _ count: Int, as state: AuthState) {
    let layers = layers(of: client)
    (layers.pointee.auth, layers.pointee.lastServer) = (state, client.pointee.lastServer)
    buffers.append(receiveStart, Int(head.byteCount), to: &layers.pointee.head)
    holdRest(client, head, count)
    // After any other end, the unread body must not be taken for the next request.
    if client.pointee.phase == .body { (client.pointee.keepsAlive, client.pointee.expectsMore) = (false, true) }
    client.pointee.phase = .waiting
  }

  /// The exchange has no server any more. Overwrites the receive area.
  mutating func resumeAfterAuth(_ index: ClientIndex, _ client: Client, as state: AuthState) {
    let layers = layers(of: client)
    (layers.pointee.auth, client.pointee.lastServer, client.pointee.expectsMore) = (
      state, layers.pointee.lastServer, false
    )
    dropRequest(client)
    let before = client.pointee.exchange
    var exchange = Exchange(
      generation: before.generation, nextFree: before.nextFree, notes: before.notes, layers: layers)
    (exchange.notes.server, exchange.notes.ending) = (.nobody, .none)
    client.pointee.exchange = exchange
    var count = layers.pointee.head.count
    receiveStart.update(from: layers.pointee.head.bytes, count: count)
    buffers.give(&layers.pointee.head)
    count += client.pointee.stream.takeInput(receiveStart + count, &buffers)
    let generation = client.pointee.generation
    if restartExchange(index, client, count), client.pointee.generation == generation { readClient(index, client) }
    guard client.pointee.generation == generation else { return }
    // No event repeats an end that came during the wait.
    if client.pointee.stream.peerClosed { goOnLater(index, client) }
    watch(index, client)
  }

  func countAuth(_ client: Client, _ state: AuthState) {
    let (listener, status) = (Int(client.pointee.listener), client.pointee.exchange.notes.status)
    switch state {
    case .none: break
    case .admitted: counters.listeners[listener].layers.admitted.increase()
    case .wrongPassword: counters.listeners[listener].layers.denied.increase()
    case .turnedAway where status < 500: counters.listeners[listener].layers.denied.increase()
    // Without a status, the client has left.
    case .asking, .hashing, .turnedAway, .timedOut:
      if status != 0 { counters.listeners[listener].layers.authFailed.increase() }
    }
  }
}
