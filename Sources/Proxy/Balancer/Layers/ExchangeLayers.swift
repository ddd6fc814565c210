// The state of the optional features for one request. It lives in a block of the buffer pool, which other requests never take.

internal import Compression
internal import Passwords
internal import Primitives

/// Identities are those of `AuthRecord`.
enum AuthState: Equatable {
  case none
  /// The exchange carries the request to the authentication server. `isLast`: no other reading of the path follows.
  case asking(UInt64, isLast: Bool)
  /// That server has admitted the path with its "%2F", and must still admit the decoded path.
  case admittedAsSent(UInt64)
  /// The exchange carries that server's refusal to the client.
  case turnedAway
  case hashing(UInt64, PasswordChecker.Key)
  case admitted(UInt64)
  case wrongPassword
  case timedOut
}

struct ExchangeLayers {
  /// The memory of this value.
  var block: Buffer
  /// The client that a trusted proxy has named.
  var source: IPAddress?
  var auth = AuthState.none
  /// The request came by plain HTTP, and is served only because its redirect to HTTPS waits for a certificate.
  var awaitsCertificate = false
  /// The request is behind `auth` or an allow-list, so shared caches must not keep its response.
  var isPrivate: Bool = false
  /// The client's head, while it waits for admission.
  var head = Buffer()
  /// The connection's `lastServer` during that time.
  var lastServer = ServerSlot.nobody
  var user = Buffer()
  /// `user` may be a credential, so the standard formats of the access log leave it out.
  var hidesUser: Bool = false
  /// All header lines of `copy`, also those that the route removes.
  var copiedLines = Buffer()
  /// Header lines from the authentication server. Once the route is final, the route's lines follow them.
  var requestLines = Buffer()
  var responseLines = Buffer()
  /// The rewritten target.
  var target = Buffer()
  /// Both hold `SavedValues`.
  var responseValues = Buffer()
  var logValues = Buffer()
  var accepted = AcceptedCodings()
  var encoder: Encoder?
  /// The coding of a precompressed file.
  var fileCoding: Coding?
  var cache: CacheLayer = CacheLayer()

  /// The response's body cannot be spliced.
  var readsBody: Bool { encoder != nil || cache.capture != nil }
}

typealias Layers = UnsafeMutablePointer<ExchangeLayers>

extension Exchange {
  /// The server of this exchange is an authentication server.
  @inline(__always)  // one comparison for ordinary requests
  var isWithAuthServer: Bool {
    switch layers?.pointee.auth {
    case .asking, .turnedAway: true
    default: false
    }
  }
}

extension ClientConnection {
  /// The address that routes, rate limits, affinity and logs see.
  @inline(__always)  // one comparison for ordinary requests
  var source: IPAddress { exchange.layers?.pointee.source ?? address }
}

extension BufferPool {
  mutating func append(_ text: Text, to buffer: inout Buffer) {
    if let start = text.baseAddress { append(start, text.count, to: &buffer) }
  }
}
