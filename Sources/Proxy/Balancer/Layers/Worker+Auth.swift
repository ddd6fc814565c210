// Admission to routes with `auth`. A request that must wait for the verdict is set aside whole, and is then routed again.
// So a reload in between cannot let it past a rule that it has not satisfied.

internal import HTTP1
internal import Primitives
internal import Routing
internal import Templates

extension Worker {
  /// A taken request has been answered, or waits for admission.
  mutating func authorize(_ index: ClientIndex, _ client: Client, _ request: RouteRequest, _ count: Int) -> Handling {
    let protects: Bool = listenerLayers(client)?.pointee.protects == true
    if protects, evadedRoute(request, client, among: .accessRules) != nil, isOfRestrictedSite(request, client) {
      refuse(index, client, request.head, count, status: 400, "the path is ambiguous")
      return .taken
    }
    // Some servers decode a host, or take the first name of a list.
    if protects, request.head.host.text(of: receiveStart).contains(where: Text("%,;").contains) {
      refuse(index, client, request.head, count, status: 400, "the host is ambiguous")
      return .taken
    }
    if listenerLayers(client)?.pointee.limitsRates == true, limitEvadedRate(index, client, request, count) == .taken {
      return .taken
    }
    if client.pointee.exchange.layers?.pointee.awaitsCertificate == true, leadsToSignIn(client) {
      refuse(index, client, request.head, count, status: 503, "signing in needs HTTPS, which has no certificate yet")
      return .taken
    }
    guard let auth = route(of: client)?.pointee.layers?.pointee.auth?.pointee else { return .declined }
    let layers = layers(of: client)
    layers.pointee.isPrivate = true
    if layers.pointee.auth == .admitted(auth.identity) { return .declined }
    buffers.give(&layers.pointee.user)
    buffers.give(&layers.pointee.copiedLines)
    buffers.give(&layers.pointee.requestLines)
    // The first admission may have renewed the session.
    if layers.pointee.auth != .admittedAsSent(auth.identity) { buffers.give(&layers.pointee.responseLines) }
    guard case .forward(let pool, let target, _) = auth.method else {
      return checkPassword(index, client, request.head, count, auth)
    }
    askAuthServer(index, client, request, count, auth.identity, pool, target)
    return .taken
  }

  /// Whether the route has `auth`, or leads to the pages of an authentication server.
  @inline(never)
  private func leadsToSignIn(_ client: Client) -> Bool {
    let own = route(of: client)
    return own?.pointee.auth != nil
      || listenerLayers(client)?.pointee.signInPools.contains { pool in
        pool == client.pointee.exchange.pool || own?.pointee.hasPool { $0 == pool } == true
      } == true
  }

  /// Whether this request's host has an access rule, or its pool has `auth`. A sign-in must not change wholly public sites.
  @inline(never)
  private func isOfRestrictedSite(_ request: RouteRequest, _ client: Client) -> Bool {
    let (own, pool) = (route(of: client), client.pointee.exchange.pool)
    func isOwn(_ other: PoolSlot) -> Bool { other == pool || own?.pointee.hasPool { $0 == other } == true }
    return snapshot.listeners[Int(client.pointee.listener)].routes.contains {
      ($0.restrictsAccess || $0.deniesPaths) && $0.match.coversHost(of: request)
        || $0.auth != nil && $0.hasPool(where: isOwn)
    }
  }

