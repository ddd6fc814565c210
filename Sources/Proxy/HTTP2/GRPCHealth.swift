// The question and the answer of `grpc.health.v1.Health/Check`, in the form in which a stream takes and gives messages.

package enum GRPCHealth {
  /// An empty `service` asks about the whole server.
  package static func request(service: String, host: String) -> [UInt8] {
    let name = Array(service.utf8)
    precondition(name.count < 1 << 14)
    let size = name.count < 128 ? [UInt8(name.count)] : [UInt8(name.count & 127 | 128), UInt8(name.count >> 7)]
    let message = name.isEmpty ? [] : [0x0a] + size + name
    let body = [0, 0, 0, UInt8(message.count >> 8), UInt8(message.count & 255)] + message
    let head = """
      POST /grpc.health.v1.Health/Check HTTP/1.1\r
      Host: \(host)\r
      User-Agent: afloat-check\r
      Content-Type: application/grpc\r
      TE: trailers\r
      Content-Length: \(body.count)\r
      \r\n
      """
    return Array(head.utf8) + body
  }

  /// Nil if the server is serving. `answer` is the whole message with its trailers, and `body` its content.
  package static func fault(answer: [UInt8], body: [UInt8]) -> String? {
    let mark = Array("\r\ngrpc-status: ".utf8)
    guard let start = answer.indices.last(where: { answer[$0...].starts(with: mark) }) else {
      return "the response is not a gRPC response"
    }
    switch String(decoding: answer[(start + mark.count)...].prefix(3).prefix { $0 &- 48 < 10 }, as: UTF8.self) {
    case "0": break
    case "5": return "the server does not know the gRPC service that the check names (NOT_FOUND)"
    case "12": return "the server has no grpc.health.v1 service (UNIMPLEMENTED)"
    case let status: return "gRPC status \(status)"
    }
    // Five bytes frame the message. Its first field is the status, and is left out where it is UNKNOWN.
    guard body.count >= 7, body[0] == 0, body[5] == 0x08 else { return "UNKNOWN" }
    return body[6] == 1 ? nil : body[6] == 2 ? "NOT_SERVING" : "UNKNOWN"
  }
}
