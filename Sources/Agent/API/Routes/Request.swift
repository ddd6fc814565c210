// A complete request to the API, as its routes see it.

internal import NIOCore
internal import NIOHTTP1
internal import Primitives

struct Request: Sendable {
  let method: HTTPMethod
  /// The path stays encoded, because no route has a name that needs encoding.
  let path: String
  let body: ByteBuffer
  private let query: Substring
  private let headers: HTTPHeaders

  /// Nil unless the target is a path of printable ASCII, which is safe to repeat in logs and errors.
  init?(_ head: HTTPRequestHead, _ body: ByteBuffer) {
    guard head.uri.hasPrefix("/"), head.uri.utf8.allSatisfy({ (33...126).contains($0) }) else { return nil }
    let target = head.uri.prefix { $0 != "?" }
    (method, path, self.body, headers) = (head.method, String(target), body, head.headers)
    query = head.uri[target.endIndex...].dropFirst().prefix { $0 != "#" }
  }

  /// The values of all fields with this name, joined by commas.
  func header(_ name: String) -> String? {
    let values = headers[name].map { String($0.trimmingEnd { $0 == " " || $0 == "\t" }) }
    return values.isEmpty ? nil : values.joined(separator: ", ")
  }

  /// The first value of a query parameter, decoded. A plus sign stays, so that a time can carry its offset.
  func parameter(_ name: String) -> String? {
    guard let pair = query.split(separator: "&").first(where: { $0.prefix { $0 != "=" } == name }) else { return nil }
    let value = pair.dropFirst(name.count + 1)
    return Self.decode(value) ?? String(value)
  }

  /// Nil if a percent sign begins no byte, or if the bytes are not UTF-8.
  private static func decode(_ text: Substring) -> String? {
    let pieces = text.split(separator: "%", omittingEmptySubsequences: false)
    var bytes = Array(pieces[0].utf8)
    for piece in pieces.dropFirst() {
      let digits = piece.prefix(2)
      guard digits.count(where: \.isHexDigit) == 2, let byte = UInt8(digits, radix: 16) else { return nil }
      bytes += [byte] + piece.utf8.dropFirst(2)
    }
    return String(validating: bytes, as: UTF8.self)
  }
}
