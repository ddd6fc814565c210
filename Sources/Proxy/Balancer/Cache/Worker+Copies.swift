// A last good copy in place of an error. Its head takes the way of a server's head, so that the route's edits and the compression
// suit each client. Its body takes the way of a file.

internal import Balancing
internal import Cache
internal import Control
internal import HTTP1
internal import Primitives
internal import Synchronization

extension Worker {
  /// The request has failed, and nothing of a final response has been sent. A copy overwrites the receive area.
  /// `isForwarded`: the last server has had the request, and may have responded with `status`.
  @inline(never)
  mutating func serveCopy(_ index: ClientIndex, _ client: Client, isForwarded: Bool, status: Int? = nil) -> Handling {
    let isForwarded: Bool = isForwarded || !client.pointee.exchange.retries.mayReuse
    guard let layers = client.pointee.exchange.layers, let copy = findCopy(client, layers, isForwarded: isForwarded)
    else { return .declined }
    leaveQueue(client)
    let server: UpstreamIndex = client.pointee.upstream
    if server.exists { releaseServer(server, upstreams[server], reuse: false, abortively: true) }
    if client.pointee.isVisit { shared.cache.note(.served(copy), ofVisit: client.pointee.port) }
    layers.pointee.cache.copy = .passRetained(copy)
    guard let count = writeHead(of: copy, client, layers, isForwarded: isForwarded, status: status) else {
      closeClient(index, client, abortively: true)
      return .taken
    }
    let length: Int64 = client.pointee.exchange.method.isHead ? 0 : Int64(copy.body.count)
    beginFile(index, client, SentFile(end: length, ending: .lastGoodCopy), headByteCount: count)
    return .taken
  }

  /// As `serveCopy`, for a server's error response, which still counts against that server.
  @inline(never)
  mutating func replaceByCopy(_ index: ClientIndex, _ client: Client, _ upstream: Upstream, status: Int) -> Handling {
    let server: ServerSlot = upstream.pointee.server
    guard CacheRule.isFailure(status), serveCopy(index, client, isForwarded: true, status: status) == .taken else {
      return .declined
    }
    counters.serverTraffic[server.offset].add(1, TrafficLines.responses + status / 100 - 1)
    return .taken
  }

  /// The pool has no healthy server, or most of its clients meet errors.
  func isInOutage(_ pool: PoolSlot) -> Bool {
    !tables[pool].hasHealthyServer || shared.outages[pool].load(ordering: .relaxed)
  }

  /// A new release or a side of a split may never have served this page, so the copies of the route's other pools count too.
  private func findCopy(_ client: Client, _ layers: Layers, isForwarded: Bool) -> Copy? {
    guard let lifetime = cacheRecord(client, layers)?.pointee.rule.lifetime else { return nil }
    let request: PageRequest = pageRequest(client, layers.pointee.cache)
    if client.pointee.isVisit, client.pointee.visit != .refresh {
      shared.cache.probe.noteFailure(of: request.key.urlID, pool: request.pool, now: now)
    }
    let isUnreachable: Bool = !isForwarded && client.pointee.exchange.notes.ending.isOfConnecting
    let isKnown: Bool = isUnreachable || request.isWarming || isInOutage(client.pointee.exchange.pool)
    let failure: CopyStore.Failure = CopyStore.Failure(
      couldRefresh: layers.pointee.cache.role == .stores, isForwarded: isForwarded,
      isOutage: isKnown || shared.cache.probe.showsOutage(pool: request.pool, now: now))
    if isForwarded && !isKnown && !failure.couldRefresh { probe(request.key, client) }
    guard let copy = shared.cache.store.copy(for: request, after: failure, lifetime: lifetime, now: now) else {
      return nil
    }
    if client.pointee.isVisit && !request.isWarming { return nil }
    shared.cache.noteServed(pool: request.pool, client: failure.isOutage ? nil : request.client, now: now)
    return copy
  }

  private func probe(_ key: CacheKey, _ client: Client) {
    guard shared.cache.store.isInDoubt(key, now: now), let url = PageURL(key.url), shared.cache.probe.begin(now: now)
    else { return }
    let listener: String = String(decoding: snapshot.listeners[Int(client.pointee.listener)].name, as: UTF8.self)
    reports.post(.pageInDoubt(url, listener: listener, port: client.pointee.localPort), from: index)
  }

  /// Writes the head to the scratch memory, and returns its length.
  private mutating func writeHead(of copy: Copy, _ client: Client, _ layers: Layers, isForwarded: Bool, status: Int?)
    -> Int?
  {
    var end: String = "Content-Length: \(copy.body.count)\r\n\r\n"
    let count: Int = copy.head.count + end.utf8.count
    _ = UnsafeMutableBufferPointer(start: receiveStart, count: count).update(fromContentsOf: copy.head)
    let tail: UnsafeMutableBufferPointer<UInt8> = .init(start: receiveStart + copy.head.count, count: end.utf8.count)
    end.withUTF8 { _ = tail.update(fromContentsOf: $0) }
    var head: ResponseHead = ResponseHead()
    guard
      head.parse(receiveStart, count: count, isHeadRequest: false, limits: widestLimits, scratch: headScratch)
        == .complete
    else { return nil }
    if mustClose(client) { client.pointee.keepsAlive = false }
    var additions: ResponseAdditions = ResponseAdditions()
    additions.connection =
      client.pointee.keepsAlive ? (client.pointee.exchange.isOldVersion ? .keepAlive : .implied) : .close
    additions.via = snapshot.listeners[Int(client.pointee.listener)].via
    additions.date = date.text()
    hideName(client, &head)
    applyRoute(client, &head, &additions)
    addHSTS(client, &head, &additions)
    let written: Int = head.write(
      from: receiveStart, scratch: headScratch, additions: additions, to: scratch, capacity: scratchByteCount)
    let edited: Int = finishHead(client, layers, written, length: Int64(copy.body.count), isWhole: false)
    var editor: HeadEditor = HeadEditor(scratch, count: edited, capacity: scratchByteCount)
    copy.mark(&editor, isForwarded: isForwarded, status: status, now: now)
    return editor.count
  }

  /// As `Transport.sendFile`, for the next part of the copy. Small parts keep a slow reader's buffer small.
  mutating func sendCopyPart(_ client: Client, _ copy: Unmanaged<Copy>) -> ReadOutcome {
    let rest: Slice<Text> = copy.takeUnretainedValue().body[Int(client.pointee.file.offset)...]
    let part: Text = Text(rebasing: rest.prefix(room(upTo: Int(Self.compressedPartByteCount))))
    let isSent: Bool =
      client.pointee.exchange.layers?.pointee.encoder != nil
      ? sendCompressed(client, part, isLast: part.count == rest.count)
      : client.pointee.stream.write(part.baseAddress!, part.count, &buffers)
    return isSent ? .bytes(part.count) : .failed
  }
}
