// A connection to a server, or one of its streams of HTTP/2, as a worker's slab holds it.

internal import HTTP1
internal import HTTP2

struct UpstreamConnection: SlabItem {
  var generation: UInt32 = 0
  var nextFree: Int32 = -1
  /// In the client slab; `nobody` while it is in the pool of idle ones.
  var client = ClientIndex.nobody
  /// Slot of the server.
  var server = ServerSlot.nobody
  private(set) var phase: UpstreamPhase = .closed
  var isOpen: Bool { phase != .closed }
  /// A client has signed in on it, or begun to: nobody else gets it.
  var isPinned = false
  /// It has carried an answer before this one.
  var isReused = false
  /// The files of its TLS have changed since its handshake, so its next answer is its last.
  var isOutdated = false
  /// The answer lets the connection carry another request.
  var keepsAlive = false
  /// The answer began before its request was whole: the server may leave the rest unread, and the next request behind it.
  var isEarly = false
  /// A failure of this stream is not held against its server.
  var isExcused = false
  var bodyFraming = BodyFraming.none
  var outgoing = OutgoingFraming.asReceived
  var idleSince: Tick = 0
  var previousIdle = UpstreamIndex.nobody
  /// Of a carrier in use: the next in its client's `upstreamCarriers`.
  var nextIdle = UpstreamIndex.nobody
  /// Of an idle connection that only one client may use: that client's connection, and the next in its `kept`.
  var keptFor = ClientIndex.nobody
  var nextKept = UpstreamIndex.nobody
  var bodyRemaining: Int64 = 0
  var chunkedBody = ChunkedBody()
  var stream = Transport()
  /// Of a connection that speaks HTTP/2, in any phase.
  var session: HTTP2Session?

  init() {}

  /// Returns false for an illegal event, which leaves a free place blank. Call it through `Worker.changePhase`.
  @inline(__always)
  mutating func handle(_ event: UpstreamPhase.Event) -> Bool {
    let (target, isLegal) = phase.transition(event)
    if isLegal || isOpen { phase = target }
    return isLegal
  }
}
