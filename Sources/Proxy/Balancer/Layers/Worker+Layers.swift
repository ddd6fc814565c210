// The places where a request enters the optional features: its beginning, its route, the head of its response, and its end.

internal import Compression
internal import HTTP1
internal import Primitives
internal import Routing
internal import TLS
internal import Templates

extension Worker {
  /// Makes them at their first use. The client has an exchange.
  mutating func layers(of client: Client) -> Layers {
    if let layers = client.pointee.exchange.layers { return layers }
    precondition(client.pointee.current != noExchange)
    let block = buffers.take(MemoryLayout<ExchangeLayers>.size)
    let layers = UnsafeMutableRawPointer(block.bytes).initializeMemory(
      as: ExchangeLayers.self, to: ExchangeLayers(block: block))
    client.pointee.exchange.layers = layers
    return layers
  }

  func listenerLayers(_ client: Client) -> UnsafePointer<ListenerLayers>? {
    snapshot.listeners[Int(client.pointee.listener)].layers
  }

  /// The head has just been parsed from the receive area, and its listener has layers.
  @inline(never)
  mutating func beginLayers(_ client: Client, _ head: inout RequestHead) {
    guard let listener = listenerLayers(client) else { return }
    if client.pointee.isTrusted, let name = listener.pointee.clientHeader.first {
      let slot = Int(client.pointee.listener)
      let source = ForwardedClient.find(
        in: HeadFields(head, of: receiveStart), named: name, trusted: snapshot.listeners[slot].trusted)
      counters.listeners[slot].layers.noteClient(isKnown: source != nil)
      layers(of: client).pointee.source = source
    }
    if listener.pointee.compresses { layers(of: client).pointee.accepted = AcceptedCodings(head, of: receiveStart) }
    cutReservedHeaders(client, &head)
  }

  /// Every parse of a client's head needs this again.
  func cutReservedHeaders(_ client: Client, _ head: inout RequestHead) {
    guard let listener = listenerLayers(client) else { return }
    func cut(_ names: UnsafeBufferPointer<Text>) {
      if names.isEmpty { return }
      head.cut(resembling: names, from: receiveStart, scratch: headScratch)
      client.pointee.exchange.chunkedBody.dropsTrailers = true
    }
    cut(listener.pointee.reservedHeaders)
    if !client.pointee.isTrusted {
      cut(listener.pointee.clientHeader)
    } else if case let dropped = listener.pointee.droppedForwarded, !dropped.isEmpty {
      head.cutForwarded(dropped, except: listener.pointee.keptForwarded, from: receiveStart, scratch: headScratch)
    }
  }

  @inline(never)
  func certificateName(of client: Client) -> Text? {
    guard listenerLayers(client)?.pointee.matchesCertificates == true, let session = secureSession(of: client),
      !session.certificateField.isEmpty
    else { return nil }
    return session.clientCommonName
  }

  /// The request has its route, or the listener's pool. A taken request has been answered or waits for admission.
  @inline(never)
  mutating func runLayers(_ index: ClientIndex, _ client: Client, _ request: RouteRequest, _ count: Int) -> Handling {
    if authorize(index, client, request, count) == .taken { return .taken }
    if listenerLayers(client)?.pointee.hasAllowList == true, passesAllowList(request, client) {
      layers(of: client).pointee.isPrivate = true
    }
    if !request.head.method.isSafe { noteChange(client, request.head) }
    guard let route = route(of: client), let own = route.pointee.layers else { return .declined }
    client.pointee.exchange.pool = stickySide(client, request.head) ?? pool(of: route.pointee, for: request.source)
    if renderTemplates(index, client, request, count, own) == .taken { return .taken }
    if let cache = own.pointee.cache { beginCache(client, request, cache) }
    return .declined
  }

  /// Another spelling of a limited path uses up that limit. A refusal could hit the application's true path, such as `/login/`.
  @inline(never)
  mutating func limitEvadedRate(
    _ index: ClientIndex, _ client: Client, _ request: RouteRequest, _ count: Int
  ) -> Handling {
    guard let place = evadedRoute(request, client, among: .rateLimits), place != client.pointee.exchange.route,
      let rate = snapshot.listeners[Int(client.pointee.listener)].routes[place].rate
    else { return .declined }
    return limitRate(index, client, request.head, count, rate)
  }

