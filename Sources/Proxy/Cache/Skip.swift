// The reasons for which a response does not become a copy.

package typealias Text = UnsafeBufferPointer<UInt8>

/// A text in a case points into the message, so `words` must be read while that exists.
package enum Skip {
  // Of the request.
  case method
  case body
  case path
  case certificate
  case signedInConnection
  case header(Text)
  case cookie(Text)
  case ambiguousCookie(Text)
  case tracking
  case range
  case requestForbids
  case longKey
  // Of the response.
  case status(Int)
  case directive(Text)
  case revalidation(Text)
  case ambiguousControl
  case notPublic
  case setsCookie(Text)
  case varies(Text)
  case stream
  case endsByClose
  case trailers
  case otherPool
  // Of the store.
  case tooLarge
  case full

  package var words: String {
    switch self {
    case .method: "the request's method is not GET"
    case .body: "the request has a body or asks for an upgrade"
    case .path: "the path is not in cache.only"
    case .certificate: "the client has a certificate"
    case .signedInConnection: "the client has signed in on its connection"
    case .header(let name) where Self.isCredential(name): "the request has the header \(Self.shown(name))"
    case .header(let name):
      "the request has the header \(Self.shown(name)) (if pages do not depend on it, add it to cache.ignore_headers)"
    case .cookie(let name):
      "the request has the cookie \(Self.shown(name)) (if pages do not depend on it, add it to cache.ignore_cookies)"
    case .ambiguousCookie(let name):
      "the request's cookie \(Self.shown(name)) has blanks, commas or quotes, so it may hide another cookie"
    case .tracking: "the URL has a parameter of cache.ignore_query"
    case .range: "the request asks for a range"
    case .requestForbids: "the request's Cache-Control has no-store, or is malformed"
    case .longKey: "the URL and the forwarded headers exceed \(CacheKey.largestByteCount / 1024) KiB"
    case .status(let status): "the response has status \(status)"
    case .directive(let name): "the response is marked \(Self.shown(name))"
    case .revalidation(let name):
      "the response's \(Self.shown(name)) forbids stale use (to keep such responses, set cache.force)"
    case .ambiguousControl:
      "the response's Cache-Control is malformed (separate its directives by commas, or set cache.force)"
    case .notPublic:
      "the response has neither `public` nor a lifetime (if everybody may see the page, add its path to cache.only)"
    case .setsCookie(let name): "the response sets the cookie \(Self.shown(name))"
    case .varies(let name): "the response varies by \(Self.shown(name)), so it suits no other client"
    case .stream: "the response is a stream"
    case .endsByClose: "the response has neither a length nor chunks, so a cut body would look complete"
    case .trailers: "the response has trailers"
    case .otherPool: "the response came from a fallback pool, or from another side of the split"
    case .tooLarge: "the response exceeds balancer.cache.largest"
    case .full: "balancer.cache.memory is full of popular pages and unfinished transfers"
    }
  }

  private static func isCredential(_ name: Text) -> Bool { NameList.equal(name, "authorization") }

  /// Names come from clients and servers, so they are cut and made printable.
  private static func shown(_ name: Text) -> String {
    String(decoding: name.prefix(64).map { $0 &- 33 < 94 ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
  }
}
