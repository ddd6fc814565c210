// The calls that libnghttp2 makes while it reads or writes frames. They only fill queues and post events.

internal import CNGHTTP2

extension HTTP2Session {
  private static let streamFailure = NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue
  private static let farewellPing: StaticString = "farewell"

  static func makeCallbacks() -> OpaquePointer? {
    var table: OpaquePointer?
    precondition(nghttp2_session_callbacks_new(&table) == 0, "out of memory")
    nghttp2_session_callbacks_set_on_begin_headers_callback(table) { _, frame, data in
      HTTP2Session(data).beginBlock(frame!)
    }
    nghttp2_session_callbacks_set_on_header_callback(table) { _, _, name, nameCount, value, valueCount, _, data in
      HTTP2Session(data).takeField(Text(start: name, count: nameCount), Text(start: value, count: valueCount))
    }
    // From 1.67 on, the library would drop such a field and go on.
    nghttp2_session_callbacks_set_on_invalid_header_callback(table) { _, _, name, nameCount, value, count, _, data in
      HTTP2Session(data).takeInvalidField(Text(start: name, count: nameCount), Text(start: value, count: count))
    }
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(table) { _, frame, error, data in
      HTTP2Session(data).noteInvalid(frame!, nghttp2_error(error))
      return 0
    }
    nghttp2_session_callbacks_set_on_extension_chunk_recv_callback(table) { _, _, bytes, count, data in
      let state = HTTP2Session(data).state
      let room = PriorityUpdate.largestByteCount - state.pointee.updatePayload.count
      state.pointee.updatePayload += Text(start: bytes, count: min(count, room))
      return 0
    }
    nghttp2_session_callbacks_set_unpack_extension_callback(table) { _, _, _, _ in 0 }
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(table) { _, _, number, bytes, count, data in
      HTTP2Session(data).takeData(number, Text(start: bytes, count: count))
      return 0
    }
    nghttp2_session_callbacks_set_on_frame_recv_callback(table) { _, frame, data in
      HTTP2Session(data).noteReceived(frame!)
      return 0
    }
    nghttp2_session_callbacks_set_on_frame_send_callback(table) { _, frame, data in
      HTTP2Session(data).noteSent(frame!)
      return 0
    }
    nghttp2_session_callbacks_set_on_stream_close_callback(table) { _, number, code, data in
      HTTP2Session(data).noteClosed(number, HTTP2Code(rawValue: code))
      return 0
    }
    nghttp2_session_callbacks_set_send_data_callback(table) { _, _, header, count, source, data in
      let session = HTTP2Session(data)
      session.hub.addToPortion(header!, 9)
      HTTP2Stream(source!.pointee.ptr)!.sendData(count)
      session.state.pointee.limits.notePayload(count)
      return session.hub.portionIsFull ? NGHTTP2_ERR_PAUSE.rawValue : 0
    }
    return table
  }

  private func stream(_ number: Int32) -> HTTP2Stream? {
    HTTP2Stream(nghttp2_session_get_stream_user_data(raw, number))
  }

  // MARK: Receiving

  private func beginBlock(_ frame: UnsafePointer<nghttp2_frame>) -> Int32 {
    let number = frame.pointee.hd.stream_id
    state.pointee.head.clear(hub)
    state.pointee.blockSecond = hub.state.pointee.second
    guard role == .server, frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST else {
      state.pointee.heading = stream(number)
      return 0
    }
    // The GOAWAY may not have left yet, but it promises that no later stream reaches a server.
    guard farewell != .final else {
      nghttp2_submit_rst_stream(raw, 0, number, HTTP2Code.refused.rawValue)
      state.pointee.refusedCount += 1
      return Self.streamFailure
    }
    let stream = HTTP2Stream(in: self)
    stream.state.pointee.number = number
    nghttp2_session_set_stream_user_data(raw, number, stream.state)
    state.pointee.heading = stream
    state.pointee.opened.add(stream)
    return 0
  }

  private func takeField(_ name: Text, _ value: Text) -> Int32 {
    switch state.pointee.head.take(name: name, value: value, hub) {
    case .taken: return 0
    case .malformed:
      state.pointee.heading?.refuseBlock(state.pointee.head)
      return Self.streamFailure
    case .bomb:
      if role == .server, let stream = state.pointee.heading, !stream.hasHead, !stream.state.pointee.isReleased {
        let list = FieldList(hub)
        list.add(":status", Text("431"))
        _ = list.submit { nghttp2_submit_response(raw, stream.state.pointee.number, $0, $1, nil) }
        stream.state.pointee.outgoing.phase = .done
        state.pointee.head.writeRequestLine(to: &stream.state.pointee.incoming.text, hub)
      }
      turnDeaf()
      return NGHTTP2_ERR_PAUSE.rawValue
    }
  }

  /// libnghttp2 allows outer spaces in other fields, but not in `host`.
  private func takeInvalidField(_ name: Text, _ value: Text) -> Int32 {
    let host = value.trimmed
    guard name.spells("host"), nghttp2_check_authority(host.baseAddress, host.count) != 0 else {
      return Self.streamFailure
    }
    return takeField(name, value)
  }

