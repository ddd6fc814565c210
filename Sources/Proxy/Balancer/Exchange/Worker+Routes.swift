// Requests on listeners with routes: the first route that matches decides where a request goes, or answers it.

internal import HTTP1
internal import Kernel
internal import Primitives
internal import Routing
internal import Templates

extension Worker {
  /// Finds the route of a request. A declined request goes to the pool that is noted in the exchange.
  @inline(never)
  mutating func applyRoutes(_ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int) -> Handling {
    guard let path = TargetPath.read(head, of: receiveStart, area: pathArea) else {
      if tookDefaultSplit(client, head) { return .declined }
      refuse(index, client, head, count, status: 400, "the path is ambiguous")
      return .taken
    }
    let host = TargetHost(head, of: receiveStart)
    var request = RouteRequest(
      head, of: receiveStart, scratch: headScratch, path: path, host: host, source: client.pointee.source)
    let hasLayers = listenerLayers(client) != nil
    if hasLayers { (request.certificate, request.peer) = (certificateName(of: client), peer(of: client)) }
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    var place = routes.count
    var candidates = candidateRoutes(for: request, client)
    if path.hasEncodedSlash { addRoutesAsSent(request, client, to: &candidates) }
    while let candidate = candidates.next() {
      let route = routes.baseAddress! + candidate
      switch route.pointee.match.verdict(on: request, patternMatcher) {
      case .differs:
        if route.pointee.guardsByHeader, route.pointee.match.matchesHiddenField(of: request, patternMatcher) {
          refuse(index, client, head, count, status: 400, "the Connection header lists a header that a route tests")
          return .taken
        }
        guard path.hasEncodedSlash, protectsAsSent(route, request) else { continue }
        if path.hasDots || route.pointee.layers?.pointee.groups.isEmpty == false {
          refuse(index, client, head, count, status: 400, "the path is ambiguous")
          return .taken
        }
      case .tooHard:
        refuse(index, client, head, count, status: 400, "matching the path against the routes took too long")
        return .taken
      case .matches:
        if route.pointee.exceptsByHeader, evadesException(of: candidate, request, client) {
          refuse(index, client, head, count, status: 400, "the Connection header lists a header that a route tests")
          return .taken
        }
      }
      place = candidate
      break
    }
    if place < routes.count, routes[place].servesFiles, !reconcileAliases(request, client, &place) {
      refuse(index, client, head, count, status: 400, "the path is ambiguous")
      return .taken
    }
    if place < routes.count {
      let route = routes.baseAddress! + place
      client.pointee.exchange.route = Int32(truncatingIfNeeded: place)
      client.pointee.exchange.pool = route.pointee.pool
      if !route.pointee.refusalRules.isEmpty { saveForRefusal(client, request, route) }
      if let rate = route.pointee.rate, limitRate(index, client, head, count, rate) == .taken { return .taken }
      if hasLayers || route.pointee.layers != nil, runLayers(index, client, request, count) == .taken { return .taken }
      switch route.pointee.action {
      case .pool:
        guard path.hasDots, route.pointee.rewrite?.applies(to: path) != true else { return .declined }
        return checkPathAsSent(index, client, head, count, path)
      case .redirect(let start, let target):
        redirect(index, client, head, count, start, target, path)
        return .taken
      case .respond(let start, let body):
        respond(index, client, head, count, start, fields: .empty, body: body)
        return .taken
      case .files(let root, let name):
        let folder = FileRoot(root: root, index: name, isRedirected: !route.pointee.isExact)
        serveFile(index, client, request, count, folder, route.pointee.rewrite)
        return .taken
      }
    }
    if client.pointee.exchange.pool.exists {
      if hasLayers, runLayers(index, client, request, count) == .taken { return .taken }
      return path.hasDots ? checkPathAsSent(index, client, head, count, path) : .declined
    }
    if mayBeCoalesced(client, head) {
      refuseMisdirected(index, client, head, count)
    } else {
      refuse(index, client, head, count, status: 404, "no route of this listener matches this request")
    }
    return .taken
  }

  /// The places of the routes that may match, in their order.
  func candidateRoutes(for request: RouteRequest, _ client: Client) -> RouteCandidates {
    snapshot.listeners[Int(client.pointee.listener)].routeIndex.candidates(for: request)
  }

  /// Adds the routes for `protectsAsSent`.
  @inline(never)
  private func addRoutesAsSent(_ request: RouteRequest, _ client: Client, to candidates: inout RouteCandidates) {
    var sent = request
    sent.path = request.path.withEncodedSlashes(of: receiveStart, area: targetArea)
    snapshot.listeners[Int(client.pointee.listener)].routeIndex.addCandidates(for: sent, to: &candidates)
  }

