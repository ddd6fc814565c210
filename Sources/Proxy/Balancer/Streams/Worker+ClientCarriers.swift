// Clients' connections of HTTP/2: their start, their deadlines, and their end by GOAWAY.

internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives

extension Worker {
  /// Bytes in the kernel's queue cannot be overtaken by more urgent ones.
  private static let largestUnsentByteCount: Int32 = 256 * 1024
  /// The longest time between the two steps of a GOAWAY.
  private static let farewellSpan = second
  private static let deliveryLookSpan: Tick = 2

  /// Takes the `count` bytes in the receive area if they begin with the preface. Only a connection's first bytes may.
  @inline(never)
  mutating func beginHTTP2(_ index: ClientIndex, _ client: Client, _ count: Int) -> Handling {
    guard !client.pointee.hasServed, !client.pointee.endsTLS, !client.pointee.carrier.exists,
      Text(start: receiveStart, count: count).starts(with: Text("PRI * HTTP/2.0\r\n"))
    else { return .declined }
    client.pointee.headHasBegun = false
    client.pointee.stream.hold(receiveStart, count, &buffers)
    becomeCarrier(index, client)
    return .taken
  }

  mutating func becomeCarrier(_ index: ClientIndex, _ client: Client) {
    let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
    // A reload may have turned HTTP/2 off during the handshake.
    guard let terms = listener.pointee.http2 else { return closeClient(index, client, abortively: false) }
    client.pointee.session = HTTP2Session(.server, terms, owner: EventToken(index, client).rawValue, hub)
    changePhase(of: client, by: .http2Began)
    client.pointee.idleSince = tick
    client.pointee.stream.unsent.ceiling = Self.largestUnsentByteCount
    prepareForwarding(index, client)
    timers.set(index, tick &+ min(listener.pointee.requestHead, listener.pointee.idle))
    // The client's settings are often here already, and their acknowledgement then leaves together with ours.
    readCarrier(index, client)
  }

  @inline(never)
  mutating func readCarrier(_ index: ClientIndex, _ client: Client) {
    guard let session = client.pointee.session else { return }
    switch feed(session, from: &client.pointee.stream) {
    case .ended: return closeClient(index, client, abortively: false)
    case .failed: return clientIsGone(index, client)
    case .more: goOnLater(index, client)
    case .drained: break
    }
    while let stream = session.takeOpened() { adopt(stream, of: session, index, client) }
    for _ in 0..<session.takeRefusedCount() { noteUnread(nil, on: client, .streamRefused) }
    if client.pointee.hasServed && mustClose(client) || session.needsFarewell { beginFarewell(index, client) }
    if let end = endOfBlock(session, client) { timers.set(index, min(end, timers.deadline(index))) }
    deliverStreamEvents()
  }

  mutating func flushCarrier(_ index: ClientIndex, _ client: Client) {
    guard let session = client.pointee.session else { return }
    if !sendFrames(session, over: &client.pointee.stream) { return clientIsGone(index, client) }
    guard session.isOver else { return }
    let ending = session.fault.map { $0 == .brokeRule ? Ending.brokeProtocol : .passedLimit } ?? .none
    if session.isAborted {
      // The client does not read, so it would not see the GOAWAY either.
      if !client.pointee.stream.output.isEmpty { return dropCarrier(index, ending) }
    } else {
      // A stream that has its answer may still pass the rest of its request on.
      if session.ownedCount > 0 { return }
      // Frames that come after our close would reset the connection, and destroy the end of an answer on its way.
      let isDelivered = client.pointee.stream.output.isEmpty && client.pointee.stream.isDelivered
      if !isDelivered && !client.pointee.hasAllAnswers
        && tick < client.pointee.idleSince &+ snapshot.listeners[Int(client.pointee.listener)].idle
      {
        return timers.set(index, tick &+ Self.deliveryLookSpan)
      }
    }
    if ending != .none { noteDropped(client, ending) }
    endSession(client, ending)
    changePhase(of: client, by: .http2Ended)
    finishClosing(index, client)
  }

