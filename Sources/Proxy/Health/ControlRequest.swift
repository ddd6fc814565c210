// A request that the balancer sends by itself, to compare two servers. Its path is the pool's `passive.path`, because a client's
// URL may carry a token or an order. A failed request only names the website, without which many servers respond with a default page.

package struct ControlRequest: Equatable, Sendable {
  /// Nil: the server's own name.
  package var host: String?
  /// Without it, many applications only redirect to HTTPS.
  package private(set) var forwardedProto: String?

  package init() {}

  /// `head` is a valid request as it went to a server.
  package init(head: some Collection<UInt8>) {
    let lines = head.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).lazy
      .map { String(decoding: $0.dropLast(), as: UTF8.self) }.prefix { !$0.isEmpty }
    for line in lines.dropFirst() {
      let value: Substring = line.drop { $0 != ":" }.dropFirst().drop { $0 == " " }
      guard !value.isEmpty, value.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else { continue }
      switch line.prefix(while: { $0 != ":" }).lowercased() {
      case "host": host = String(value)
      case "x-forwarded-proto": forwardedProto = String(value)
      default: break
      }
    }
  }
}
