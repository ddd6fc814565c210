// The end of clients' connections, in stages (RFC 9112, section 9.6). A socket that is closed with bytes unread, or gets some
// later, answers with a reset, and the reset destroys the client's last answer if that has not been read yet. So we end our
// direction first, read and drop the rest, and close once the client has, or when its time is over. Such a connection holds no
// buffers, the kernel drops its bytes without copying them, and it counts for the limits of its listener.

internal import Balancing
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Primitives
internal import Synchronization

extension Worker {
  /// For each KiB that a client still sends after its last answer, and for its end.
  private static let lingering = 5 * second
  /// The same while the balancer stops or the client's address leaves the node.
  private static let shortLingering = second
  /// From the last answer on, however much the client sends.
  private static let longestLingering = 30 * second
  /// Bytes dropped of one connection before we close regardless.
  private static let largestLinger: Int32 = 1 << 30
  /// Dropped at a time.
  private static let dropByteCount = 1 << 20
  /// Refused connections that linger at a time; others are closed at once.
  private static let largestRefusedCount = 256

  /// Whether a client's connection has to end with this answer whatever it asked for.
  @inline(__always)
  func mustClose(_ client: Client) -> Bool {
    client.pointee.isLeaving || stopDeadline != nil || snapshot.listeners[Int(client.pointee.listener)].isRetired
  }

  /// A draining server's clients that are kept by their connection are let go gently: not in the middle of signing in.
  @inline(__always)
  func serverWantsClose(_ upstream: Upstream, _ head: ResponseHead) -> Bool {
    let server = snapshot.servers.at(upstream.pointee.server)
    let pool = server.pointee.pool
    let isKept = upstream.pointee.isPinned ? head.status != 401 : snapshot.pools[pool].hashesSource
    // A server that has been removed keeps nobody: the next request goes elsewhere.
    if !isKept || server.pointee.place < 0 { return false }
    return switch tables[pool].availability(Int(server.pointee.place)) {
    // An ejected or unchecked one is in use where there is nobody to move to.
    case .up, .ejected, .unchecked: false
    case .draining, .down, .maintenance: true
    }
  }

  /// Whether the client is in the middle of signing in its connection. The next step has to go over the same one, or the client
  /// takes its password for a wrong one: the connection ends with the answer after that, or when no step comes.
  @inline(__always)
  func isSigningIn(_ client: Client, _ head: ResponseHead) -> Bool {
    client.pointee.exchange.signsIn && head.status == 401
  }

  /// The client's connection ends with this answer, for a reason of ours.
  @inline(never)
  func closeAfterAnswer(_ client: Client) {
    if client.pointee.keepsAlive { client.pointee.expectsMore = true }
    client.pointee.keepsAlive = false
  }

  /// After the last answer: once it is sent, and at once where the client has said that it sends no more.
  mutating func finishClosing(_ index: ClientIndex, _ client: Client) {
    if client.pointee.carrier.exists { return finishStream(index, client) }
    client.pointee.stream.announceEnd(&buffers)
    if !client.pointee.stream.output.isEmpty {
      changePhase(of: client, by: .closingBegan)
      timers.set(index, tick &+ snapshot.listeners[Int(client.pointee.listener)].idle)
      watch(index, client)
      // It may not read before it has written all of its request.
      if client.pointee.isOpen { linger(index, client) }
      return
    }
    if client.pointee.stream.peerClosed && !client.pointee.stream.mayRead {
      closeClient(index, client, abortively: false)
      return
    }
    let mayCome =
      client.pointee.phase == .body || client.pointee.phase == .closing || client.pointee.expectsMore
      || !client.pointee.stream.input.isEmpty || client.pointee.stream.mayRead
      // A close_notify may come at any time.
      || client.pointee.stream.tls != nil && !client.pointee.stream.isDelivered
    if mayCome { beginLinger(index, client) } else { closeClient(index, client, abortively: false) }
  }

  mutating func beginLinger(_ index: ClientIndex, _ client: Client) {
    if client.pointee.carrier.exists { return finishStream(index, client) }
    buffers.give(&client.pointee.stream.input)
    if client.pointee.pinned.exists { dropPinned(client) }
    if client.pointee.kept.exists { dropKept(client) }
    client.pointee.isHurried = stopDeadline != nil || client.pointee.isLeaving
    if client.pointee.isLeaving { stopWaitingForLeaving(client) }
    changePhase(of: client, by: .lingeringBegan)
    client.pointee.idleSince = tick
    client.pointee.progress = 0
    client.pointee.stream.shutDown(&buffers)
    timers.set(index, tick &+ lingeringSpan(client))
    watch(index, client)
    if client.pointee.phase == .lingering { linger(index, client) }
  }

  private func lingeringSpan(_ client: Client) -> Tick {
    client.pointee.isHurried ? Self.shortLingering : Self.lingering
  }

  /// A stop has begun: who lingers already gets no more time than others will.
  mutating func hurryLingering() {
    for index in clients.indices where clients[index].pointee.phase == .lingering {
      clients[index].pointee.isHurried = true
      timers.set(index, min(timers.deadline(index), tick &+ Self.shortLingering))
    }
  }

