// Schemes that sign in a connection, not a request: NTLM and Negotiate (RFC 4559, section 6). Once such an exchange has gone over
// a connection, its server may take every later request on it for that user's.

enum ConnectionSignIn {
  /// Whether the credentials or the challenge at `bytes` are of such a scheme. Four letters decide, because servers know
  /// Negotiate by several names ("Nego2"); `scanSlack` lets them be read whatever the value's length.
  @inline(__always)  // on the path of every request with Authorization
  static func isNamed(at bytes: Bytes) -> Bool {
    let word = word4(bytes) | 0x2020_2020
    return word == literal4("ntlm") || word == literal4("nego")
  }

  /// Whether a list of challenges holds such a scheme. A comma within a quoted string may make it find one too many, which costs
  /// a shared connection and no more.
  @inline(never)
  static func isOffered(_ bytes: Bytes, _ challenges: ByteRange) -> Bool {
    var elements = ListElements(challenges)
    while let element = elements.next(bytes) {
      if element.count >= 4 && isNamed(at: bytes + element.offset) { return true }
    }
    return false
  }
}
