// The half of a transport whose socket is a stream of HTTP/2.

internal import HTTP2
internal import Kernel

extension Transport {
  /// Its events come from the worker's hub, so nothing is left to register.
  init(_ stream: HTTP2Stream, owner: EventToken) {
    self.init(http2: stream, isRegistered: true)
    stream.owner = owner.rawValue
  }

  @inline(never)
  mutating func read(_ stream: HTTP2Stream, into destination: UnsafeMutablePointer<UInt8>, room: Int) -> ReadOutcome {
    mayRead = false
    switch stream.read(into: destination, room: room) {
    case .bytes(let count):
      mayRead = stream.hasInput
      return .bytes(count)
    case .blocked: return .blocked
    case .failed: return .failed
    case .ended:
      (peerClosed, hasEnded) = (true, true)
      return .ended
    }
  }

  @inline(never)
  func put(_ stream: HTTP2Stream, _ bytes: UnsafePointer<UInt8>, _ count: Int) -> Int {
    switch stream.write(bytes, count) {
    case .bytes(let taken): taken
    case .blocked: StreamSocket.wouldBlock
    case .ended, .failed: StreamSocket.wasReset
    }
  }
}

extension Readiness {
  init(_ events: StreamEvents) {
    self = []
    if events.contains(.readable) { insert(.read) }
    if events.contains(.writable) { insert(.write) }
    if events.contains(.ended) { insert(.peerClosed) }
    if events.contains(.broken) { insert(.hangUp) }
  }
}
