// Records failed and slow requests, and counts clients. A good request pays only for the comparisons that lead here.

internal import Balancing
internal import HTTP1
internal import Primitives
internal import Synchronization

extension Worker {
  /// A request is slow if its client waits this long for the first byte of the response.
  static let slowMicroseconds: UInt64 = 1_000_000
  /// A larger block gives way to a copy of its first bytes while the response passes.
  private static let largestKeptRequestByteCount: Int = 2_048

  // MARK: Clients

  @inline(__always)  // once per request
  mutating func countClient(_ client: Client) {
    if sampler.takesNext() { countSample(client) }
  }

  @inline(never)
  private mutating func countSample(_ client: Client) {
    if !client.pointee.isVisit { countSample(client.pointee.source) }
  }

  private mutating func countSample(_ address: IPAddress) {
    let (weight, now): (UInt64, Instant) = (sampler.weigh(), now)
    recorder.clients.withLock { $0.add(weight, for: address, now: now) }
  }

  // MARK: The request line

  /// The request will not be sent again. Its bytes stay before the start of its empty buffer, since the response may still fail.
  @inline(__always)  // once per request
  mutating func retireRequest(_ client: Client) {
    if client.pointee.exchange.request.capacity > Self.largestKeptRequestByteCount {
      return keepRequestLine(client, client.pointee.exchange.request.written)
    }
    client.pointee.exchange.requestSentCount = 0
    client.pointee.exchange.request.start = client.pointee.exchange.request.end
  }

  /// For a request in the receive area that fails before it is written for a server.
  mutating func keepRequestLine(_ client: Client, of head: RequestHead) {
    keepRequestLine(client, Text(start: receiveStart + Int(head.start), count: Int(head.fieldsStart - head.start)))
  }

  @inline(never)
  private mutating func keepRequestLine(_ client: Client, _ request: Text) {
    var line: Buffer = Buffer()
    buffers.append(Text(rebasing: request.prefix(2 * FailureRecord.largestPathByteCount)), to: &line)
    line.start = line.end
    dropRequest(client)
    client.pointee.exchange.request = line
  }

  /// The first bytes of the request. Empty if they are gone, or must not be shown.
  private func recordedBytes(of client: Client) -> Text {
    if isUnlogged(client) { return .empty }
    if let layers: Layers = client.pointee.exchange.layers {
      if !layers.pointee.head.isEmpty { return layers.pointee.head.text }
      // A template may have put headers or cookies into the path.
      if layers.pointee.target.hasBlock { return .empty }
    }
    return client.pointee.exchange.request.written
  }

  // MARK: Failures

  /// The exchange has ended in an unusual way, or late. `total` is in microseconds.
  @inline(never)
  mutating func recordIfFailed(_ client: Client, _ ending: Ending, total: UInt64) {
    let isFailed: Bool = client.pointee.exchange.notes.status >= 500 || ending.isFailure
    guard isFailed || isSlow(client), !client.pointee.isVisit else { return }
    let (id, pool): (UInt64, PoolSlot) = (requestID(of: client), client.pointee.exchange.pool)
    let notes: ExchangeNotes = client.pointee.exchange.notes
    let route: UnsafePointer<RouteRecord>? = route(of: client)
    let share: FailureShare = FailureShare(
      listener: client.pointee.listener, route: route.map { Int32($0.pointee.slot) } ?? -1, pool: pool.raw,
      isSlow: !isFailed)
    var record: FailureRecord = FailureRecord(share, from: client.pointee.source, ending, at: now, requestID: id)
    record.isHTTP = snapshot.listeners[Int(client.pointee.listener)].isHTTP
    (record.status, record.serverFailures, record.total) = (notes.status, notes.serverFailures, total)
    if notes.server.exists || notes.queue > 0 { record.queue = notes.queue }
    if notes.server.exists { record.connect = notes.connect }
    if notes.firstByteAt != 0 { record.firstByte = Self.microseconds(notes.firstByteAt &- notes.began) }
    record.add(.id, givenID(of: client))
    record.add(.listener, snapshot.listeners[Int(client.pointee.listener)].name)
    if let route { record.add(.route, route.pointee.name) }
    if pool.exists { record.add(.pool, snapshot.pools[pool].name) }
    let tried: TriedServers = client.pointee.exchange.tried
    for place in 0..<Int(tried.count) { record.add(.server, snapshot.servers[ServerSlot(tried[place])].name) }
    if notes.server.exists, !tried.contains(notes.server.offset) {
      record.add(.server, snapshot.servers[notes.server].name)
    }
    record.add(request: recordedBytes(of: client))
    recorder.failures.withLock { $0.add(record) }
  }

  /// TCP sessions and calls of gRPC may be quiet by design. A client that gave up before any response has waited until now.
  private func isSlow(_ client: Client) -> Bool {
    let firstByteAt: Int64 = client.pointee.exchange.notes.firstByteAt
    let wait: Int64 = (firstByteAt == 0 ? now.nanoseconds : firstByteAt) &- client.pointee.exchange.notes.began
    return wait >= Int64(Self.slowMicroseconds) * 1_000 && !client.pointee.exchange.isCall
      && snapshot.listeners[Int(client.pointee.listener)].isHTTP
  }

  /// A connection was refused before it had an exchange. `status` is 0 if it got no response.
  mutating func recordRefusal(_ listener: Int32, _ address: IPAddress, _ ending: Ending, status: UInt16, id: UInt64) {
    if sampler.takesNext() { countSample(address) }
    guard ending.isFailure else { return }
    var record: FailureRecord = FailureRecord(
      FailureShare(listener: listener), from: address, ending, at: now, requestID: id)
    (record.isHTTP, record.status) = (snapshot.listeners[Int(listener)].isHTTP, status)
    record.add(.listener, snapshot.listeners[Int(listener)].name)
    recorder.failures.withLock { $0.add(record) }
  }
}
