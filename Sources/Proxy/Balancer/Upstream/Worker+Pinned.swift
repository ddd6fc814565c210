// Connections to servers on which a client has signed in. NTLM and Negotiate authenticate a connection, not a request: every
// later request on it is that user's. So from the first such exchange on the connection is pinned. It belongs to that client's
// connection, carries its next requests, closes with it, and no other client ever gets it. A client has one at most.

internal import Balancing
internal import Kernel
internal import Primitives

extension Worker {
  /// The exchange on a pinned connection is over. `isReusable`: another request may follow on it.
  @inline(never)
  mutating func releasePinned(
    _ index: UpstreamIndex, _ upstream: Upstream, _ client: Client, isReusable: Bool, abortively: Bool
  ) {
    let server = upstream.pointee.server
    guard isReusable, client.pointee.keepsAlive, !snapshot.servers[server].isRetired,
      !snapshot.servers[server].speaksHTTP2
    else {
      releaseServer(index, upstream, reuse: false, abortively: abortively)
      return
    }
    dropPinned(client)
    client.pointee.upstream = .nobody
    client.pointee.pinned = index
    changePhase(of: upstream, by: .pinned)
    upstream.pointee.stream.endPacing()
    upstream.pointee.isReused = true
    timers.set(serverTimer(index), tick &+ snapshot.pools[snapshot.servers[server].pool].idle)
    giveBack(server)
  }

  /// The server of the client's pinned connection, if it is of the pool in slot `pool` and still takes this client. One that is
  /// drained does: its next answer ends the client's connection.
  @inline(never)
  mutating func pinnedServer(_ client: Client, in pool: PoolSlot) -> (server: ServerSlot, cause: ChoiceCause)? {
    let server = upstreams[client.pointee.pinned].pointee.server
    if snapshot.servers[server].pool != pool { return nil }
    let ownPlace = place(of: server, in: pool)
    if ownPlace >= 0 && !snapshot.servers[server].isRetired {
      switch tables[pool].availability(ownPlace) {
      case .up, .unchecked, .draining:
        return (server, client.pointee.exchange.cookieServer == server ? .cookie : .algorithm)
      case .down, .ejected, .maintenance: break
      }
    }
    dropPinned(client)
    return nil
  }

  /// The client's pinned connection for a request to `server`; `nobody` if that leads elsewhere, or the connection is of no more use.
  /// `mayReuse`: false asks for a new one.
  @inline(never)
  mutating func takePinned(_ client: Client, for server: ServerSlot, mayReuse: Bool) -> UpstreamIndex {
    let index = client.pointee.pinned
    let upstream = upstreams[index]
    if upstream.pointee.server != server || tlsName(of: upstream) != tlsName(for: client, at: server) { return .nobody }
    if !mayReuse || !upstream.pointee.stream.isQuiet(&buffers) {
      dropPinned(client)
      return .nobody
    }
    client.pointee.pinned = .nobody
    changePhase(of: upstream, by: .unpinned)
    timers.cancel(serverTimer(index))
    return index
  }

  mutating func dropPinned(_ client: Client) {
    let index = client.pointee.pinned
    if !index.exists { return }
    client.pointee.pinned = .nobody
    closeServer(index, upstreams[index], abortively: false)
  }

  /// No request goes to a removed server any more, and its slot, and that of its pool, may be another's once nothing uses it.
  mutating func dropRetiredPinned() {
    for index in clients.indices where clients[index].pointee.pinned.exists {
      let client = clients[index]
      let server = upstreams[client.pointee.pinned].pointee.server
      if snapshot.servers[server].isRetired { dropPinned(client) }
    }
  }

  /// The server has closed a pinned connection, has said something unasked, or nothing was asked on it for too long. The client's
  /// connection ends too if nothing is on its way there: the client begins anew instead of going on with half a handshake.
  @inline(never)
  mutating func pinnedIsOver(_ upstream: Upstream) {
    let place = upstream.pointee.client
    let client = clients[place]
    dropPinned(client)
    if isBetweenRequests(client) && !client.pointee.stream.hasInput {
      closeClient(place, client, abortively: false)
    }
  }
}
