// Fills in the templates of routes, and saves the values that the response and the log need later. All text passes the target area.

internal import HTTP1
internal import Kernel
internal import Patterns
internal import Primitives
internal import Routing
internal import TLS
internal import Templates

/// The message that is at hand while a template is filled in.
enum TemplateSource {
  case request(HeadValues)
  case response(HeadEditor)
  case none
}

extension Worker {
  /// Of the header lines, the path, or the saved values of one request. A request that needs more is refused.
  private static let largestRequestText = 32 * 1024
  /// A response loses the header lines beyond this.
  private static let largestResponseText = 96 * 1024
  /// The log cuts each value, and omits those beyond the total.
  private static let largestLogValue = 4096
  private static let largestLogValues = 16 * 1024

  /// `path` is the one that the route has matched. The result may point into the scratch memory.
  func values(of head: RequestHead, _ client: Client, path: TargetPath) -> TemplateSource {
    var values = HeadValues(head, of: receiveStart, scratch: headScratch, isSecure: cameByHTTPS(client, head))
    values.groups = route(of: client)?.pointee.layers.map { ($0.pointee.groups, path.text, patternMatcher) }
    if path.hasEncodedSlash, !path.hasDots, values.groups?.patterns.isEmpty == false {
      let kept = routeRequest(head, client, path: path.withEncodedSlashes(of: receiveStart, area: scratch))
      if route(of: client)?.pointee.match.verdict(on: kept, patternMatcher) == .matches {
        values.takeGroups(withEncodedSlashes: kept.path.text)
      }
    }
    values.copied = copiedFields(client)
    return .request(values)
  }

