// Responses on their way into the store. A capture only watches: it never delays or changes what the client gets.

internal import Cache
internal import HTTP1
internal import Primitives
internal import Routing
internal import TLS

/// The part of `ExchangeLayers` for routes with `cache`.
struct CacheLayer {
  /// The effect that the response may have on the store.
  enum Role {
    case none
    case stores
    /// The response cannot become a copy, but its status may show that the page is withdrawn.
    case watches
    /// Any success outdates the page.
    case changes
    /// Only status 201 to 204 does, because many applications show a page with 200 for any method.
    case mayChange
  }

  var role: Role = .none
  /// See `CacheKey.urlID`.
  var changedID: UInt64 = 0
  /// Empty unless a copy may be served.
  var key: Buffer = Buffer()
  /// The request's headers, for Vary.
  var lines: Buffer = Buffer()
  /// The hash of the pool that the route has chosen.
  var pool: UInt64 = 0
  // The layers' memory is never deinitialised, so both hold their reference by hand.
  var capture: Unmanaged<Capture>?
  /// The copy that is being sent.
  var copy: Unmanaged<Copy>?
}

extension Worker {
  /// The request has its route and its pool, and its head is in the receive area.
  @inline(never)
  mutating func beginCache(_ client: Client, _ request: RouteRequest, _ record: UnsafePointer<CacheRecord>) {
    // An inactive site turns its routes into fixed responses.
    guard client.pointee.exchange.pool.exists else { return }
    let head: RequestHead = request.head
    guard head.method == .get || head.method == .head else { return noteSkip(.method, client) }
    if let skip = exclusion(of: client, request, record) { return noteSkip(skip, client) }
    let layers: Layers = layers(of: client)
    var key: TextOutput = TextOutput(scratch + scratchByteCount / 2, capacity: CacheKey.largestByteCount)
    let (host, isSecure): (Text, Bool) = (head.host.text(of: receiveStart), cameByHTTPS(client, head))
    let origin: PageOrigin = PageOrigin(host: host, isSecure: isSecure)
    let isTracked: Bool = CacheKey.begin(
      record.pointee.rule, port: portInKey(client, record), isSecure: isSecure, host: host,
      target: head.path.text(of: receiveStart), in: &key)
    _ = record.pointee.rule.appendBare(layers.pointee.target.text, to: &key)
    key.append(10)
    key.append(serverChoice(client, head, record))
    key.append(10)
    for part in record.pointee.keyParts {
      let source: TemplateSource = values(of: head, client, path: request.path)
      key.append(render(CollectionOfOne(part), client, source, limit: CacheKey.largestByteCount).text)
      key.append(10)
    }
    var lines: Buffer = buffers.take(Int(head.byteCount))
    var output: TextOutput = TextOutput(lines.bytes, capacity: lines.capacity)
    var use: CacheRule.Use = record.pointee.rule.read(
      HeadFields(head, of: receiveStart, scratch: headScratch), origin: origin, key: &key, lines: &output)
    lines.end = Int32(output.count)
    (layers.pointee.cache.lines, layers.pointee.cache.pool) = (lines, hash(of: client.pointee.exchange.pool))
    // The parser has cut these lines, but the server gets their values.
    if head.flags.contains(.mergesForwarded) {
      for field in HeadFields(head, of: receiveStart) where field.name.spells("forwarded") {
        _ = origin.take(field, into: &key)
      }
    }
    if case .storesAndServes = use, isTracked { use = .serves(.tracking) }
    if key.hasOverflowed { use = .none(.longKey) }
    switch use {
    case .none(let skip): return noteSkip(skip, client)
    case .serves(let skip):
      noteSkip(skip, client)
      layers.pointee.cache.role = .watches
    case .storesAndServes: layers.pointee.cache.role = head.method == .get ? .stores : .watches
    }
    buffers.append(key.text, to: &layers.pointee.cache.key)
  }

  /// Behind NAT or a CDN, a warm page's URL has another port than the listener. So the listener's usual ports count as one.
  private func portInKey(_ client: Client, _ record: UnsafePointer<CacheRecord>) -> UInt16 {
    let port: UInt16 = client.pointee.localPort
    let choosesServer: Bool = snapshot.pools.at(client.pointee.exchange.pool).pointee.terms.portOffset != nil
    return choosesServer || record.pointee.furtherPorts.contains { $0.contains(port) } ? port : 0
  }

  /// The header or the ignored cookie that the pool hashes may name a tenant. A session or an address only spreads the load.
  private func serverChoice(_ client: Client, _ head: RequestHead, _ record: UnsafePointer<CacheRecord>) -> Text {
    let pool: UnsafePointer<PoolRecord> = snapshot.pools.at(client.pointee.exchange.pool)
    let (kind, name): (HashKind, Text) = (pool.pointee.terms.hash, pool.pointee.terms.hashName)
    guard
      kind == .cookie && record.pointee.rule.ignores(cookie: name)
        || kind == .header && !record.pointee.rule.describesClient(name)
    else { return .empty }
    return hashedPart(of: head, in: receiveStart, pool.pointee.terms)?.text(of: receiveStart) ?? .empty
  }

  func pageRequest(_ client: Client, _ layer: CacheLayer) -> PageRequest {
    var request: PageRequest = PageRequest(
      key: CacheKey(layer.key.text), lines: layer.lines.text, pool: layer.pool,
      client: client.pointee.isVisit ? PageRequest.noClient : bit(of: client),
      began: Instant(nanoseconds: client.pointee.exchange.notes.began),
      isWarming: client.pointee.visit == .warming || client.pointee.visit == .question)
    request.isListed = client.pointee.visit == .warming
    return request
  }