  /// Drops the bytes that have come. While the last answer still waits for the client, that alone has a deadline.
  @inline(never)
  mutating func linger(_ index: ClientIndex, _ client: Client) {
    var turn = 0
    while client.pointee.stream.mayRead {
      turn &+= Self.bodyShare
      if turn > Self.largestTurn {
        goOnLater(index, client)
        return
      }
      switch client.pointee.stream.drop(atMost: Self.dropByteCount) {
      case .bytes(let count):
        client.pointee.droppedByteCount &+= Int32(truncatingIfNeeded: count)
        let end = client.pointee.idleSince &+ Self.longestLingering
        if client.pointee.droppedByteCount > Self.largestLinger || client.pointee.phase == .lingering && tick >= end {
          closeClient(index, client, abortively: client.pointee.phase != .lingering)
          return
        }
        if client.pointee.phase == .lingering {
          noteProgress(index, client, count, isLast: false, span: min(lingeringSpan(client), end &- tick))
        }
      case .blocked: return
      case .ended where client.pointee.phase != .lingering: return
      case .ended, .failed:
        closeClient(index, client, abortively: client.pointee.phase != .lingering)
        return
      }
    }
  }

  /// An exchange ends in the middle: its answer, if one has begun, will not be whole.
  @inline(never)
  mutating func cutOff(_ index: ClientIndex, _ client: Client) {
    let server = client.pointee.upstream
    if standing(client).answerBrokeOff() == .reset {
      closeClient(index, client, abortively: true)
      return
    }
    if client.pointee.exchange.notes.isUnderWay { noteClosing(client) }
    leaveQueue(client)
    if server.exists { releaseServer(server, upstreams[server], reuse: false, abortively: true) }
    endExchange(client)
    closeFile(client)
    buffers.give(&client.pointee.stream.output)
    client.pointee.stream.shutDown(&buffers, isWhole: false)
    client.pointee.keepsAlive = false
    if client.pointee.stream.hasEnded {
      closeClient(index, client, abortively: false)
    } else {
      beginLinger(index, client)
    }
  }

  // MARK: Refused connections

  /// Whether a refused client has sent its whole request: GET or HEAD, by the first letter, up to the end of a head. Behind
  /// other methods a body may come.
  func isWholeRequest(_ bytes: UnsafePointer<UInt8>, _ count: Int) -> Bool {
    count >= 4 && (bytes[0] == 71 || bytes[0] == 72)
      && bytes[count - 4] == 13 && bytes[count - 3] == 10 && bytes[count - 2] == 13 && bytes[count - 1] == 10
  }

  /// A connection beyond a limit, which has been told so, may still send its request. False, and nothing is taken over, if too many
  /// linger already.
  mutating func lingerRefused(_ raw: Int32, _ listener: Int32) -> Bool {
    if refusedCount >= Self.largestRefusedCount { return false }
    let index = takeConnectionPlace()
    if !index.exists { return false }
    refusedCount += 1
    let client = clients[index]
    changePhase(of: client, by: .opened)
    client.pointee.isRefused = true
    client.pointee.listener = listener
    client.pointee.stream.descriptor = raw
    client.pointee.stream.mayRead = true
    beginLinger(index, client)
    return true
  }

  // MARK: Closed

  /// Gives back all that a client's connection holds; its server connection, if any, is closed.
  mutating func closeClient(_ index: ClientIndex, _ client: Client, abortively: Bool) {
    if client.pointee.session != nil { endSession(client) }
    if client.pointee.exchange.notes.isUnderWay || client.pointee.headHasBegun { noteClosing(client) }
    leaveQueue(client)
    if client.pointee.pinned.exists { dropPinned(client) }
    let server = client.pointee.upstream
    if server.exists { releaseServer(server, upstreams[server], reuse: false, abortively: abortively) }
    if client.pointee.kept.exists { dropKept(client) }
    endExchange(client)
    closeFile(client)
    client.pointee.stream.close(&buffers, abortively: abortively)
    timers.cancel(index)
    let listener = client.pointee.listener
    if client.pointee.isRefused {
      refusedCount -= 1
    } else if client.pointee.carrier.exists {
      leaveCarrier(client)
    } else {
      shared.listenerConnections[Int(listener)].wrappingSubtract(1, ordering: .relaxed)
    }
    if client.pointee.isCountedBySource { shared.sources.release(client.pointee.address, listener: listener) }
    if client.pointee.isLeaving { stopWaitingForLeaving(client) }
    if !proxiedTo.isEmpty { proxiedTo[index] = nil }
    clients.give(index)
  }

  /// Closes idle keep-alive connections, longest idle first in rough order, to get descriptors back.
  @inline(never)
  mutating func giveUpIdle() {
    var left = 32
    for index in clients.indices where left > 0 {
      let client = clients[index]
      guard client.pointee.isOpen, client.pointee.phase == .head || client.pointee.session?.ownedCount == 0,
        client.pointee.hasServed,
        client.pointee.stream.input.isEmpty, client.pointee.stream.output.isEmpty, tick &- client.pointee.idleSince > 16
      else { continue }
      closeClient(index, client, abortively: false)
      left -= 1
    }
    closeAllIdleServers()
  }
}
