// Blocked clients. Their connections and requests count only as `blocked` and are not logged, so a flood of them shifts no rate by
// which a trial or a server is judged. Callers test `blocks` for nil first.

internal import HTTP1
internal import Kernel
internal import Primitives
internal import Routing

extension Worker {
  /// Confirms the token once no blocked client is left.
  @inline(never)
  mutating func take(_ filter: BlockFilter?, isStricter: Bool, token: UInt64) {
    blocks = filter
    if isStricter, let filter {
      for place in clients.indices where clients[place].pointee.isOpen && mustEnd(clients[place], by: filter) {
        endBlocked(place, clients[place])
      }
    }
    if token != 0 { reports.post(.blocksTaken(token: token), from: index) }
  }

  /// A request that a proxy has sent over HTTP/1 runs to its end, because a reset would close the proxy's connection.
  private func mustEnd(_ client: Client, by filter: BlockFilter) -> Bool {
    if client.pointee.isVisit || client.pointee.isRefused || client.pointee.phase == .proxyHeader { return false }
    let isStream: Bool = client.pointee.carrier.exists
    // A stream of a blocked peer ends with its connection.
    if filter.blocks(client.pointee.address) { return !isStream }
    let isUpgrade: Bool = client.pointee.phase == .tunnel || client.pointee.exchange.wantsUpgrade
    return client.pointee.isTrusted && (isStream || isUpgrade) && filter.blocks(client.pointee.source)
  }

  private mutating func endBlocked(_ index: ClientIndex, _ client: Client) {
    counters.listeners[Int(client.pointee.listener)].blocked.increase()
    if client.pointee.exchange.notes.isUnderWay { client.pointee.exchange.notes.ending = .blocked }
    client.pointee.headHasBegun = false
    endSession(client, .blocked)
    closeClient(index, client, abortively: true)
  }

  /// Takes a socket that has just been accepted. A sender of PROXY headers speaks for other clients, so it passes.
  @inline(never)
  func resetIfBlocked(_ raw: Int32, from address: IPAddress, at use: BindUse) -> Handling {
    guard blocks?.blocks(address) == true else { return .declined }
    let senders = snapshot.listeners[Int(use.listener)].proxySenders
    if let place = use.senders, place < senders.count, senders[Int(place)].contains(where: { $0.contains(address) }) {
      return .declined
    }
    counters.listeners[Int(use.listener)].blocked.increase()
    StreamSocket.closeAbortively(raw)
    return .taken
  }

  /// Takes a connection whose PROXY header has just named its client.
  @inline(never)
  mutating func resetIfBlocked(_ index: ClientIndex, _ client: Client) -> Handling {
    guard blocks?.blocks(client.pointee.address) == true else { return .declined }
    endBlocked(index, client)
    return .taken
  }

  /// Takes a request whose client a trusted proxy has named. Only a body that is still arriving ends the proxy's connection.
  @inline(never)
  mutating func refuseIfBlocked(_ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int) -> Handling {
    guard client.pointee.isTrusted, blocks?.blocks(client.pointee.source) == true else { return .declined }
    counters.listeners[Int(client.pointee.listener)].blocked.increase()
    client.pointee.exchange.notes.isUnderWay = false
    buffers.give(&client.pointee.exchange.notes.text)
    takeWholeBody(client, head, count)
    let closes: Bool = !client.pointee.keepsAlive || client.pointee.phase == .body || mustClose(client)
    let written: Int = LocalResponse.write(
      status: 403, reason: "your address is blocked", date: date.text(), requestID: requestID(of: client),
      closes: closes, withoutBody: head.method.isHead, oldVersion: head.isOldVersion, to: scratch,
      capacity: scratchByteCount)
    if client.pointee.stream.write(scratch, written, &buffers) {
      leaveAnswered(index, client, closes: closes)
    } else {
      clientIsGone(index, client)
    }
    return .taken
  }
}
