// Interim answers of servers, and the 101 that turns an exchange into a tunnel.

internal import HTTP1
internal import Kernel
internal import Primitives

extension Worker {
  /// Interim answers in one burst; more is a server gone wrong.
  private static let maximumInterimCount: UInt8 = 32
  /// A pause of this length ends a burst, so a long job may send any number of 102s.
  private static let interimPause: Tick = second / 12

  /// 1xx: passed on to clients of HTTP/1.1; 101 makes a tunnel if the client asked for one.
  @inline(never)
  mutating func takeInterim(
    _ index: UpstreamIndex, _ upstream: Upstream, _ place: ClientIndex, _ client: Client, _ head: ResponseHead,
    _ count: Int
  ) {
    let size = Int(head.byteCount)
    var head = head
    var additions = ResponseAdditions()
    if head.status == 101 {
      guard head.flags.contains(.upgrade), client.pointee.exchange.wantsUpgrade, client.pointee.phase == .waiting else {
        serverFailed(index, upstream, .malformed)
        return
      }
      additions.connection = .upgrade
      additions.via = snapshot.listeners[Int(client.pointee.listener)].via
      let server = upstream.pointee.server
      if client.pointee.exchange.setsCookie { additions.cookie = snapshot.servers[server].setCookie }
      if snapshot.listeners[Int(client.pointee.listener)].servedBy >= 0 {
        nameServer(server, client, &head, &additions)
      }
    } else {
      if hasPaused(place, client) { client.pointee.exchange.interimCount = 0 }
      client.pointee.exchange.interimCount &+= 1
      if client.pointee.exchange.interimCount > Self.maximumInterimCount {
        serverFailed(index, upstream, .malformed)
        return
      }
      hideName(client, &head)
    }
    upstream.pointee.stream.holdNext(receiveStart + size, count - size, &buffers)
    if head.status == 101 || !client.pointee.exchange.isOldVersion {
      var written = write(head, additions, of: upstream.pointee.server)
      if head.status == 101 { written = editOwnResponse(client, written, isOfRoute: false) }
      client.pointee.exchange.notes.bytesOut &+= Int64(written)
      client.pointee.exchange.notes.headOut &+= UInt32(truncatingIfNeeded: written)
      if !client.pointee.stream.write(scratch, written, &buffers) {
        clientIsGone(place, client)
        return
      }
    }
    if head.status == 101 {
      sample(client, of: upstream.pointee.server, isError: false)
      client.pointee.exchange.notes.status = 101
      client.pointee.exchange.notes.isServerStatus = true
      client.pointee.exchange.notes.firstByteAt = now.nanoseconds
      dropRequest(client)
      stopWaitingForLeaving(client)
      changePhase(of: client, by: .upgraded)
      changePhase(of: upstream, by: .upgraded)
      StreamSocket.keepUrgentData(upstream.pointee.stream.descriptor)
      client.pointee.stream.mayRead = true
      watch(place, client)
    } else if client.pointee.phase == .waiting {
      awaitAnswer(place, client)
    } else if head.status == 100 && client.pointee.exchange.awaitsContinue {
      client.pointee.exchange.awaitsContinue = false
      awaitBody(place, client)
    }
  }

  /// Each interim answer sets the deadline anew, so the deadline tells when the last one came.
  private func hasPaused(_ place: ClientIndex, _ client: Client) -> Bool {
    guard client.pointee.phase == .waiting, client.pointee.stream.output.isEmpty else { return false }
    let deadline = timers.deadline(place)
    return deadline != TimerWheel.never
      && tick &+ snapshot.pools[client.pointee.exchange.pool].response >= deadline &+ Self.interimPause
  }
}
