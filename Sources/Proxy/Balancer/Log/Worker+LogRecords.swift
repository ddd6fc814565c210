// The record of a finished exchange, and its way into the worker's ring.

internal import HTTP1
internal import Primitives
internal import Templates

extension Worker {
  @inline(never)
  mutating func writeRecord(_ client: Client, _ ending: Ending, _ total: UInt64) {
    defer { buffers.give(&client.pointee.exchange.notes.text) }
    guard isLogged(client, ending) else { return }
    if !snapshot.loggedValues.isEmpty { saveForLog(client, .client, from: .none) }
    let notes = client.pointee.exchange.notes
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    var record = LogRecord()
    record.isHTTP = listener.pointee.isHTTP
    record.ending = ending
    record.isCut = notes.isCut
    record.retries = notes.retryCount
    record.status = notes.status
    record.address = client.pointee.source
    record.port = client.pointee.port
    record.listener = client.pointee.listener
    let pool = client.pointee.exchange.pool
    record.pool = pool.raw
    record.server = notes.server.raw
    record.began = notes.began &- Int64(notes.head) &* 1_000
    record.head = notes.head
    let wasServed = notes.server.exists
    if wasServed || notes.queue > 0 { record.queue = notes.queue }
    if wasServed { record.connect = notes.connect }
    if notes.firstByteAt != 0 { record.firstByte = Self.microseconds(notes.firstByteAt &- notes.began) }
    record.isServerStatus = notes.isServerStatus
    record.total = total
    record.bytesIn = notes.bytesIn
    record.bytesOut = notes.bytesOut
    record.headOut = notes.headOut
    record.requestID = notes.requestID
    if pool.exists && snapshot.pools[pool].cookieName != nil { noteAffinity(client, &record) }
    let counts = UnsafeRawPointer(notes.text.bytes).loadUnaligned(as: CapturedCounts.self)
    record.idCount = UInt8(clamping: counts.id)
    record.lineCount = counts.line
    record.hostCount = counts.host
    record.refererCount = counts.referer
    record.agentCount = counts.agent
    push(
      &record, listenerName: listener.pointee.name, route(of: client)?.pointee.name ?? .empty,
      pool.exists ? snapshot.pools[pool].name : .empty,
      wasServed ? snapshot.servers[notes.server].name : .empty,
      Text(
        start: notes.text.bytes + CapturedCounts.byteCount, count: notes.text.count - CapturedCounts.byteCount),
      layers: client.pointee.exchange.layers)
  }

  /// The request's route has `log: no`.
  func isUnlogged(_ client: Client) -> Bool {
    client.pointee.exchange.notes.isUnlogged || route(of: client)?.pointee.layers?.pointee.isLogged == false
  }

  private func isLogged(_ client: Client, _ ending: Ending) -> Bool {
    if isUnlogged(client) { return false }
    guard snapshot.logsOnlyErrors, ending == .complete || ending == .answeredHere || ending == .tunnelEnded else {
      return true
    }
    return client.pointee.exchange.notes.status >= 500 || client.pointee.exchange.notes.retryCount > 0
  }

  private func noteAffinity(_ client: Client, _ record: inout LogRecord) {
    let cookie = client.pointee.exchange.cookieServer
    record.setsCookie = client.pointee.exchange.setsCookie && record.server >= 0
    switch cookie {
    case .nobody: record.affinity = .none
    case .unknown: record.affinity = .unknown
    default: record.affinity = cookie.raw == record.server ? .kept : .moved
    }
  }

  mutating func push(
    _ record: inout LogRecord, listenerName: Text, _ route: Text, _ pool: Text, _ server: Text, _ texts: Text,
    layers: Layers? = nil
  ) {
    let (values, user) =
      layers.map { ($0.pointee.logValues.text, $0.pointee.hidesUser ? .empty : $0.pointee.user.text) } ?? (
        .empty, .empty
      )
    func count(_ name: Text) -> UInt8 { UInt8(clamping: name.count) }
    record.listenerNameCount = count(listenerName)
    record.routeNameCount = count(route)
    record.poolNameCount = count(pool)
    record.serverNameCount = count(server)
    let names =
      Int(record.listenerNameCount) + Int(record.routeNameCount) + Int(record.poolNameCount)
      + Int(record.serverNameCount)
    record.valueCount = UInt16(values.count)
    record.userCount = count(user)
    let size = MemoryLayout<LogRecord>.size + names + texts.count + values.count + Int(record.userCount)
    let byteCount = (size + LogRing.alignment - 1) / LogRing.alignment * LogRing.alignment
    record.byteCount = Int32(byteCount)
    guard let place = log.rings[index].reserve(byteCount) else { return }
    place.storeBytes(of: record, as: LogRecord.self)
    var next = (place + MemoryLayout<LogRecord>.size).assumingMemoryBound(to: UInt8.self)
    func add(_ text: Text, _ count: Int) {
      if count == 0 { return }
      next.update(from: text.baseAddress!, count: count)
      next += count
    }
    add(listenerName, Int(record.listenerNameCount))
    add(route, Int(record.routeNameCount))
    add(pool, Int(record.poolNameCount))
    add(server, Int(record.serverNameCount))
    add(texts, texts.count)
    add(values, values.count)
    add(user, Int(record.userCount))
    log.rings[index].publish(byteCount)
    log.wakeIfWaiting()
  }
}