  /// Whether the route's `not` would leave this request to a protection, if Connection did not hide a header.
  @inline(never)
  private func evadesException(of place: Int, _ request: RouteRequest, _ client: Client) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    guard routes[place].match.exceptsHiddenField(of: request, patternMatcher) else { return false }
    // Any later protection counts, because it may also hold for other readings of the path.
    return !client.pointee.exchange.pool.exists || routes[(place + 1)...].contains(where: \.protects)
  }

  /// Responds with 429 if the source, or the value of a field, has sent too much.
  mutating func limitRate(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int, _ rate: RateRecord
  ) -> Handling {
    if client.pointee.isVisit { return .declined }
    // A request pays once: before it waits for its admission, or after it if the admission supplies the value.
    if case .admittedAsSent? = client.pointee.exchange.layers?.pointee.auth { return .declined }
    let hasWaited = client.pointee.exchange.layers.map { $0.pointee.auth != .none } ?? false
    guard hasWaited == isCopied(rate.field, client) else { return .declined }
    let wait: Int64
    if hasWaited {
      let value = copiedFields(client)?.first { $0.name.spells(rate.field) }?.value
      wait = shared.rates.take(value ?? .empty, rule: rate.name, rate.rule, now: now)
    } else if rate.field.isEmpty {
      wait = shared.rates.take(client.pointee.source, rule: rate.name, rate.rule, now: now)
    } else {
      var values = PassedFieldValues(named: rate.field, in: head, scratch: headScratch)
      // Of several values nobody knows which one a server takes: such requests share the bucket of those without any.
      let first = values.next(receiveStart)
      let only = values.next(receiveStart) == nil ? first : nil
      let value = only.map { Text(start: receiveStart + $0.offset, count: $0.count) } ?? .empty
      wait = shared.rates.take(value, rule: rate.name, rate.rule, now: now)
    }
    if wait == 0 { return .declined }
    counters.listeners[Int(client.pointee.listener)].refused.increase()
    takeWholeBody(client, head, count)
    answer(
      index, client, status: 429, "the rate limit of this route was exceeded",
      retryAfterSeconds: Int((wait + 999_999_999) / 1_000_000_000))
    return .taken
  }

  /// The server gets `/admin/../x` as it was sent, and may route by its beginning. So a route that closes `/admin` closes that too.
  private mutating func checkPathAsSent(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int, _ path: TargetPath
  ) -> Handling {
    let request = routeRequest(head, client, path: path.unresolved(of: receiveStart, area: pathArea))
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    let place = candidateRoutes(for: request, client).first {
      routes[$0].match.verdict(on: request, patternMatcher) != .differs
    }
    switch place.map({ routes[$0].action }) {
    case .respond: break
    case .redirect where request.path.climbs: break
    default: return .declined
    }
    refuse(index, client, head, count, status: 400, "the path is ambiguous")
    return .taken
  }

  func routeRequest(_ head: RequestHead, _ client: Client, path: TargetPath) -> RouteRequest {
    var request = RouteRequest(
      head, of: receiveStart, scratch: headScratch, path: path, host: TargetHost(head, of: receiveStart),
      source: client.pointee.source)
    (request.certificate, request.peer) = (certificateName(of: client), peer(of: client))
    return request
  }

  /// The pool of a TCP client; `nobody`: none takes it.
  mutating func pool(of client: Client, name: String) -> PoolSlot {
    let name = Array(name.utf8)
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    for place in name.withUnsafeBufferPointer({ listener.pointee.routeIndex.candidates(forName: $0) }) {
      let route = listener.pointee.routes[place]
      guard route.match.holds(source: client.pointee.source, name: name, patternMatcher) else { continue }
      // A retry needs the other sides of a split.
      if route.layers?.pointee.split != nil { client.pointee.exchange.route = Int32(truncatingIfNeeded: place) }
      return pool(of: route, for: client.pointee.address)
    }
    return listener.pointee.pool
  }

  // MARK: Heads

  /// What the route changes of the head for the server.
  @inline(never)
  mutating func applyRoute(_ client: Client, _ head: inout RequestHead, _ additions: inout RequestAdditions) {
    guard let route = route(of: client) else { return }
    if !route.pointee.request.cut.isEmpty {
      head.cut(route.pointee.request.cut, from: receiveStart, scratch: headScratch)
      client.pointee.exchange.chunkedBody.dropsTrailers = true
    }
    additions.lines = route.pointee.request.lines
    if route.pointee.request.decidesPort { additions.port = 0 }
    if let rewrite = route.pointee.rewrite, let path = TargetPath.read(head, of: receiveStart, area: pathArea) {
      precondition(rewrite.writtenByteBound(path) <= Self.targetByteCount)
      additions.target = Text(start: targetArea, count: rewrite.write(path, of: receiveStart, to: targetArea))
    }
  }

  /// What the route changes of the head for the client.
  @inline(never)
  func applyRoute(_ client: Client, _ head: inout ResponseHead, _ additions: inout ResponseAdditions) {
    guard let route = route(of: client), !client.pointee.exchange.isWithAuthServer else { return }
    if !route.pointee.response.cut.isEmpty {
      head.cut(route.pointee.response.cut, from: receiveStart, scratch: headScratch)
    }
    additions.lines = route.pointee.response.lines
  }

  func route(of client: Client) -> UnsafePointer<RouteRecord>? {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    let place = Int(client.pointee.exchange.route)
    return place >= 0 && place < routes.count ? routes.baseAddress! + place : nil
  }

  // MARK: Answers

  mutating func refuse(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int, status: Int, _ reason: StaticString
  ) {
    counters.listeners[Int(client.pointee.listener)].refused.increase()
    client.pointee.exchange.notes.ending = .refused
    if status >= 500 { keepRequestLine(client, of: head) }
    takeWholeBody(client, head, count)
    answer(index, client, status: status, reason)
  }

  /// Directly, or as a trusted proxy before us says.
  func cameByHTTPS(_ client: Client, _ head: RequestHead) -> Bool {
    head.cameByHTTPS(in: receiveStart) || !head.flags.contains(.hasForwardedProto) && client.pointee.isSecure
  }

  mutating func redirect(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int, _ start: Text, _ target: TemplateParts,
    _ path: TargetPath
  ) {
    let needsHost = target.contains { $0.placeholder == .host || $0.placeholder == .authority }
    if needsHost && TargetHost(head, of: receiveStart).name.isEmpty {
      return refuse(index, client, head, count, status: 400, "the request has no Host header")
    }
    var location = render(target, client, values(of: head, client, path: path), limit: Self.targetByteCount)
    location.joinLeadingSlashes()
    location.append("\r\n")
    if location.hasOverflowed {
      return refuse(index, client, head, count, status: 414, "the redirect URL would be too long")
    }
    respond(index, client, head, count, start, fields: location.text, body: .empty)
  }

  mutating func respond(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int, _ start: Text, fields: Text, body: Text
  ) {
    // "HTTP/1.1 503 …": the status alone would blame a server.
    if start[9] == UInt8(ascii: "5") {
      if client.pointee.exchange.notes.ending == .none { client.pointee.exchange.notes.ending = .answeredHere }
      keepRequestLine(client, of: head)
    }
    takeWholeBody(client, head, count)
    sendPrepared(index, client, start, fields: fields, body: body)
  }

  /// Answers with a head that is ready up to what every answer has, and a body. `lines`: more fields; nil: the route's.
  mutating func sendPrepared(
    _ index: ClientIndex, _ client: Client, _ start: Text, fields: Text = .empty, lines: Text? = nil,
    body: Text = .empty
  ) {
    let closes = !client.pointee.keepsAlive || client.pointee.phase == .body || mustClose(client)
    let written = LocalResponse.write(
      prepared: start, fields: fields, lines: lines ?? route(of: client)?.pointee.response.lines ?? .empty,
      date: date.text(), body: body, closes: closes,
      withoutBody: client.pointee.exchange.method.isHead, oldVersion: client.pointee.exchange.isOldVersion, to: scratch,
      capacity: scratchByteCount)
    let isOfRoute = client.pointee.exchange.notes.ending != .sorrySite
    finishAnswer(index, client, editOwnResponse(client, written, isOfRoute: isOfRoute), closes: closes)
  }

  /// What came behind the head belongs to the next request, but for a body that is there as a whole.
  mutating func takeWholeBody(_ client: Client, _ head: RequestHead, _ count: Int) {
    let arrived = count - Int(head.byteCount)
    guard head.framing.isCounted, head.contentLength <= Int64(arrived) else {
      holdRest(client, head, count)
      return
    }
    let end = Int(head.byteCount) + Int(head.contentLength)
    changePhase(of: client, by: .bodyEnded)
    client.pointee.stream.holdNext(receiveStart + end, count - end, &buffers)
  }
}