  /// Adds the layers' part to the head for the server, after the route's fixed edits.
  @inline(never)
  mutating func applyLayers(
    _ client: Client, _ layers: Layers, _ head: inout RequestHead, _ additions: inout RequestAdditions
  ) {
    if case .admitted(let identity) = layers.pointee.auth, let copy = copiedHeaders(client, identity) {
      head.cut(copy, from: receiveStart, scratch: headScratch)
    }
    if !layers.pointee.target.isEmpty { additions.target = layers.pointee.target.text }
    if layers.pointee.requestLines.isEmpty { return }
    buffers.append(additions.lines, to: &layers.pointee.requestLines)
    additions.lines = layers.pointee.requestLines.text
  }

  /// Finishes the `count` bytes of a response in the scratch memory. A response that is not of the route is a refusal, or 101.
  @inline(never)
  mutating func editResponse(_ client: Client, _ layers: Layers, _ count: Int, isOfRoute: Bool) -> HeadEditor {
    var head = HeadEditor(scratch, count: count, capacity: scratchByteCount)
    if isOfRoute, let route = route(of: client)?.pointee.layers { applyTemplates(client, route, to: &head) }
    // The application's own challenge would make a browser send the password in clear text.
    if layers.pointee.awaitsCertificate { head.remove(Text("www-authenticate")) }
    // The last cookie wins, and a renewed session must not undo the application's sign-out.
    let lines = layers.pointee.responseLines.text
    if !lines.isEmpty, let cookie = head.first("set-cookie") {
      head.replace(Text(start: cookie.line.baseAddress, count: 0), with: lines)
    } else {
      head.append(lines)
    }
    // The application does not know of the session cookie, and a shared cache must not pass it to other users.
    if isOfRoute && (!lines.isEmpty || layers.pointee.isPrivate && !head.hasCacheDirective("public")) {
      head.forbidSharedCaching()
    }
    if !isOfRoute && head.status != 101 { applyRefusalRules(client, to: &head) }
    return head
  }

  /// The same for a whole response of the balancer's own. Returns its new length.
  mutating func editOwnResponse(_ client: Client, _ count: Int, isOfRoute: Bool) -> Int {
    if !isOfRoute, route(of: client)?.pointee.refusalRules.isEmpty == false { _ = layers(of: client) }
    guard let layers = client.pointee.exchange.layers else { return count }
    let head = editResponse(client, layers, count, isOfRoute: isOfRoute)
    saveForLog(client, .response, from: .response(head))
    return head.count
  }

  @inline(never)
  mutating func endLayers(_ client: Client, _ layers: Layers) {
    countAuth(client, layers.pointee.auth)
    var ended = layers.pointee
    if client.pointee.exchange.isWithAuthServer { client.pointee.lastServer = ended.lastServer }
    if let encoder = ended.encoder { compressor.end(encoder) }
    if ended.cache.lines.hasBlock { endCache(&ended.cache) }
    buffers.give(&ended.head)
    buffers.give(&ended.user)
    buffers.give(&ended.copiedLines)
    buffers.give(&ended.requestLines)
    buffers.give(&ended.responseLines)
    buffers.give(&ended.target)
    buffers.give(&ended.responseValues)
    buffers.give(&ended.logValues)
    buffers.give(&ended.block)
  }
}

extension HeadEditor {
  fileprivate func hasCacheDirective(_ directive: StaticString) -> Bool {
    for field in fields where field.name.spells("cache-control") {
      var rest: Text = field.value
      while !rest.isEmpty {
        if rest.take(upTo: ",").spells(directive) { return true }
      }
    }
    return false
  }

  /// Caches prefer their own headers, such as CDN-Cache-Control (RFC 9213), to Cache-Control.
  fileprivate mutating func forbidSharedCaching() {
    func overrides(_ name: Text) -> Bool {
      let ending = Text("-cache-control")
      return Text(rebasing: name.suffix(ending.count)).spells(ending) || name.spells("edge-control")
        || name.spells("x-accel-expires")
    }
    while let field = fields.first(where: { overrides($0.name) }) { replace(field.line, with: .empty) }
    // This header stays, because it may also switch on edge-side includes.
    if first("surrogate-control") != nil {
      add("no-store", toList: "surrogate-control", orLine: "Surrogate-Control: no-store\r\n")
    }
    if hasCacheDirective("private") { return }
    add("private", toList: "cache-control", orLine: "Cache-Control: private\r\n")
  }
}
