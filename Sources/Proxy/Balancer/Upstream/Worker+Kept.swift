// Idle connections to servers that began with a PROXY header. The header names one connection of a client, so only that
// connection's requests and streams may use them again. Each is in two lists. Requests search only their own client's list. The
// server's list of idle connections lets limits, drains, reloads and shortages close it like any other.
// Unlike a pinned connection, a kept one has no say in the choice of a server.

internal import HTTP2
internal import Synchronization

extension Worker {
  /// For one connection of a client. Further ones are closed.
  private static let largestKeptCount: UInt8 = 32

  /// Keeps a connection that could carry another request for `owner`, a client's connection, or else closes it.
  @inline(never)
  mutating func keep(_ index: UpstreamIndex, _ upstream: Upstream, for owner: ClientIndex) {
    let (client, server) = (clients[owner], upstream.pointee.server)
    let record = snapshot.servers.at(server)
    let isWanted: Bool =
      record.pointee.limit > 0
      && (shared.serverLoads[server].open.load(ordering: .relaxed) > record.pointee.limit
        || shared.poolQueues[record.pointee.pool].all.load(ordering: .relaxed) > 0)
    guard !isWanted, client.pointee.keepsAlive, client.pointee.keptCount < Self.largestKeptCount else {
      return closeServer(index, upstream, abortively: false)
    }
    pushIdle(index, upstream)
    timers.set(serverTimer(index), tick &+ min(Self.second, snapshot.pools[record.pointee.pool].idle))
    (upstream.pointee.keptFor, upstream.pointee.nextKept) = (owner, client.pointee.kept)
    client.pointee.kept = index
    client.pointee.keptCount += 1
  }

  /// A connection to `server` with that TLS name that is kept for `owner`, still idle; `nobody` if there is none.
  @inline(never)
  func findKept(_ server: ServerSlot, named name: String?, for owner: ClientIndex) -> UpstreamIndex {
    var index = clients[owner].pointee.kept
    while index.exists && (upstreams[index].pointee.server != server || tlsName(of: upstreams[index]) != name) {
      index = upstreams[index].pointee.nextKept
    }
    return index
  }

  /// The same for a request of HTTP/1.1, and no longer idle.
  @inline(never)
  mutating func takeKept(_ index: ClientIndex, _ client: Client, to server: ServerSlot, _ reuse: Reuse) -> UpstreamIndex
  {
    let found = findKept(server, named: tlsName(for: client, at: server), for: connection(of: index))
    if !found.exists { return .nobody }
    let upstream = upstreams[found]
    guard reuse == .any ? !upstream.pointee.stream.holdsPartOfRecord : upstream.pointee.stream.isQuiet(&buffers) else {
      dropIdle(found, upstream)
      return .nobody
    }
    unlinkIdle(found, upstream)
    return found
  }

  /// Takes a connection out of its client's list, as it leaves the server's.
  @inline(never)
  func unlinkKept(_ index: UpstreamIndex, _ upstream: Upstream) {
    let (client, next) = (clients[upstream.pointee.keptFor], upstream.pointee.nextKept)
    upstream.pointee.keptFor = .nobody
    client.pointee.keptCount -= 1
    var previous = client.pointee.kept
    if previous == index { return client.pointee.kept = next }
    while upstreams[previous].pointee.nextKept != index { previous = upstreams[previous].pointee.nextKept }
    upstreams[previous].pointee.nextKept = next
  }

  /// The client's connection ends.
  @inline(never)
  mutating func dropKept(_ client: Client) {
    while case let index = client.pointee.kept, index.exists { dropIdle(index, upstreams[index]) }
  }
}