  /// The place of another route that guards a path which the server may take this one for.
  @inline(never)
  func evadedRoute(_ request: RouteRequest, _ client: Client, among guards: RouteGuard) -> Int? {
    // The balancer's own responses read the path as the routes do.
    guard let listener = listenerLayers(client), case let matches = listener.pointee.lenientMatches, !matches.isEmpty,
      client.pointee.exchange.pool.exists
    else { return nil }
    let (routes, own) = (snapshot.listeners[Int(client.pointee.listener)].routes, Int(client.pointee.exchange.route))
    let sent = request.path.sent.isEmpty ? Text("/") : request.path.sent.text(of: receiveStart)
    for reading in PathReading.allCases.prefix(PathReading.isUnusual(sent) ? .max : 1) {
      guard let path = reading.read(sent, into: targetArea) else {
        return possibleGuard(request, client, matches, guards)
      }
      var (whole, stem) = (request, request)
      (whole.path.text, stem.path.text) = (path, PathReading.stem(of: path) ?? .empty)
      var leavesScriptOpen = false
      // The candidates of a path include those of its stem.
      let candidates = listener.pointee.lenientIndex.candidates(for: whole)
      // Other open routes would not get this request, so they exempt nothing.
      for place in candidates where place == own || guards.includes(routes[place]) {
        // npm asks for /@scope%2fname, which a route for /@scope is meant to take from a catch-all.
        if reading == .encodedSlashes, place != own, !routes[place].match.looksAtPath { continue }
        if place != own, own >= 0, routes[own].isAsStrict(as: routes[place]) { continue }
        if !leavesScriptOpen, matches[place].verdict(on: whole, patternMatcher) != .differs {
          guard place == own else { return place }
          leavesScriptOpen = ignoresScript(whole, stem) { matches[own].verdict(on: $0, patternMatcher) != .differs }
          if !leavesScriptOpen || laterRouteOpens(request, whole, stem, client, candidates, matches, guards) { break }
        }
        guard place != own, !stem.path.text.isEmpty else { continue }
        // Without its slash, `/public/` would escape an exception for `^/public/`.
        if matches[place].excepts(whole, patternMatcher),
          !ignoresScript(whole, stem, { matches[place].excepts($0, patternMatcher) })
        {
          continue
        }
        if matches[place].verdict(on: stem, patternMatcher) != .differs,
          !sent.starts(with: stem.path.text) || !earlierRouteOpens(stem, before: place, client)
        {
          return place
        }
      }
    }
    return nil
  }

