// The owner's message on its way to the peer. The owner writes HTTP/1.1 as the room HTTP1 makes it: a head, a size line or the
// trailers never come in parts. Anything else fails the write.

internal import CNGHTTP2

struct Outgoing {
  enum Phase { case head, counted, sizeLine, chunk, chunkEnd, tunnel, done }

  var phase = Phase.head
  /// Of the counted body, or of the present chunk.
  var remaining: Int64 = 0
  var sentByteCount = 0
  var body = ByteQueue()
  var trailers = ByteQueue()
  /// libnghttp2 has found `body` empty, and has to be told of more.
  var isDeferred = false
  var ownerWaits = false
  var omitsLength = false
  var headIsSent = false
  var endIsSent = false
}

extension HTTP2Stream {
  /// A stream with this much in its queue takes no further write. One write is always taken whole.
  private static let fullQueueByteCount = 64 * 1024

  package var unsentByteCount: Int { state.pointee.outgoing.body.count }

  /// Bytes of the body that the peer's windows have let through.
  package var sentByteCount: Int { state.pointee.outgoing.sentByteCount }

  /// The message to be written has been read from `source`. It leaves without `content-length` if it came without one.
  package func keepFraming(of source: HTTP2Stream) {
    state.pointee.outgoing.omitsLength = source.state.pointee.incoming.hasAddedLength
  }

  /// The message has been written whole, and its end has not left yet.
  package var isSending: Bool {
    state.pointee.outgoing.phase == .done && !state.pointee.outgoing.endIsSent && !state.pointee.isClosed
  }

  package func write(_ bytes: UnsafePointer<UInt8>, _ count: Int) -> Transfer {
    if cause != nil { return .failed }
    // A server that has answered in full wants no more of the request.
    guard let session, !state.pointee.isClosed else { return .bytes(count) }
    if unsentByteCount >= Self.fullQueueByteCount {
      state.pointee.outgoing.ownerWaits = true
      return .blocked
    }
    var rest = Text(start: bytes, count: count)
    while !rest.isEmpty {
      guard let taken = take(rest, session) else { return .failed }
      rest = rest.rest(from: taken)
    }
    resume(session)
    return .bytes(count)
  }

  /// Ends our direction of a tunnel.
  package func endOutput() {
    guard state.pointee.outgoing.phase == .tunnel, let session else { return }
    state.pointee.outgoing.phase = .done
    resume(session)
  }

  private func resume(_ session: HTTP2Session) {
    if state.pointee.outgoing.isDeferred { nghttp2_session_resume_data(session.raw, state.pointee.number) }
    state.pointee.outgoing.isDeferred = false
    session.becomeDue()
  }

  /// The message will not be completed.
  func dropOutput() {
    state.pointee.outgoing.body.free(hub)
    state.pointee.outgoing.trailers.free(hub)
    state.pointee.outgoing.phase = .head
  }

  /// Takes the next element of the message, and returns its length.
  private func take(_ bytes: Text, _ session: HTTP2Session) -> Int? {
    switch state.pointee.outgoing.phase {
    case .head: return state.pointee.role == .server ? submitAnswer(bytes, session) : submitRequest(bytes, session)
    case .counted, .chunk:
      let count = Int(min(Int64(bytes.count), state.pointee.outgoing.remaining))
      state.pointee.outgoing.body.append(bytes.part(0..<count), hub)
      state.pointee.outgoing.remaining -= Int64(count)
      if state.pointee.outgoing.remaining == 0 {
        state.pointee.outgoing.phase = state.pointee.outgoing.phase == .chunk ? .chunkEnd : .done
      }
      return count
    case .chunkEnd:
      state.pointee.outgoing.phase = .sizeLine
      return bytes.begins("\r\n") ? 2 : nil
    case .sizeLine:
      guard let end = bytes.place(of: 10), end > 1 else { return nil }
      let size = bytes.part(0..<end - 1).reduce(0) { $0 << 4 | Int64($1 & 15 + ($1 > 57 ? 9 : 0)) }
      state.pointee.outgoing.remaining = size
      state.pointee.outgoing.phase = size > 0 ? .chunk : .done
      if size > 0 { return end + 1 }
      // Nothing comes behind the trailers and their empty line.
      guard bytes.count >= end + 3 else { return nil }
      if bytes.count > end + 3 { state.pointee.outgoing.trailers.append(bytes.rest(from: end + 1), hub) }
      return bytes.count
    case .tunnel:
      state.pointee.outgoing.body.append(bytes, hub)
      return bytes.count
    case .done: return nil
    }
  }

