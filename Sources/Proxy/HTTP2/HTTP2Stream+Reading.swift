// The peer's message on its way to the owner, as HTTP/1.1. The message looks whole only once END_STREAM has come: until then a
// counted one lacks its last byte. Credit goes back to the peer as the owner reads.

internal import CNGHTTP2
internal import HTTP1

struct Incoming {
  enum Framing {
    /// The head lacks its end.
    case undecided
    case counted, chunked
    /// The bytes of a WebSocket wait until the server has accepted it.
    case awaitsUpgrade
    case tunnel
    case done
  }

  /// Heads, and at last the end of a chunked body.
  var text = ByteQueue()
  var body = ByteQueue()
  var trailers = ByteQueue()
  var framing = Framing.undecided
  var hasHead = false
  /// END_STREAM has come.
  var isWhole = false
  var isCall = false
  var expectsTrailers = false
  /// An answer to HEAD, a 204 or a 304.
  var hasNoBody = false
  /// An empty message says "content-length: 0", unless it is a request whose method has no use for a body.
  var statesEmptyBody = true
  /// The peer has declared no length, and the head has got one from us.
  var hasAddedLength = false
  var isDropped = false
  /// As declared, or -1. Of a counted body later the bytes that are still due.
  var length: Int64 = -1
  var window = 0
  var takenSinceGrowth = 0
}

extension HTTP2Stream {
  /// The largest size line and the end of a chunk.
  private static let chunkOverhead = ChunkEncoding.maximumSizeLineByteCount + 2

  package func read(into destination: UnsafeMutablePointer<UInt8>, room: Int) -> Transfer {
    if mayEndHead { endHead() }
    var count = state.pointee.incoming.text.take(into: destination, room: room, hub)
    if state.pointee.incoming.text.isEmpty { count += readBody(into: destination + count, room: room - count) }
    if count > 0 { return .bytes(count) }
    if cause != nil { return .failed }
    return hasEnded ? .ended : .blocked
  }

  /// Whether a read would give bytes, an end or a failure.
  package var hasInput: Bool {
    if !state.pointee.incoming.text.isEmpty || mayEndHead || readableByteCount > 0 { return true }
    return state.pointee.incoming.framing == .chunked && state.pointee.incoming.isWhole || cause != nil || hasEnded
  }

  private var hasEnded: Bool {
    switch state.pointee.incoming.framing {
    case .tunnel: state.pointee.incoming.isWhole
    case .done: state.pointee.role == .client && state.pointee.isClosed && !state.pointee.outgoing.endIsSent
    default: false
    }
  }

  private var mayEndHead: Bool {
    guard state.pointee.incoming.framing == .undecided, hasHead else { return false }
    return state.pointee.incoming.isWhole || state.pointee.isWebSocket
      || !state.pointee.incoming.hasNoBody && state.pointee.incoming.length != 0
  }

  /// The framing is chosen as late as possible: a body that is whole by now needs no chunks.
  private func endHead() {
    var incoming = state.pointee.incoming
    defer { state.pointee.incoming = incoming }
    if state.pointee.isWebSocket {
      incoming.framing = .awaitsUpgrade
      return incoming.text.append("\r\n", hub)
    }
    if !incoming.hasNoBody {
      if !incoming.trailers.isEmpty || !incoming.isWhole && (incoming.length < 0 || incoming.expectsTrailers) {
        incoming.framing = .chunked
        return incoming.text.append("transfer-encoding: chunked\r\n\r\n", hub)
      }
      if incoming.length < 0 && (incoming.statesEmptyBody || !incoming.body.isEmpty) {
        incoming.length = Int64(incoming.body.count)
        incoming.hasAddedLength = true
      }
    }
    if incoming.length >= 0 {
      incoming.text.append("content-length: ", hub)
      incoming.text.append(decimal: incoming.length, hub)
      incoming.text.append("\r\n", hub)
    }
    incoming.text.append("\r\n", hub)
    incoming.framing = incoming.length > 0 && !incoming.hasNoBody ? .counted : .done
  }

  private var readableByteCount: Int {
    let waiting = state.pointee.incoming.body.count
    return switch state.pointee.incoming.framing {
    case .counted: min(waiting, Int(state.pointee.incoming.length) - (state.pointee.incoming.isWhole ? 0 : 1))
    case .chunked, .tunnel: waiting
    case .undecided, .awaitsUpgrade, .done: 0
    }
  }

  private func readBody(into destination: UnsafeMutablePointer<UInt8>, room: Int) -> Int {
    guard state.pointee.incoming.framing == .chunked else {
      let count = takeBody(into: destination, min(room, readableByteCount))
      if state.pointee.incoming.framing == .counted {
        state.pointee.incoming.length -= Int64(count)
        if state.pointee.incoming.length == 0 { state.pointee.incoming.framing = .done }
      }
      return count
    }
    var count = 0
    let size = min(room - Self.chunkOverhead, readableByteCount)
    if size > 0 {
      count = ChunkEncoding.writeSizeLine(size, to: destination)
      count += takeBody(into: destination + count, size)
      (destination + count).update(from: ChunkEncoding.separator.utf8Start, count: 2)
      count += 2
    }
    guard state.pointee.incoming.isWhole, state.pointee.incoming.body.isEmpty else { return count }
    state.pointee.incoming.framing = .done
    let trailers = state.pointee.incoming.trailers.text
    state.pointee.incoming.text.append("0\r\n", hub)
    state.pointee.incoming.text.append(trailers, hub)
    state.pointee.incoming.text.append("\r\n", hub)
    return count + state.pointee.incoming.text.take(into: destination + count, room: room - count, hub)
  }