  /// Whether the script itself would reach this request's pool by an open route before this place, as a front controller does.
  private func earlierRouteOpens(_ stem: RouteRequest, before place: Int, _ client: Client) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    for earlier in candidateRoutes(for: stem, client)
    where earlier < place && routes[earlier].match.verdict(on: stem, patternMatcher) != .differs {
      return !routes[earlier].protects && routes[earlier].hasPool { $0 == client.pointee.exchange.pool }
    }
    return false
  }

  /// Whether the request would also reach its pool without the routes that ignore its script.
  private func laterRouteOpens(
    _ request: RouteRequest, _ whole: RouteRequest, _ stem: RouteRequest, _ client: Client,
    _ candidates: RouteCandidates, _ matches: UnsafeBufferPointer<RouteMatch>, _ guards: RouteGuard
  ) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    for place in candidates where place > Int(client.pointee.exchange.route) {
      func holds(_ reading: RouteRequest) -> Bool { matches[place].verdict(on: reading, patternMatcher) != .differs }
      if guards.includes(routes[place]) {
        if holds(whole) || holds(stem) { return false }
      } else if routes[place].hasPool(where: { $0 == client.pointee.exchange.pool }),
        routes[place].match.verdict(on: request, patternMatcher) == .matches, holds(whole),
        !ignoresScript(whole, stem, holds)
      {
        return true
      }
    }
    return false
  }

  /// Whether a rule for `/a.php/x.css` holds only for the rest behind the script, unlike a rule that names `/index.php/public`.
  /// Both paths lie in the target area.
  private func ignoresScript(_ whole: RouteRequest, _ stem: RouteRequest, _ holds: (RouteRequest) -> Bool) -> Bool {
    guard stem.path.text.suffix(4).elementsEqual(Text(".php")), !holds(stem) else { return false }
    let last = targetArea + (stem.path.text.count - 1)
    last.pointee = UInt8(ascii: "x")
    defer { last.pointee = UInt8(ascii: "p") }
    return holds(whole)
  }

  /// Whether the route protects this path on a server that keeps "%2F" within a name, where `[^/]+` matches it.
  @inline(never)
  func protectsAsSent(_ route: UnsafePointer<RouteRecord>, _ request: RouteRequest) -> Bool {
    // The balancer itself finds files by the decoded path.
    if case .files = route.pointee.action { return false }
    guard route.pointee.protects else { return false }
    var sent = request
    sent.path = request.path.withEncodedSlashes(of: receiveStart, area: targetArea)
    return route.pointee.match.verdict(on: sent, patternMatcher) != .differs
  }

  /// The place of the first guard that some path could lead this request to.
  private func possibleGuard(
    _ request: RouteRequest, _ client: Client, _ matches: UnsafeBufferPointer<RouteMatch>, _ guards: RouteGuard
  ) -> Int? {
    for (place, route) in snapshot.listeners[Int(client.pointee.listener)].routes.enumerated() {
      if guards.includes(route), matches[place].mayMatch(request, patternMatcher) { return place }
      if place == client.pointee.exchange.route, !route.match.looksAtPath { break }
    }
    return nil
  }

  /// Keeps the `count` bytes of the receive area. Nothing more is read from the client until `resumeAfterAuth`.
  mutating func setAside(_ client: Client, _ head: RequestHead, _ count: Int, as state: AuthState) {
    let layers = layers(of: client)
    (layers.pointee.auth, layers.pointee.lastServer) = (state, client.pointee.lastServer)
    buffers.append(receiveStart, Int(head.byteCount), to: &layers.pointee.head)
    holdRest(client, head, count)
    // After any other end, the unread body must not be taken for the next request.
    if client.pointee.phase == .body { (client.pointee.keepsAlive, client.pointee.expectsMore) = (false, true) }
    changePhase(of: client, by: .authBegan)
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
    (exchange.notes.server, exchange.notes.ending, exchange.notes.serverFailures) = (.nobody, .none, ServerFailures())
    client.pointee.exchange = exchange
    var count = layers.pointee.head.count
    receiveStart.update(from: layers.pointee.head.bytes, count: count)
    buffers.give(&layers.pointee.head)
    count += client.pointee.stream.takeInput(receiveStart + count, &buffers)
    if restartExchange(index, client, count) == .goesOn { readClient(index, client) }
    guard client.pointee.isOpen else { return }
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
    case .asking, .admittedAsSent, .hashing, .turnedAway, .timedOut:
      if status != 0 { counters.listeners[listener].layers.authFailed.increase() }
    }
  }
}

/// The routes that hold for every spelling of their paths.
enum RouteGuard {
  case accessRules, rateLimits

  fileprivate func includes(_ route: RouteRecord) -> Bool { self == .accessRules ? route.protects : route.rate != nil }
}

extension RouteRecord {
  fileprivate func hasPool(where holds: (PoolSlot) -> Bool) -> Bool {
    guard let (_, pools) = layers?.pointee.split else { return pool.exists && holds(pool) }
    return pools.contains(where: holds)
  }

  /// Whether a client gains nothing by this route: it has the other's passwords, rate limit and request headers.
  /// An authentication server may judge by the path, so the same one proves nothing.
  fileprivate func isAsStrict(as other: RouteRecord) -> Bool {
    guard let own = layers?.pointee, let others = other.layers?.pointee, case .basic = own.auth?.pointee.method,
      own.auth?.pointee.identity == others.auth?.pointee.identity
    else { return false }
    if let limit = other.rate, rate?.rule != limit.rule || rate?.field.elementsEqual(limit.field) != true {
      return false
    }
    guard request.lines.elementsEqual(other.request.lines),
      request.cut.elementsEqual(other.request.cut, by: { $0.elementsEqual($1) })
    else { return false }
    return own.requestLines.elementsEqual(others.requestLines) {
      $0.placeholder == $1.placeholder && $0.text.elementsEqual($1.text)
    }
  }
}