  private func submitAnswer(_ bytes: Text, _ session: HTTP2Session) -> Int? {
    guard let end = bytes.place(of: 10), end > 12 else { return nil }
    var status = bytes.part(9..<12)
    let code = status.decimal
    let isUpgrade = state.pointee.isWebSocket && code == 101
    // Every 2xx would tell the client that its WebSocket is open.
    if state.pointee.isWebSocket && code / 100 == 2 { status = Text("502") }
    var list = FieldList(hub)
    list.add(":status", isUpgrade ? Text("200") : status)
    guard let count = list.addLines(bytes.rest(from: end + 1), isRequest: false) else { return nil }
    if isUpgrade {
      state.pointee.outgoing.phase = .tunnel
      state.pointee.incoming.framing = .tunnel
    } else if code < 200 {
      let result = list.submit { nghttp2_submit_headers(session.raw, 0, state.pointee.number, nil, $0, $1, nil) }
      return result == 0 ? end + 1 + count : nil
    } else {
      beginBody(list, isEmpty: state.pointee.isHeadRequest || code == 204 || code == 304)
    }
    let result = submit(list) { nghttp2_submit_response(session.raw, state.pointee.number, $0, $1, $2) }
    return result == 0 ? end + 1 + count : nil
  }

  private func submitRequest(_ bytes: Text, _ session: HTTP2Session) -> Int? {
    guard let end = bytes.place(of: 10), let space = bytes.place(of: 32), space + 1 < end - 10 else { return nil }
    var list = FieldList(hub)
    list.add(":method", bytes.part(0..<space))
    list.add(":scheme", session.state.pointee.terms.isSecure ? Text("https") : Text("http"))
    list.add(":path", bytes.part(space + 1..<end - 10))
    guard let count = list.addLines(bytes.rest(from: end + 1), isRequest: true) else { return nil }
    state.pointee.isHeadRequest = bytes.starts(with: Text("HEAD "))
    beginBody(list, isEmpty: false)
    let number = submit(list) { nghttp2_submit_request(session.raw, nil, $0, $1, $2, state) }
    guard number > 0 else {
      state.pointee.cause = .refused
      return nil
    }
    state.pointee.number = number
    return end + 1 + count
  }

  private func beginBody(_ list: FieldList, isEmpty: Bool) {
    if state.pointee.outgoing.omitsLength { list.removeLength() }
    state.pointee.outgoing.remaining = list.length
    state.pointee.outgoing.phase = isEmpty ? .done : list.isChunked ? .sizeLine : list.length > 0 ? .counted : .done
  }

  private func submit(
    _ list: FieldList, _ call: (UnsafePointer<nghttp2_nv>?, Int, UnsafePointer<nghttp2_data_provider>?) -> Int32
  ) -> Int32 {
    if state.pointee.outgoing.phase == .done { return list.submit { call($0, $1, nil) } }
    let provider = nghttp2_data_provider(source: .init(ptr: state)) { _, _, _, room, flags, source, _ in
      HTTP2Stream(source!.pointee.ptr)!.offerData(room: room, flags!)
    }
    return withUnsafePointer(to: provider) { provider in list.submit { call($0, $1, provider) } }
  }

  // MARK: From the session

  /// Says how long the next DATA frame is. `sendData` follows at once.
  private func offerData(room: Int, _ flags: UnsafeMutablePointer<UInt32>) -> Int {
    let (count, isWhole) = (min(room, unsentByteCount), state.pointee.outgoing.phase == .done)
    if count == 0 && !isWhole {
      state.pointee.outgoing.isDeferred = true
      return Int(NGHTTP2_ERR_DEFERRED.rawValue)
    }
    flags.pointee |= NGHTTP2_DATA_FLAG_NO_COPY.rawValue
    guard isWhole, count == unsentByteCount else { return count }
    flags.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue
    guard let session, !state.pointee.outgoing.trailers.isEmpty else { return count }
    flags.pointee |= NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue
    var list = FieldList(hub)
    guard list.addLines(state.pointee.outgoing.trailers.text, isRequest: false) != nil,
      list.submit({ nghttp2_submit_trailer(session.raw, state.pointee.number, $0, $1) }) == 0
    else { return Int(NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue) }
    return count
  }

  func sendData(_ count: Int) {
    let end = hub.state.pointee.portion + hub.state.pointee.portionCount
    let taken = state.pointee.outgoing.body.take(into: end, room: count, hub)
    precondition(taken == count, "a frame's bytes stay until it is made")
    hub.state.pointee.portionCount += count
    state.pointee.outgoing.sentByteCount &+= count
    guard state.pointee.outgoing.ownerWaits, unsentByteCount < Self.fullQueueByteCount else { return }
    state.pointee.outgoing.ownerWaits = false
    post(.writable)
  }

  func noteEndSent() {
    state.pointee.outgoing.endIsSent = true
    if state.pointee.role == .server || state.pointee.incoming.isWhole { post(.writable) }
    if state.pointee.role == .server && state.pointee.isReleased && !state.pointee.incoming.isWhole { reset(.noError) }
  }
}
