// A prepared request on its way over a connection to a server.

internal import HTTP1

extension Worker {
  /// Gives the prepared request to `server`.
  mutating func sendExchange(_ index: ClientIndex, _ client: Client, to server: ServerSlot, mayReuse: Bool) -> Reading {
    // A request that cannot be sent again as a whole is not risked on a connection that the server has closed, or is about to.
    let reuse: Reuse = !mayReuse ? .none : isRepeatable(client) ? .any : .fresh
    if snapshot.hasOwnHosts { writeHost(client, of: server) }
    let found = connect(index, client, to: server, reuse: reuse)
    if found == .full {
      let isForCookie = client.pointee.exchange.cookieServer == server
      if !enqueue(index, client, forCookieServer: isForCookie) { queueIsFull(index, client) }
      return client.pointee.reading(goesOn: client.pointee.phase == .head)
    }
    guard case .upstream(let opened) = found else {
      connectFailedAtOnce(index, client, server, found)
      return client.pointee.reading(goesOn: client.pointee.phase == .head)
    }
    client.pointee.exchange.requestSentCount = 0
    counters.servers[server].requests.increase()
    let upstream = upstreams[opened]
    upstream.pointee.stream.undelivered = 0
    if upstream.pointee.phase == .connecting {
      timers.set(index, tick &+ snapshot.pools[snapshot.servers[server].pool].connect)
      return .stops
    }
    // On an open connection no deadline was set yet: the client's time for its body begins.
    if client.pointee.phase == .body { awaitBody(index, client) }
    return sendRequest(index, client, upstream)
  }

  /// The request will not be sent again.
  @inline(__always)
  mutating func dropRequest(_ client: Client) {
    client.pointee.exchange.requestSentCount = 0
    buffers.give(&client.pointee.exchange.request)
    if client.pointee.exchange.originalHost.hasBlock { buffers.give(&client.pointee.exchange.originalHost) }
  }

  /// Sends what is left of the held request.
  @inline(__always)
  mutating func sendRequest(_ index: ClientIndex, _ client: Client, _ upstream: Upstream) -> Reading {
    if upstream.pointee.phase == .connecting { return .goesOn }
    let sent = Int(client.pointee.exchange.requestSentCount)
    let request = client.pointee.exchange.request
    let count = request.count &- sent
    if count == 0 { return .goesOn }
    guard let taken = upstream.pointee.stream.offer(request.bytes + sent, count, &buffers) else {
      return serverRefusesBody(index, client, client.pointee.upstream)
    }
    if taken > 0 { client.pointee.exchange.requestSentCount &+= Int32(truncatingIfNeeded: taken) }
    if taken < count || sent > 0 { upstream.pointee.stream.noteUndelivered() }
    if client.pointee.phase == .waiting {
      awaitAnswer(index, client)
      return .stops
    }
    return taken == count ? .goesOn : .stops
  }

  /// The server's socket can be written again, or has just been connected.
  @inline(never)
  mutating func serverTakesMore(_ index: UpstreamIndex, _ upstream: Upstream) {
    let place = upstream.pointee.client
    let client = clients[place]
    let generation = upstream.pointee.generation
    _ = sendRequest(place, client, upstream)
    if upstream.pointee.generation != generation { return }
    if !upstream.pointee.stream.output.isEmpty {
      if !upstream.pointee.stream.flush(&buffers) {
        _ = serverRefusesBody(place, client, index)
        return
      }
      if upstream.pointee.phase == .answered {
        restOfRequestIsDue(place, client)
      } else if client.pointee.phase == .body {
        awaitBody(place, client)
      } else {
        awaitAnswer(place, client)
      }
    }
    if client.pointee.phase == .body && !serverOutputWaits(upstream) {
      readClient(place, client)
    } else {
      finishIfAnswered(client)
    }
  }
}
