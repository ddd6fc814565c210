// The phases of connections, and the only events that change them. An event in a phase that its row does not list is a bug:
// Worker+Phases.swift resets that connection. Any open connection may be closed, and its slab then restores `closed`.

package enum ClientPhase: UInt8, CaseIterable, Sendable {
  /// The place in the slab is free.
  case closed
  /// The PROXY header is awaited, so the client's address is not known yet.
  case proxyHeader
  /// The ClientHello is incomplete.
  case hello
  /// The handshake runs, or waits for its turn while the stream has no session.
  case handshake
  /// Between requests, or a request's head is incomplete.
  case head
  /// A request's body is being read.
  case body
  /// The request has been read, and its response is not finished.
  case waiting
  /// Bytes are passed on both ways: TCP mode, or after a 101.
  case tunnel
  /// The connection speaks HTTP/2. Each of its streams has a place of its own.
  case carrier
  /// A file is being sent.
  case file
  /// The last response is on its way out, then the connection is closed.
  case closing
  /// All has been sent and our direction has ended. Further input is dropped for a while: Worker+Closing.swift.
  case lingering

  package enum Event: UInt8, CaseIterable, Sendable {
    /// A connection, a stream of HTTP/2 or a visit of the cache has taken the place.
    case opened
    case proxyHeaderExpected, proxyHeaderParsed
    case helloExpected, helloParsed, handshakeCompleted
    case http2Began, http2Ended
    /// A TCP listener begins to connect the client to a server.
    case tunnelBegan
    case headParsed, headWithBodyParsed, bodyEnded
    /// The request waits for a password check or an authentication server. Afterwards its head is parsed again.
    case authBegan, authEnded
    case upgraded, fileBegan
    /// The response is complete, and another request may follow.
    case keptAlive
    /// The connection's last bytes wait for the client.
    case closingBegan
    case lingeringBegan
  }

  /// The table of transitions. An event has one target, which describes the connection after the step that raised it.
  @inline(__always)  // each caller names its event, so only that row's comparison remains
  package func transition(_ event: Event) -> (to: ClientPhase, isLegal: Bool) {
    switch event {
    case .opened: (.head, self == .closed)
    case .proxyHeaderExpected: (.proxyHeader, self == .head)
    case .proxyHeaderParsed: (.head, self == .proxyHeader)
    case .helloExpected: (.hello, self == .head)
    case .helloParsed: (.handshake, self == .hello)
    case .handshakeCompleted: (.head, self == .handshake)
    case .http2Began: (.carrier, self == .head || self == .handshake)
    case .http2Ended: (.closing, self == .carrier)
    case .tunnelBegan: (.tunnel, self == .head || self == .hello || self == .handshake)
    case .headParsed: (.waiting, self == .head)
    case .headWithBodyParsed: (.body, self == .head)
    case .bodyEnded: (.waiting, self == .body)
    case .authBegan: (.waiting, hasRequest)
    case .authEnded: (.head, self == .waiting)
    case .upgraded: (.tunnel, self == .waiting)
    case .fileBegan: (.file, hasRequest)
    case .keptAlive: (.head, self == .waiting || self == .file)
    case .closingBegan: (.closing, mayRespond)
    // A failed handshake lingers so that its alert arrives.
    case .lingeringBegan: (.lingering, mayRespond || self == .handshake)
    }
  }

  private var hasRequest: Bool { self == .body || self == .waiting }

  /// A response may also refuse a head, or plain HTTP in place of a ClientHello.
  private var mayRespond: Bool { hasRequest || self == .head || self == .hello || self == .file || self == .closing }
}

package enum UpstreamPhase: UInt8, CaseIterable, Sendable {
  /// The place in the slab is free.
  case closed
  case connecting
  /// In the pool of idle connections.
  case idle
  /// Idle, and of use to one client only: Worker+Pinned.swift.
  case pinned
  /// A response's head is awaited.
  case head
  /// A response's body is being read.
  case body
  /// The response is whole, its request is not yet.
  case answered
  case tunnel
  /// It speaks HTTP/2, and carries streams of one client. Each of those has a place of its own.
  case carrier

  package enum Event: UInt8, CaseIterable, Sendable {
    /// A socket or a stream of HTTP/2 has taken the place.
    case opened
    case connected, tunnelConnected, http2Connected
    case headParsed, upgraded
    /// The response has ended before its request.
    case respondedEarly
    case pooled, leftPool
    /// A connection that has just left the pool carries streams again.
    case http2Resumed
    case pinned, unpinned
  }

  /// The table of transitions, as in `ClientPhase`.
  @inline(__always)  // each caller names its event, so only that row's comparison remains
  package func transition(_ event: Event) -> (to: UpstreamPhase, isLegal: Bool) {
    switch event {
    case .opened: (.connecting, self == .closed)
    case .connected: (.head, self == .connecting)
    case .tunnelConnected: (.tunnel, self == .connecting)
    case .http2Connected: (.carrier, self == .connecting)
    case .headParsed: (.body, self == .head)
    case .upgraded: (.tunnel, self == .head)
    case .respondedEarly: (.answered, self == .body)
    // An authentication server's admission is consumed together with its head.
    case .pooled: (.idle, self == .body || self == .answered || self == .head || self == .carrier)
    case .leftPool: (.head, self == .idle)
    case .http2Resumed: (.carrier, self == .head)
    case .pinned: (.pinned, self == .body || self == .answered)
    case .unpinned: (.head, self == .pinned)
    }
  }
}
