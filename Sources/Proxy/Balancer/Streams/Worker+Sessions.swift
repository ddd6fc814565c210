// The work that connections of HTTP/2 have in common, to clients and to servers. Such a connection is called a carrier. Its streams
// have places of their own in the slabs, where they run as connections of HTTP/1.1 with one exchange. Frames are sent once per
// batch of events, so many answers share one record and one system call.

internal import HTTP2
internal import Kernel
internal import Primitives

extension Worker {
  /// Even a listener with few connections needs room for their streams.
  static let smallestStreamCapacity = 8_192
  /// Sent frames let streams go on, which makes new frames. The rest waits for the next pass of the loop.
  private static let largestRoundCount = 3
  private static let carrierReadByteCount = 64 * 1024
  /// Reads of one turn. The streams go on after all of them, so a large body is passed on in fewer sends.
  private static let carrierReadCount = 3

  /// A stream with this much in its queue does not wait for the end of the batch.
  private static let earlyByteCount = 32 * 1024
  /// Enough for the largest read of a body.
  private static let earlyPortionCount = 3

  enum CarrierRead { case more, drained, ended, failed }

  @inline(never)
  mutating func serveSessions() {
    for _ in 0..<Self.largestRoundCount where hub.hasWork {
      deliverStreamEvents()
      for _ in 0..<hub.dueCount {
        guard let token = hub.takeDue().map(EventToken.init) else { break }
        progress.advance()
        if let client = client(for: token) { flushCarrier(token.client, client) }
        if let upstream = upstream(for: token) { flushCarrier(token.upstream, upstream) }
      }
    }
    streamByteCount = hub.heldByteCount
  }

  mutating func deliverStreamEvents() {
    for _ in 0..<hub.eventCount {
      guard let (owner, events) = hub.takeEvent() else { return }
      progress.advance()
      let token = EventToken(rawValue: owner)
      if let client = client(for: token) {
        if client.pointee.phase == .closing && client.pointee.stream.output.isEmpty {
          finishStream(token.client, client)
        } else {
          clientIsReady(token.client, client, Readiness(events))
        }
      } else if let upstream = upstream(for: token) {
        serverIsReady(token.upstream, upstream, Readiness(events))
        if self.upstream(for: token) != nil { finishIfAnswered(clients[upstream.pointee.client]) }
      }
    }
  }

  /// Nil if the token is of another kind, or of an earlier holder of the place.
  func client(for token: EventToken) -> Client? {
    token.kind == .client && token.isFor(clients[token.client].pointee.generation) ? clients[token.client] : nil
  }

  func upstream(for token: EventToken) -> Upstream? {
    token.kind == .server && token.isFor(upstreams[token.upstream].pointee.generation) ? upstreams[token.upstream] : nil
  }

  /// Gives the session one turn's bytes. A carrier is read even while its output waits, because window updates and resets come
  /// that way.
  mutating func feed(_ session: HTTP2Session, from socket: inout Transport) -> CarrierRead {
    let second = Int(tick / Self.second)
    var hasFed = !socket.input.isEmpty
    if hasFed { session.receive(receiveStart, socket.takeInput(receiveStart, &buffers), second: second) }
    for _ in 0..<Self.carrierReadCount where socket.mayRead {
      switch socket.read(into: receiveStart, room: Self.carrierReadByteCount, &buffers) {
      case .bytes(let count):
        session.receive(receiveStart, count, second: second)
        hasFed = true
      case .blocked, .ended: break
      case .failed: socket.isOver = true
      }
    }
    if !socket.hasEnded && !socket.isOver { return socket.mayRead ? .more : .drained }
    // The streams first get the bytes that came before the end.
    return hasFed ? .more : socket.isOver ? .failed : .ended
  }

  /// Sends a large piece of a response while it is still in the processor's cache. The stream's queue is then free for the next
  /// piece, which would otherwise be copied once more. The session stays due, so `flushCarrier` still sees its end.
  @inline(never)
  mutating func sendEarly(_ client: Client) {
    guard let stream = client.pointee.stream.http2, let session = stream.session, let carrier = carrier(of: client)
    else { return }
    for _ in 0..<Self.earlyPortionCount {
      let before = stream.unsentByteCount
      if before < Self.earlyByteCount || carrier.pointee.stream.isOver { return }
      guard sendFrames(session, over: &carrier.pointee.stream) else {
        // The caller still uses the stream, so the carrier is closed at its next read.
        carrier.pointee.stream.isOver = true
        return goOnLater(client.pointee.carrier, carrier)
      }
      if stream.unsentByteCount == before { return }
    }
  }

  /// Sends one portion of frames unless earlier ones still wait. False when the connection is broken.
  mutating func sendFrames(_ session: HTTP2Session, over socket: inout Transport) -> Bool {
    guard socket.output.isEmpty else {
      session.postpone()
      return true
    }
    let frames = session.produce()
    return frames.isEmpty || socket.write(frames.baseAddress!, frames.count, &buffers)
  }
}