  private func takeBody(into destination: UnsafeMutablePointer<UInt8>, _ count: Int) -> Int {
    let taken = state.pointee.incoming.body.take(into: destination, room: count, hub)
    guard taken > 0, let session else { return taken }
    nghttp2_session_consume(session.raw, state.pointee.number, taken)
    state.pointee.incoming.takenSinceGrowth += taken
    if state.pointee.incoming.body.isEmpty && !state.pointee.incoming.isWhole { growWindow(session) }
    if nghttp2_session_want_write(session.raw) != 0 { session.becomeDue() }
    return taken
  }

  /// The owner has taken a whole window and waits for more, so the window may be the bottleneck.
  private func growWindow(_ session: HTTP2Session) {
    let (window, role) = (state.pointee.incoming.window, state.pointee.role)
    guard state.pointee.incoming.takenSinceGrowth >= window, window < role.largestWindow,
      hub.state.pointee.growthByteCounts[role.rawValue] + window <= HTTP2Hub.largestGrowthByteCount
    else { return }
    hub.state.pointee.growthByteCounts[role.rawValue] += window
    state.pointee.incoming.window = 2 * window
    state.pointee.incoming.takenSinceGrowth = 0
    nghttp2_session_set_local_window_size(session.raw, 0, state.pointee.number, Int32(2 * window))
  }

  /// The owner reads no more. The peer gets its credit back, also for bytes that come later.
  package func dropInput() {
    if let session, !state.pointee.incoming.body.isEmpty {
      nghttp2_session_consume(session.raw, state.pointee.number, state.pointee.incoming.body.count)
      session.becomeDue()
    }
    if (hasHead || state.pointee.role == .client) && !state.pointee.incoming.isWhole
      && !state.pointee.incoming.isDropped
    {
      session?.state.pointee.limits.excuse(state.pointee.incoming.window)
    }
    let role = state.pointee.role
    hub.state.pointee.growthByteCounts[role.rawValue] -= state.pointee.incoming.window - role.firstWindow
    state.pointee.incoming.window = role.firstWindow
    state.pointee.incoming.isDropped = true
    state.pointee.incoming.framing = .done
    state.pointee.incoming.text.free(hub)
    state.pointee.incoming.body.free(hub)
    state.pointee.incoming.trailers.free(hub)
  }

  // MARK: From the session

  /// False if interim answers or trailers are too large.
  func takeBlock(_ head: HeadAssembly) -> Bool {
    if state.pointee.incoming.isDropped { return true }
    if hasHead {
      head.writeFields(to: &state.pointee.incoming.trailers, hub)
      return !head.isTooLarge
    }
    if state.pointee.role == .server {
      head.writeRequest(to: &state.pointee.incoming.text, hub)
      state.pointee.isHeadRequest = head.method.elementsEqual(Text("HEAD"))
      state.pointee.isWebSocket = head.isWebSocket
      state.pointee.incoming.statesEmptyBody = head.method.first == 80  // POST, PUT, PATCH and their likes
    } else {
      if head.isTooLarge || state.pointee.incoming.text.count > head.limit { return false }
      head.writeResponse(to: &state.pointee.incoming.text, hub)
      if head.status < 200 {
        state.pointee.incoming.text.append("\r\n", hub)
        return true
      }
      state.pointee.incoming.hasNoBody = state.pointee.isHeadRequest || head.status == 204 || head.status == 304
    }
    state.pointee.incoming.hasHead = true
    state.pointee.incoming.length = head.facts.length
    state.pointee.incoming.isCall = head.facts.isCall
    state.pointee.incoming.expectsTrailers = head.facts.announcesTrailers || head.facts.isCall
    // A head without all its fields never gets an end.
    if head.isTooLarge { state.pointee.incoming.framing = .done }
    return true
  }

  /// False if nobody will read the bytes.
  func takeData(_ bytes: Text) -> Bool {
    if state.pointee.incoming.isDropped || cause != nil { return false }
    if hub.heldByteCount > HTTP2Hub.largestHeldByteCount
      && state.pointee.incoming.body.count > HTTP2Hub.smallQueueByteCount
    {
      refuse(.enhanceYourCalm)
      return false
    }
    state.pointee.incoming.body.append(bytes, hub)
    post(.readable)
    return true
  }

  /// A part of the message is lost, so it must never look whole.
  func refuse(_ code: HTTP2Code) {
    state.pointee.cause = code == .enhanceYourCalm ? .overLimit : .malformed
    reset(code)
    post(.broken)
  }

  /// The header block is malformed. A request leaves its first line for the log, and that head never gets an end.
  func refuseBlock(_ head: HeadAssembly) {
    if cause != nil || state.pointee.isReleased { return }
    if state.pointee.role == .server && !hasHead { head.writeRequestLine(to: &state.pointee.incoming.text, hub) }
    refuse(.protocolError)
  }

  func takeEnd() {
    if cause == nil { state.pointee.incoming.isWhole = true }
  }
}
