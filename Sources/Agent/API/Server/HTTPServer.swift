// The agent's one HTTP server. It parses the requests of a connection within limits, and writes their responses.
// The Unix socket, `api.listen` and the side ports differ only in their limits and in the function that responds.

internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

final class HTTPServer: Sendable {
  struct Limits: Sendable {
    /// A longer head, or one with more fields, is refused with 400.
    var headByteCount: Int
    var fieldCount: Int
    /// Nil lets clients take any time.
    var timeouts: Timeouts? = Timeouts()
    /// Without it, each connection has one request.
    var keepsAlive: Bool = true
  }

  /// A connection that exceeds one of them is closed.
  struct Timeouts: Sendable {
    /// From the accept to the end of the first request.
    let firstRequest: TimeAmount = .seconds(10)
    /// From a response to the end of the next request.
    let nextRequest: TimeAmount = .seconds(30)
    /// For reading a response, or one part of a stream.
    let write: TimeAmount = .seconds(30)
  }

  private let limits: Limits
  private let unsent: Atomic<Int> = Atomic(0)

  init(_ limits: Limits) { self.limits = limits }

  /// The bytes of all responses that wait for slow clients.
  var unsentByteCount: Int { unsent.load(ordering: .relaxed) }

  /// Runs on the channel's event loop. An error of `respond` closes the connection.
  func serve(
    _ channel: any Channel, respond: @escaping @Sendable (HTTPRequestHead, ByteBuffer) async throws -> Response
  )
    throws
  {
    var decoding = NIOHTTPDecoderLimitConfiguration()
    (decoding.maxHeaderFieldSize, decoding.maxHeaderListSize) = (limits.headByteCount, limits.headByteCount)
    decoding.maxHeaderFieldCount = limits.fieldCount
    let pipeline = channel.pipeline.syncOperations
    try pipeline.configureHTTPServerPipeline(
      withPipeliningAssistance: true, withErrorHandling: true, withOutboundHeaderValidation: false,
      withEncoderConfiguration: .init(), withDecoderLimitConfiguration: decoding)
    try pipeline.addHandler(
      ConnectionHandler(limits) { head, body in
        do { try await self.send(respond(head, body), for: head, to: channel) } catch { channel.close(promise: nil) }
      })
  }

  private func send(_ response: Response, for request: HTTPRequestHead, to channel: any Channel) async throws {
    var head = HTTPResponseHead(
      version: request.version == .http1_0 ? .http1_0 : .http1_1, status: response.status, headers: response.headers)
    switch response.body {
    case .bytes(let bytes): head.headers.add(name: "Content-Length", value: "\(bytes.readableBytes)")
    // Without a length, the encoder would write the last chunk after the head.
    case .stream where request.method == .HEAD: head.headers.add(name: "Content-Length", value: "0")
    case .stream: break
    }
    if limits.isLast(request) { head.headers.add(name: "Connection", value: "close") }
    // The head leaves with the first bytes of the body.
    channel.write(HTTPServerResponsePart.head(head), promise: nil)
    if request.method != .HEAD {
      switch response.body {
      case .bytes(let bytes): try await send(bytes, to: channel)
      case .stream(let produce): try await produce { try await self.send($0, to: channel) }
      }
    }
    try await flush(.end(nil), to: channel)
  }

  private func send(_ bytes: ByteBuffer, to channel: any Channel) async throws {
    unsent.add(bytes.readableBytes, ordering: .relaxed)
    defer { unsent.subtract(bytes.readableBytes, ordering: .relaxed) }
    try await flush(.body(.byteBuffer(bytes)), to: channel)
  }

  private func flush(_ part: HTTPServerResponsePart, to channel: any Channel) async throws {
    let deadline = limits.timeouts.map { channel.close(after: $0.write) }
    defer { deadline?.cancel() }
    try await channel.writeAndFlush(part).get()
  }
}

extension HTTPServer.Limits {
  /// Whether the connection closes after this request. The decoder reads nothing behind a request for another protocol.
  func isLast(_ request: HTTPRequestHead) -> Bool {
    !keepsAlive || !request.isKeepAlive || request.version != .http1_1 || request.method == .CONNECT
      || request.headers.contains(name: "upgrade")
  }
}