  private func exclusion(of client: Client, _ request: RouteRequest, _ record: UnsafePointer<CacheRecord>) -> Skip? {
    if !request.head.framing.isNone || client.pointee.exchange.wantsUpgrade { return .body }
    if !record.pointee.rule.covers(request.path) { return .path }
    if secureSession(of: client)?.certificateField.isEmpty == false { return .certificate }
    // Later requests of such a connection carry no header that would show it.
    return client.pointee.pinned.exists ? .signedInConnection : nil
  }

  func hash(of pool: PoolSlot) -> UInt64 { StableHash.hash(snapshot.pools.at(pool).pointee.name) }

  /// Nil if the request has no key, or a reload has changed its route since.
  func cacheRecord(_ client: Client, _ layers: Layers) -> UnsafePointer<CacheRecord>? {
    guard !layers.pointee.cache.key.isEmpty, let record = route(of: client)?.pointee.layers?.pointee.cache,
      record.pointee.rule.route == CacheKey(layers.pointee.cache.key.text).route
    else { return nil }
    return record
  }

  /// The server's head is in the receive area, and nothing has been cut from it but the headers of this hop.
  @inline(never)
  mutating func showToCache(_ client: Client, _ layers: Layers, _ head: ResponseHead) {
    let (role, status): (CacheLayer.Role, Int) = (layers.pointee.cache.role, Int(head.status))
    if role == .watches && !CacheRule.withdraws(status) { return }
    if role == .changes || role == .mayChange {
      return finishChange(client, layers.pointee.cache, status: status)
    }
    if client.pointee.visit == .probe { return noteSkip(.status(status), client) }
    guard let record = cacheRecord(client, layers) else { return }
    let request: PageRequest = pageRequest(client, layers.pointee.cache)
    guard request.pool == hash(of: client.pointee.exchange.pool) else { return noteSkip(.otherPool, client) }
    if role == .watches { return doubtCopies(of: request.key, client) }
    let fields: HeadFields = HeadFields(Text(start: receiveStart, count: Int(head.byteCount)))
    switch record.pointee.rule.judge(
      status: status, framing: head.framing, fields, isWarm: shared.cache.store.isWarm(request))
    {
    case .skip(let skip): noteSkip(skip, client)
    case .renew:
      shared.cache.store.renew(request, response: HeadFields(withoutHop(head)), by: record.pointee.rule, now: now)
    case .delete(let skip):
      deleteCopies(of: request.key, client, status: status)
      noteSkip(skip, client)
    case .store(let coding, let type, let largestAge):
      guard let claim = shared.cache.store.claim(request, coding: coding, type: type, now: now) else { return }
      do {
        layers.pointee.cache.capture = .passRetained(
          try Capture(
            claim, head: withoutHop(head), length: head.contentLength,
            variant: Variant(response: fields, coding: coding, request: request.lines, pool: request.pool),
            largestAge: largestAge, now: now))
      } catch { noteSkip(error.skip, client) }
    }
  }

  /// Writes the head to the scratch memory.
  private func withoutHop(_ head: ResponseHead) -> Text {
    let count: Int = head.write(
      from: receiveStart, scratch: headScratch, additions: ResponseAdditions(), to: scratch, capacity: scratchByteCount)
    return Text(start: scratch, count: count)
  }

  /// Gets each read of the body before the client does. `headByteCount` bytes of the scratch memory are in use.
  @inline(never)
  mutating func captureBody(_ client: Client, _ layers: Layers, _ upstream: Upstream, _ read: Text, headByteCount: Int)
  {
    guard let capture = layers.pointee.cache.capture?.takeUnretainedValue() else { return }
    var content: Text = Text(rebasing: read.prefix(Int(upstream.pointee.bodyRemaining)))
    var isComplete: Bool = Int64(content.count) == upstream.pointee.bodyRemaining
    if upstream.pointee.bodyFraming == .chunked, let bytes = read.baseAddress {
      // A copy of the reader's state takes the same step, but yields the bare content.
      var reader: ChunkedBody = upstream.pointee.chunkedBody
      let step: HTTP1.BodyStep = reader.read(
        bytes, count: read.count, output: .content, scratch: scratch + headByteCount)
      if case .fault = step.status { return endCapture(layers) }
      if reader.hasTrailers {
        noteSkip(.trailers, client)
        return endCapture(layers)
      }
      content =
        step.writtenCount > 0
        ? Text(start: scratch + headByteCount, count: step.writtenCount) : step.forward.text(of: bytes)
      isComplete = step.status.isEnd
    }
    do { try capture.append(content) } catch {
      noteSkip(error.skip, client)
      return endCapture(layers)
    }
    guard isComplete else { return }
    if let copy = capture.finish(), client.pointee.isVisit {
      shared.cache.note(.kept(copy), ofVisit: client.pointee.port)
    }
    endCapture(layers)
  }

  private func endCapture(_ layers: Layers) { layers.pointee.cache.capture.take()?.release() }

  mutating func endCache(_ layer: inout CacheLayer) {
    buffers.give(&layer.key)
    buffers.give(&layer.lines)
    layer.capture.take()?.release()
    layer.copy.take()?.release()
  }

  private func noteSkip(_ skip: Skip, _ client: Client) {
    if client.pointee.isVisit {
      let isWanted: Bool =
        switch skip {
        case .path: false
        case .status(let status): !CacheRule.isGone(status)
        default: true
        }
      return shared.cache.note(.skipped(skip.words, isWanted: isWanted), ofVisit: client.pointee.port)
    }
    switch skip {
    // These are no surprise, and would hide the reasons that an operator can change.
    case .method, .path: break
    default: shared.cache.sample(skip, route: route(of: client)?.pointee.name ?? .empty, now: now)
    }
  }
}