  /// libnghttp2 has reset a stream by itself.
  private func noteInvalid(_ frame: UnsafePointer<nghttp2_frame>, _ error: nghttp2_error) {
    guard role == .server, frame.pointee.hd.type == NGHTTP2_HEADERS.rawValue else { return }
    switch error {
    case NGHTTP2_ERR_REFUSED_STREAM: state.pointee.refusedCount += 1
    case NGHTTP2_ERR_HTTP_HEADER, NGHTTP2_ERR_HTTP_MESSAGING:
      stream(frame.pointee.hd.stream_id)?.refuseBlock(state.pointee.head)
    default: break
    }
  }

  private func takeData(_ number: Int32, _ bytes: Text) {
    if stream(number)?.takeData(bytes) == true { return state.pointee.limits.notePayload(bytes.count) }
    nghttp2_session_consume(raw, number, bytes.count)
  }

  private func noteReceived(_ frame: UnsafePointer<nghttp2_frame>) {
    let header = frame.pointee.hd
    // On SETTINGS and PING the same bit means ACK.
    let isEnd = header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
    switch nghttp2_frame_type(UInt32(header.type)) {
    case NGHTTP2_HEADERS:
      guard let stream = state.pointee.heading.take() else { return }
      takeBlock(stream)
      if isEnd { stream.takeEnd() }
      stream.post(.readable)
    case NGHTTP2_DATA where isEnd:
      let stream = stream(header.stream_id)
      stream?.takeEnd()
      stream?.post(.readable)
    case NGHTTP2_RST_STREAM:
      let code = HTTP2Code(rawValue: frame.pointee.rst_stream.error_code)
      stream(header.stream_id)?.state.pointee.peersCode = code
    case NGHTTP2_SETTINGS: state.pointee.hasSettings = true
    case NGHTTP2_PING where isEnd && farewell == .announced: finishFarewell()
    case NGHTTP2_GOAWAY:
      state.pointee.isBlamed = HTTP2Code(rawValue: frame.pointee.goaway.error_code) == .enhanceYourCalm
    case NGHTTP2_PRIORITY_UPDATE: takePriorityUpdate()
    default: break
    }
  }

  private func takeBlock(_ stream: HTTP2Stream) {
    let isRequest = role == .server && !stream.hasHead
    let facts = state.pointee.head.facts
    state.pointee.limits.notePayload(min(facts.byteCount, terms.headByteCount))
    if !stream.takeBlock(state.pointee.head) { stream.refuse(.enhanceYourCalm) }
    guard isRequest else { return }
    // Padding and repeated hosts are not stored, and cost work all the same.
    if state.pointee.head.isTooLarge || facts.byteCount > terms.headByteCount + Self.headAllowance {
      chargeReset(cost: 1 + facts.byteCount / AbuseLimits.headBytesPerReset, mayBeHonest: true)
    }
    if let update = state.pointee.earlyUpdate, update.stream == stream.state.pointee.number {
      apply(update)
    } else if !facts.hasPriority {
      apply(PriorityUpdate(takingTurns: stream.state.pointee.number))
    }
  }

  private func takePriorityUpdate() {
    defer { state.pointee.updatePayload = [] }
    guard let update = PriorityUpdate(state.pointee.updatePayload) else { return }
    if stream(update.stream) == nil { state.pointee.earlyUpdate = update } else { apply(update) }
  }

  private func apply(_ update: PriorityUpdate) {
    var priority = nghttp2_extpri(urgency: update.urgency, inc: update.isIncremental ? 1 : 0)
    nghttp2_session_change_extpri_stream_priority(raw, update.stream, &priority, 0)
  }

  // MARK: Sending and closing

  private func noteSent(_ frame: UnsafePointer<nghttp2_frame>) {
    let header = frame.pointee.hd
    let isEnd: Bool = header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
    switch nghttp2_frame_type(UInt32(header.type)) {
    case NGHTTP2_DATA where !isEnd: break
    case NGHTTP2_HEADERS, NGHTTP2_DATA:
      guard let stream = stream(header.stream_id) else { return }
      stream.state.pointee.outgoing.headIsSent = true
      if isEnd { stream.noteEndSent() }
    case NGHTTP2_GOAWAY where frame.pointee.goaway.error_code != 0:
      state.pointee.fault = fault ?? .brokeRule
    case NGHTTP2_GOAWAY where farewell == .announced:
      // Submitted together with the GOAWAY, the PING would overtake it.
      nghttp2_submit_ping(raw, 0, Self.farewellPing.utf8Start)
    default: break
    }
  }

  private func noteClosed(_ number: Int32, _ code: HTTP2Code) {
    guard let stream = stream(number) else { return }
    let isEarly = !stream.state.pointee.outgoing.endIsSent && (!stream.state.pointee.isReleased || stream.cause != nil)
    if role == .server && isEarly { chargeReset(mayBeHonest: stream.state.pointee.peersCode != nil) }
    stream.close(code == .refused ? .refused : stream.state.pointee.peersCode.map { .reset($0) } ?? .malformed)
  }
}