  /// Earlier rules have read every "%2F" alike. They would miss a path with one inside a group, and one that the server decodes.
  private func mayEvadePattern(_ request: RouteRequest, _ client: Client) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes[..<Int(client.pointee.exchange.route)]
    return routes.contains { $0.protects && $0.match.hasPathPattern && $0.match.mayMatch(request, patternMatcher) }
  }

  mutating func render(_ parts: some Sequence<TemplatePart>, _ client: Client, _ source: TemplateSource, limit: Int)
    -> TextOutput
  {
    var output = TextOutput(targetArea, capacity: limit)
    for part in parts where !output.hasOverflowed {
      switch (part.placeholder?.stage, source) {
      case (nil, _): output.append(part.text)
      case (.head, .request(let values)): values.write(part, to: &output)
      case (.head, _): output.append(SavedValues(layers(of: client).pointee.responseValues.text)[part] ?? .empty)
      case (.response, .response(let head)): write(part, client, head, to: &output)
      default: write(part, client, to: &output)
      }
    }
    return output
  }

  private mutating func write(_ part: TemplatePart, _ client: Client, to output: inout TextOutput) {
    let place = connection(of: ClientIndex(client - clients.base))
    var text: Text?
    switch part.placeholder {
    case .source: output.append(client.pointee.source, encoding: part.encoding)
    case .peer: output.append(client.pointee.address, encoding: part.encoding)
    case .sourcePort: output.append(decimal: UInt64(client.pointee.port))
    case .localPort: output.append(decimal: UInt64(proxiedTo[place]?.port ?? client.pointee.localPort))
    case .localAddress:
      let address =
        proxiedTo[place]?.address ?? StreamSocket.localAddress(clients[place].pointee.stream.descriptor)?.address
      if let address { output.append(address, encoding: part.encoding) }
    case .unixMilliseconds: output.append(decimal: UInt64(clamping: Clock.unixNanoseconds / 1_000_000))
    case .requestID where givenID(of: client).isEmpty:
      let id = requestID(of: client)
      for shift in stride(from: 60, through: 0, by: -4) {
        output.append(Text("0123456789abcdef")[Int(id >> shift & 15)])
      }
    case .requestID: text = givenID(of: client)
    case .version where snapshot.listeners[Int(client.pointee.listener)].isHTTP:
      text = Text(
        client.pointee.carrier.exists ? "HTTP/2.0" : client.pointee.exchange.isOldVersion ? "HTTP/1.0" : "HTTP/1.1")
    case .user: text = client.pointee.exchange.layers?.pointee.user.text
    case .clientSubject: text = secureSession(of: client)?.clientSubject
    case .clientName: text = secureSession(of: client)?.clientCommonName
    case .node: text = snapshot.node
    case .listener: text = snapshot.listeners[Int(client.pointee.listener)].name
    case .route: text = route(of: client)?.pointee.name
    default: break
    }
    output.append(text ?? .empty, encoding: part.encoding)
  }

  private func write(_ part: TemplatePart, _ client: Client, _ head: HeadEditor, to output: inout TextOutput) {
    let (pool, server) = (client.pointee.exchange.pool, client.pointee.exchange.notes.server)
    switch part.placeholder {
    case .status: output.append(decimal: UInt64(head.status))
    case .pool where pool.exists: output.append(snapshot.pools[pool].name)
    case .server where server.exists: output.append(snapshot.servers[server].name)
    case .responseHeader:
      // A route may remove the server's header and use its value elsewhere, so the original head comes first.
      let field =
        original(head, client).fields.first { $0.name.spells(part.text) }
        ?? head.fields.first { $0.name.spells(part.text) }
      output.append(field?.value ?? .empty, encoding: part.encoding)
    default: break
    }
  }

  /// The head as its server sent it, which is still in the receive area. A response of the balancer's own has no other.
  private func original(_ head: HeadEditor, _ client: Client) -> HeadEditor {
    let isOfServer: Bool = client.pointee.upstream.exists || client.pointee.exchange.layers?.pointee.cache.copy != nil
    return isOfServer ? HeadEditor(receiveStart, count: receiveByteCount, capacity: 0) : head
  }

  // MARK: Routes

  /// Prepares the route's headers and path. It takes a request by refusing it.
  mutating func renderTemplates(
    _ index: ClientIndex, _ client: Client, _ request: RouteRequest, _ count: Int, _ route: UnsafePointer<RouteLayers>
  ) -> Handling {
    let (layers, source) = (layers(of: client), values(of: request.head, client, path: request.path))
    func refused(_ status: Int, _ reason: StaticString) -> Handling {
      refuse(index, client, request.head, count, status: status, reason)
      return .taken
    }
    if case .request(let values) = source, values.mixesSlashes, mayEvadePattern(request, client) {
      return refused(400, "the path is ambiguous")
    }
    saveForResponse(client, route, from: source)
    let lines = render(route.pointee.requestLines, client, source, limit: Self.largestRequestText)
    if lines.hasOverflowed || layers.pointee.responseValues.count > Self.largestRequestText {
      return refused(431, "the headers that the route adds would be too large")
    }
    buffers.append(lines.text, to: &layers.pointee.requestLines)
    if route.pointee.path.isEmpty { return .declined }
    var target = render(route.pointee.path, client, source, limit: Self.largestRequestText)
    target.joinLeadingSlashes()
    let path = Text(rebasing: target.text.prefix { $0 != UInt8(ascii: "?") })
    if path.count == target.count { request.path.writeQuery(of: receiveStart, to: &target) }
    if target.hasOverflowed { return refused(414, "the rewritten path would be too long") }
    // A client's text must not lead out of the template's directory.
    if PathReading.lenient.read(path, into: scratch) == nil { return refused(400, "the path is ambiguous") }
    buffers.append(target.text, to: &layers.pointee.target)
    return .declined
  }

  mutating func applyTemplates(_ client: Client, _ route: UnsafePointer<RouteLayers>, to head: inout HeadEditor) {
    let matching = matching(route.pointee.responseRules, head, client)
    for rewrite in route.pointee.locations {
      guard let location = head.first("location")?.value else { break }
      let prefix = render(rewrite.from, client, .none, limit: Self.largestRequestText).text
      guard let rest = LocationPrefix.rest(of: location, behind: prefix) else { continue }
      var output = render(rewrite.to, client, .none, limit: Self.largestRequestText)
      LocationPrefix.append(rest, to: &output)
      if !output.hasOverflowed { head.replace(location, with: output.text) }
      break
    }
    apply(route.pointee.responseLines, route.pointee.responseRules, client, to: &head, matching: matching)
  }

  /// Edits a response that is not the route's own: an error of the balancer, a sorry site, or an authentication server's refusal.
  mutating func applyRefusalRules(_ client: Client, to head: inout HeadEditor) {
    guard let rules = route(of: client)?.pointee.refusalRules else { return }
    apply(.init(start: nil, count: 0), rules, client, to: &head, matching: matching(rules, head, client))
  }

  /// One bit for each rule, so that no rule sees the edits of another.
  private func matching(_ rules: ResponseRules, _ head: HeadEditor, _ client: Client) -> Int {
    rules.indices.reduce(0) { rules[$1].applies(to: original(head, client)) ? $0 | 1 << $1 : $0 }
  }

  private mutating func apply(
    _ lines: TemplateParts, _ rules: ResponseRules, _ client: Client, to head: inout HeadEditor, matching: Int
  ) {
    var room = Self.largestResponseText
    func edit(cut: UnsafeBufferPointer<Text>, _ parts: TemplateParts) {
      let lines = render(parts, client, .response(head), limit: room).text
      room -= lines.count
      for name in cut { head.remove(name) }
      if let end = lines.lastIndex(of: 10) { head.append(Text(rebasing: lines[...end])) }
    }
    edit(cut: .init(start: nil, count: 0), lines)
    for (place, rule) in rules.enumerated() where matching >> place & 1 == 1 { edit(cut: rule.cut, rule.lines) }
  }

  // MARK: Saved values

  /// A rate limit or `auth` may refuse the request before `renderTemplates` saves the final values.
  @inline(never)
  mutating func saveForRefusal(_ client: Client, _ request: RouteRequest, _ route: UnsafePointer<RouteRecord>) {
    guard let own = route.pointee.layers, !own.pointee.savedValues.isEmpty else { return }
    saveForResponse(client, own, from: values(of: request.head, client, path: request.path))
  }

  private mutating func saveForResponse(
    _ client: Client, _ route: UnsafePointer<RouteLayers>, from source: TemplateSource
  ) {
    let layers = layers(of: client)
    buffers.give(&layers.pointee.responseValues)
    for part in route.pointee.savedValues where layers.pointee.responseValues.count <= Self.largestRequestText {
      save(
        part, render(CollectionOfOne(part), client, source, limit: Self.largestRequestText).text,
        in: &layers.pointee.responseValues)
    }
  }

  /// Saves the log's values of this stage.
  mutating func saveForLog(_ client: Client, _ stage: Placeholder.Stage, from source: TemplateSource) {
    for part in snapshot.loggedValues {
      // Later stages are reached only by exchanges that have layers.
      let layers = layers(of: client)
      guard part.placeholder?.stage == stage, layers.pointee.logValues.count < Self.largestLogValues else { continue }
      save(
        part, render(CollectionOfOne(part), client, source, limit: Self.largestLogValue).text,
        in: &layers.pointee.logValues)
    }
  }

  private mutating func save(_ part: TemplatePart, _ value: Text, in values: inout Buffer) {
    withUnsafeBytes(of: SavedValues.Header(part.key, UInt32(value.count))) { header in
      buffers.append(header.assumingMemoryBound(to: UInt8.self), to: &values)
    }
    buffers.append(value, to: &values)
  }
}
