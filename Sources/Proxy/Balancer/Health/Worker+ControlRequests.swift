// Tells the main thread the website for which `ServerComparison` compares a server with its peers.

internal import Balancing
internal import Health

extension Worker {
  @inline(never)
  func offerControlRequest(of client: Client, at server: ServerSlot) {
    let exchange: Exchange = client.pointee.exchange
    if exchange.request.isEmpty { return }
    let head = UnsafeBufferPointer(
      start: exchange.request.bytes, count: min(exchange.request.count, Self.largestHeadPart))
    var request: ControlRequest = ControlRequest(head: head)
    if !exchange.originalHost.isEmpty {
      let host = UnsafeBufferPointer(start: exchange.originalHost.bytes, count: exchange.originalHost.count)
      request.host = String(decoding: host, as: UTF8.self)
    }
    reports.post(.controlRequest(request, server: server), from: index)
  }

  /// Offers one waiting request for each of these servers.
  @inline(never)
  func offerWaitingRequests(at servers: Set<Int>) {
    var left: Set<Int> = servers
    for place in upstreams.indices where !left.isEmpty {
      let upstream: Upstream = upstreams[place]
      guard upstream.pointee.phase == .head, upstream.pointee.client.exists,
        left.remove(upstream.pointee.server.offset) != nil
      else { continue }
      offerControlRequest(of: clients[upstream.pointee.client], at: upstream.pointee.server)
    }
  }

  /// A host further back in the head is not found.
  private static let largestHeadPart: Int = 8_192
}
