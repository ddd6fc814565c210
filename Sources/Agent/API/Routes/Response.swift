// A response of the API or of a side port, before `HTTPServer` frames it.

internal import NIOCore
internal import NIOHTTP1

struct Response: Sendable {
  /// Returns once the kernel has taken the bytes.
  typealias Writer = @Sendable (ByteBuffer) async throws -> Void

  enum Body: Sendable {
    case bytes(ByteBuffer)
    /// The body ends when the function returns. The function is cancelled when its connection closes.
    case stream(@Sendable (Writer) async throws -> Void)
  }

  var status: HTTPResponseStatus = .ok
  var headers: HTTPHeaders
  var body: Body = .bytes(ByteBuffer())
}
