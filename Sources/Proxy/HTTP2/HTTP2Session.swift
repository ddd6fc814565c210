// One connection of HTTP/2 without its socket: bytes in, bytes out, and streams between. libnghttp2 does frames, HPACK, flow control
// and priorities. A session is a pointer, and its owner frees it.

internal import CNGHTTP2

package struct HTTP2Session {
  /// Our own part in the connection.
  package enum Role: Int, Sendable {
    case server, client

    /// Servers are near, and each slow client leaves a window of their bytes waiting here.
    var firstWindow: Int { self == .server ? 256 * 1024 : 32 * 1024 }
    var largestWindow: Int { self == .server ? 4 << 20 : 512 * 1024 }
  }

  package struct Terms: Equatable, Sendable {
    /// Streams at a time. Towards a server this is a guess until its settings have come.
    package var streamCount: Int
    package var headByteCount: Int
    /// Requests name the scheme https.
    package var isSecure: Bool

    package init(streamCount: Int, headByteCount: Int, isSecure: Bool = false) {
      self.streamCount = streamCount
      self.headByteCount = headByteCount
      self.isSecure = isSecure
    }
  }

  package enum Fault: Sendable { case brokeRule, passedLimit }

  package enum Farewell: Sendable {
    case none
    /// The first GOAWAY refuses nothing. The second follows when the client has answered a PING.
    case announced
    /// Running streams finish, and no new one is taken.
    case final
  }

  /// Streams have their own windows, so a stalled one never holds up the others.
  private static let connectionWindow: Int32 = 1 << 30
  private static let largestContinuationCount = 8
  /// Acknowledgements, and other small frames, that wait for a peer that does not read. More end the connection.
  private static let largestUnsentCount = 1_000
  /// Clients are told a limit for heads that is this far above ours, because theirs counts 32 bytes more for each field.
  /// A client that obeys it never sends a head that would end its connection.
  static let headAllowance = 48 * 1024
  /// libnghttp2 1.72 and later reset the stream of a head above the announced limit, which leaves no way to send 431.
  /// So the library gets the limit under an unassigned identifier, and `produce` clears its high byte.
  private static let hiddenHeadLimit: nghttp2_settings_id = .init(
    0xff00 | NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE.rawValue)
  private static let settingByteCount: Int = 6

  struct State {
    var raw: OpaquePointer?
    let hub: HTTP2Hub
    let role: Role
    let terms: Terms
    let owner: UInt64?
    var firstStream: HTTP2Stream?
    var streamCount = 0
    var ownedCount = 0
    var opened = Line<HTTP2Stream>()
    var refusedCount = 0
    /// The stream of the header block that is being received.
    var heading: HTTP2Stream?
    var head: HeadAssembly
    /// The hub's second at the block's start.
    var blockSecond = 0
    var limits = AbuseLimits()
    var producedByteCount = 0
    var farewell = Farewell.none
    var fault: Fault?
    /// No more input is looked at.
    var isDeaf = false
    /// libnghttp2 has failed, and may only be freed.
    var isDead = false
    var isDue = false
    var hasSettings = false
    var isBlamed = false
    var updatePayload: [UInt8] = []
    /// The last update for a stream that had not begun.
    var earlyUpdate: PriorityUpdate?
  }

  let state: UnsafeMutablePointer<State>
  var raw: OpaquePointer? { state.pointee.raw }
  var hub: HTTP2Hub { state.pointee.hub }
  var role: Role { state.pointee.role }

  init(_ data: UnsafeMutableRawPointer?) { state = data!.assumingMemoryBound(to: State.self) }

  /// The hub names `owner` whenever the session has something to send.
  package init(_ role: Role, _ terms: Terms, owner: UInt64?, _ hub: HTTP2Hub) {
    state = .allocate(capacity: 1)
    state.initialize(
      to: State(hub: hub, role: role, terms: terms, owner: owner, head: .init(limit: terms.headByteCount)))
    var (options, raw): (OpaquePointer?, OpaquePointer?)
    precondition(nghttp2_option_new(&options) == 0, "out of memory")
    defer { nghttp2_option_del(options) }
    nghttp2_option_set_no_auto_window_update(options, 1)
    nghttp2_option_set_no_closed_streams(options, 1)
    // Clients and servers pad their values with spaces, as HTTP/1.1 allows. `HeadAssembly` trims them.
    nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(options, 1)
    if role == .server { nghttp2_option_set_user_recv_extension_type(options, UInt8(NGHTTP2_PRIORITY_UPDATE.rawValue)) }
    nghttp2_option_set_max_continuations(options, Self.largestContinuationCount)
    nghttp2_option_set_max_outbound_ack(options, Self.largestUnsentCount)
    // Our own parser has bounded the heads that we send.
    nghttp2_option_set_max_send_header_block_length(options, 1 << 20)
    // The library would count resets of finished streams too, and miss those that we are made to send.
    nghttp2_option_set_stream_reset_rate_limit(options, 1 << 30, 1 << 30)
    let make = role == .server ? nghttp2_session_server_new2 : nghttp2_session_client_new2
    precondition(make(&raw, hub.state.pointee.callbacks, state, options) == 0, "out of memory")
    state.pointee.raw = raw
    var settings = [
      (NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, role.firstWindow), (NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1),
    ]
    settings +=
      role == .client
      ? [(NGHTTP2_SETTINGS_ENABLE_PUSH, 0)]
      : [
        (NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, terms.streamCount), (NGHTTP2_SETTINGS_ENABLE_CONNECT_PROTOCOL, 1),
        (Self.hiddenHeadLimit, terms.headByteCount + Self.headAllowance),
      ]
    let entries = settings.map { nghttp2_settings_entry(settings_id: Int32($0.rawValue), value: UInt32($1)) }
    nghttp2_submit_settings(raw, 0, entries, entries.count)
    nghttp2_session_set_local_window_size(raw, 0, 0, Self.connectionWindow)
    becomeDue()
  }

  /// Streams that have owners live on, and are told. A whole answer can still be read from them.
  package func deallocate() {
    while let stream = takeOpened() { stream.release(abortively: true) }
    while let stream = state.pointee.firstStream {
      stream.detach()
      guard !stream.state.pointee.isClosed else { continue }
      stream.close(role == .client && !stream.state.pointee.outgoing.headIsSent ? .refused : .connectionLost)
    }
    nghttp2_session_del(raw)
    state.pointee.head.free(hub)
    state.deinitialize(count: 1)
    state.deallocate()
  }

  package var owner: UInt64? { state.pointee.owner }
  package var terms: Terms { state.pointee.terms }
  package var fault: Fault? { state.pointee.fault }
  package var farewell: Farewell { state.pointee.farewell }
  /// The peer's preface has come.
  package var hasSettings: Bool { state.pointee.hasSettings }
  /// The peer has ended the connection because we exceeded one of its limits.
  package var isBlamed: Bool { state.pointee.isBlamed }
  /// Streams that have not been released.
  package var ownedCount: Int { state.pointee.ownedCount }
  package var producedByteCount: Int { state.pointee.producedByteCount }

  /// The connection has no further use, once a last `produce` has been sent.
  package var isOver: Bool {
    state.pointee.isDeaf || nghttp2_session_want_read(raw) == 0 && nghttp2_session_want_write(raw) == 0
  }

  /// The second in which an unfinished header block began. No other frame can come before its end.
  package var openBlockSecond: Int? { state.pointee.heading.map { _ in state.pointee.blockSecond } }

  /// The peer has done so much wrong that its running streams are given up too.
  package var isAborted: Bool { state.pointee.isDeaf || fault == .brokeRule }

  /// The client has passed a limit that honest clients reach too. The owner has to begin a graceful end.
  package var needsFarewell: Bool { fault == .passedLimit && farewell == .none && !state.pointee.isDeaf }

  /// The owners of the streams, the oldest first.
  package var owners: [UInt64] {
    guard let first = state.pointee.firstStream else { return [] }
    return sequence(first: first) { $0.state.pointee.next }.compactMap(\.owner).reversed()
  }

  // MARK: Bytes

  /// Takes all bytes. `second` is of a monotonic clock.
  package func receive(_ bytes: UnsafePointer<UInt8>, _ count: Int, second: Int) {
    if state.pointee.isDeaf { return }
    hub.state.pointee.second = second
    becomeDue()
    let result = nghttp2_session_mem_recv(raw, bytes, count)
    if result < 0 {
      let isForeign = result == NGHTTP2_ERR_BAD_CLIENT_MAGIC.rawValue
      (state.pointee.fault, state.pointee.isDeaf, state.pointee.isDead) = (
        isForeign ? .brokeRule : .passedLimit, true, true
      )
    } else if !state.pointee.limits.allowsReceived(count)
      || nghttp2_session_get_outbound_queue_size(raw) > Self.largestUnsentCount + 40 * state.pointee.streamCount
    {
      turnDeaf()
    }
  }

  /// The next portion of frames, valid until the hub's next one. It is empty when nothing can be sent.
  package func produce() -> UnsafeBufferPointer<UInt8> {
    state.pointee.isDue = true
    hub.state.pointee.portionCount = 0
    while !hub.portionIsFull && !state.pointee.isDead {
      var frame: UnsafePointer<UInt8>?
      let count = nghttp2_session_mem_send(raw, &frame)
      if count < 0 { (state.pointee.isDeaf, state.pointee.isDead) = (true, true) }
      guard count > 0, let frame else { break }
      let isFirst = state.pointee.producedByteCount + hub.state.pointee.portionCount == 0
      hub.addToPortion(frame, count)
      // A server's first frame has its settings, and the hidden limit is the last of them.
      if isFirst, role == .server { hub.state.pointee.portion[count - Self.settingByteCount] = 0 }
    }
    state.pointee.isDue = false
    if hub.portionIsFull { becomeDue() }
    state.pointee.producedByteCount += hub.state.pointee.portionCount
    return Text(start: hub.state.pointee.portion, count: hub.state.pointee.portionCount)
  }

  /// The owner cannot send now, and will call `produce` when it can. The hub names the session again at its next change.
  package func postpone() { state.pointee.isDue = false }

  package func becomeDue() {
    guard !state.pointee.isDue, let owner else { return }
    state.pointee.isDue = true
    hub.state.pointee.due.add(owner)
  }

  // MARK: Streams

  /// The next stream that the client has begun. The caller owns it.
  package func takeOpened() -> HTTP2Stream? { state.pointee.opened.take() }

  /// How many of the client's streams were refused unread since the last call. `takeOpened` never returns those.
  package func takeRefusedCount() -> Int { exchange(&state.pointee.refusedCount, with: 0) }

  /// The streams that the server takes at a time; 0 once it takes no new one.
  package var streamLimit: Int {
    if !hasSettings { return terms.streamCount }
    if state.pointee.isDeaf || nghttp2_session_check_request_allowed(raw) == 0 { return 0 }
    return Int(nghttp2_session_get_remote_settings(raw, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS))
  }

  package var hasRoom: Bool { state.pointee.streamCount < streamLimit }

  /// A stream to the server, which begins with the first write.
  package func openStream() -> HTTP2Stream { HTTP2Stream(in: self) }

  // MARK: Ending

  /// The first step of a graceful end (RFC 9113, section 6.8).
  package func announceFarewell() {
    guard farewell == .none else { return }
    state.pointee.farewell = .announced
    nghttp2_submit_shutdown_notice(raw)
    becomeDue()
  }

  package func finishFarewell() { finishFarewell(.noError) }

  func finishFarewell(_ code: HTTP2Code) {
    guard farewell != .final else { return }
    state.pointee.farewell = .final
    nghttp2_submit_goaway(raw, 0, nghttp2_session_get_last_proc_stream_id(raw), code.rawValue, nil, 0)
    becomeDue()
  }

  /// Counts work that the client has wasted. Browsers fail all new requests at a GOAWAY with an error, so a client that
  /// `mayBeHonest` first gets a graceful end.
  func chargeReset(cost: Int = 1, mayBeHonest: Bool) {
    if state.pointee.limits.allowsReset(second: hub.state.pointee.second, cost: cost) { return }
    guard mayBeHonest || fault != nil, state.pointee.limits.allowsLateReset(streamCount: terms.streamCount, cost: cost)
    else { return dismiss() }
    state.pointee.fault = fault ?? .passedLimit
  }

  /// The peer has passed a limit. Its running streams may finish.
  func dismiss() {
    state.pointee.fault = fault ?? .passedLimit
    finishFarewell(.enhanceYourCalm)
  }

  /// The same, where even reading on costs too much.
  func turnDeaf() {
    dismiss()
    state.pointee.isDeaf = true
  }
}
