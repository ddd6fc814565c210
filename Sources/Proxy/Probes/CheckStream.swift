// The HTTP/2 of one check: a session with one stream, which takes the question and gives the answer as HTTP/1.1.

internal import HTTP1
internal import HTTP2

final class CheckStream {
  private let session: HTTP2Session
  private let stream: HTTP2Stream
  /// They own the hub.
  private let sockets: CheckSockets

  init(asking message: [UInt8], isSecure: Bool, _ sockets: CheckSockets) {
    let terms = HTTP2Session.Terms(
      streamCount: 1, headByteCount: ProbeMemory.headLimits.headByteCount, isSecure: isSecure)
    self.sockets = sockets
    session = HTTP2Session(.client, terms, owner: nil, sockets.hub)
    stream = session.openStream()
    _ = stream.write(message, message.count)
  }

  deinit {
    stream.release(abortively: true)
    session.deallocate()
  }

  /// The bytes that are to be sent now.
  func frames() -> [UInt8] { Array(session.produce()) }

  /// Takes received bytes, and returns the part of the answer that they make readable.
  func answer(in bytes: Text) -> [UInt8] {
    if let start = bytes.baseAddress { session.receive(start, bytes.count, second: 0) }
    return Array(unsafeUninitializedCapacity: stream.hasInput ? HealthProbe.largestAnswerByteCount : 0) { area, count in
      guard area.count > 0, case .bytes(let read) = stream.read(into: area.baseAddress!, room: area.count) else {
        return
      }
      count = read
    }
  }

  /// Nil while an answer may still come.
  func fault(hasEnded: Bool) -> String? {
    if !session.hasSettings && (hasEnded || session.isOver) { return "the server does not speak HTTP/2" }
    if session.fault != nil || stream.cause == .malformed || stream.cause == .overLimit {
      return "the server violated the HTTP/2 protocol"
    }
    return stream.cause.map { $0 == .refused ? "the server refused the stream" : "the server reset the stream" }
  }
}
