// An HTTP request or a mail, its response, and its failure.

package import Primitives

package struct WebRequest: Sendable {
  package var method: String
  package var url: String
  /// A request with a body needs `Content-Type`.
  package var headers: [String: String]
  package var body: String
  /// Refuses an `http://` URL, and requires STARTTLS of an `smtp://` server.
  package var needsTLS = false
  package var avoidsProxy = false
  /// Replaces the address and port of the URL's host.
  package var server: Endpoint?
  /// Makes the body a mail, for an `smtp://` or `smtps://` URL.
  package var envelope = (from: "", to: "")
  package var login = (user: "", password: "")
  var signatureScope = ""

  package init(_ method: String, _ url: String, headers: [String: String] = [:], body: String = "") {
    (self.method, self.url, self.headers, self.body) = (method, url, headers, body)
  }

  /// Signs by AWS Signature Version 4. A query in the URL must come from `query`.
  package func signed(by credentials: AWSCredentials, region: String, service: String) -> WebRequest {
    var request = self
    request.signatureScope = "aws:amz:\(region):\(service)"
    request.login = (credentials.keyID, credentials.secret)
    request.headers["X-Amz-Security-Token"] = credentials.sessionToken
    return request
  }

  /// A query or a form, sorted and percent-encoded as AWS signs it. Older versions of libcurl sign it as it is.
  package static func query(_ fields: [String: String]) -> String {
    fields.map { (escape($0.key), escape($0.value)) }.sorted { $0.0 < $1.0 }.map { "\($0)=\($1)" }.joined(
      separator: "&")
  }

  package static func escape(_ text: String) -> String {
    Hexadecimal.percentEncoded(text.utf8) { byte in
      let character = Character(Unicode.Scalar(byte))
      return character.isLetter || character.isNumber || "-._~".contains(character)
    }
  }
}

package struct WebResponse: Sendable {
  package var status: Int
  /// By name in lower case.
  package var headers: [String: String]
  package var body: [UInt8]
  /// From `Retry-After`, and never negative.
  package var retryAfterSeconds: Int64?
  /// The server's time of day in Unix seconds, from `Date`.
  package var date: UInt32?

  package init(status: Int, headers: [String: String] = [:], body: [UInt8]) {
    (self.status, self.headers, self.body) = (status, headers, body)
  }

  /// At most an hour.
  package var retryAfter: TimeSpan? { retryAfterSeconds.flatMap { $0 > 0 ? .seconds(min($0, 3_600)) : nil } }
  package var isSuccess: Bool { (200..<300).contains(status) }
  package var text: String { String(decoding: body, as: UTF8.self) }

  /// Makes a provider's text fit for a log: its first line, in at most 300 ASCII characters, without the secrets.
  package static func quote(_ text: String, hiding secrets: [String]) -> String {
    var rest = Array(text.utf8.prefix { $0 != 10 && $0 != 13 })[...]
    var kept: [UInt8] = []
    while let byte = rest.first, kept.count < 300 {
      let secret = secrets.first { !$0.isEmpty && rest.starts(with: $0.utf8) }
      kept += secret == nil ? [(32..<127).contains(byte) ? byte : 63] : Array("[hidden]".utf8)
      rest = rest.dropFirst(secret?.utf8.count ?? 1)
    }
    return String(decoding: kept.prefix(300), as: UTF8.self)
  }
}

/// Its texts hold no secret.
package struct WebError: Error, Equatable, Sendable, CustomStringConvertible {
  package enum Kind: Sendable { case refused, noRoute, silent, untrusted, other }

  /// The same failure reads the same at each attempt.
  package var description: String
  /// The request may have reached the server.
  package let wasSent: Bool
  package var kind = Kind.other
  /// May add the host, the time taken, and a mail server's refusal.
  package var detail: String
  /// The server's last status before the failure, or 0.
  package var status = 0

  package init(_ description: String, wasSent: Bool = false) {
    (self.description, self.wasSent, detail) = (description, wasSent, description)
  }
}