  /// Ends all streams. The socket stays.
  mutating func endSession(_ client: Client, _ ending: Ending = .none) {
    guard let session = client.pointee.session else { return }
    for token in session.owners.map(EventToken.init) {
      let stream = clients[token.client]
      if stream.pointee.exchange.notes.isUnderWay && stream.pointee.exchange.notes.ending == .none {
        stream.pointee.exchange.notes.ending = ending
      }
      closeClient(token.client, stream, abortively: true)
    }
    client.pointee.session = nil
    session.deallocate()
  }

  mutating func dropCarrier(_ index: ClientIndex, _ ending: Ending) {
    noteDropped(clients[index], ending)
    endSession(clients[index], ending)
    closeClient(index, clients[index], abortively: true)
  }

  // MARK: Deadlines and farewells

  /// The streams have deadlines of their own, so the carrier's counts only while it has none.
  mutating func carrierIsLate(_ index: ClientIndex, _ client: Client) {
    guard let session = client.pointee.session else { return }
    guard session.hasSettings else { return closeClient(index, client, abortively: false) }
    let idle = snapshot.listeners[Int(client.pointee.listener)].idle
    let end = (session.ownedCount > 0 ? tick : client.pointee.idleSince) &+ idle
    let blockEnd = endOfBlock(session, client) ?? TimerWheel.never
    if tick >= blockEnd { return dropCarrier(index, .headLate) }
    timers.set(index, min(blockEnd, tick < end ? end : tick &+ idle))
    switch session.farewell {
    case _ where session.isOver: flushCarrier(index, client)
    case .announced: session.finishFarewell()
    case .none: if tick >= end { beginFarewell(index, client) }
    case .final: if tick >= end && !clientTakes(index, client) { closeClient(index, client, abortively: true) }
    }
  }

  /// The deadline of a header block that has begun, which may also be one of trailers. It is up to a second late.
  private func endOfBlock(_ session: HTTP2Session, _ client: Client) -> Tick? {
    let span = snapshot.listeners[Int(client.pointee.listener)].requestHead
    return session.openBlockSecond.map { Tick($0 + 1) * Self.second + span }
  }

  mutating func beginFarewell(_ index: ClientIndex, _ client: Client) {
    guard let session = client.pointee.session, session.farewell == .none else { return }
    client.pointee.hasAllAnswers =
      session.ownedCount == 0 && client.pointee.stream.output.isEmpty && client.pointee.stream.isDelivered
    session.announceFarewell()
    timers.set(index, tick &+ Self.farewellSpan)
  }

  /// The balancer stops, or the connection's address leaves the node. A new connection may first bring a request: otherwise its
  /// client would connect again and again.
  mutating func letGo(_ index: ClientIndex, _ client: Client, patience: TimeSpan) {
    guard let session = client.pointee.session else { return }
    if client.pointee.hasServed || isLeftAlone(client, for: patience) { beginFarewell(index, client) }
    // As elsewhere, tunnels hold no handover up.
    guard client.pointee.isLeaving, session.farewell == .final, session.ownedCount > 0 else { return }
    if session.owners.allSatisfy({ clients[EventToken(rawValue: $0).client].pointee.phase == .tunnel }) {
      stopWaitingForLeaving(client)
    }
  }

  /// Another node holds these addresses now, and takes the clients' next connections.
  mutating func sendAway(from addresses: [IPAddress]) {
    for index in clients.indices where clients[index].pointee.phase == .carrier {
      guard let local = StreamSocket.localAddress(clients[index].pointee.stream.descriptor) else { continue }
      if addresses.contains(local.address) { beginFarewell(index, clients[index]) }
    }
  }

  /// A session keeps the terms of its start, so a reload that changes them ends it.
  mutating func endOutdatedCarriers() {
    for index in clients.indices {
      let client = clients[index]
      guard let session = client.pointee.session else { continue }
      let listener = snapshot.listeners.baseAddress! + Int(client.pointee.listener)
      if listener.pointee.isRetired || listener.pointee.http2 != session.terms
        || !client.pointee.endsTLS && !listener.pointee.takesPlainHTTP2
      {
        beginFarewell(index, client)
      }
    }
  }
}
