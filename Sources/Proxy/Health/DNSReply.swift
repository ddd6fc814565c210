// The verdict on a name server's response to a check (RFC 1035, section 4.1.1).

package enum DNSReply {
  private static let headerByteCount: Int = 12
  private static let codes: [String] = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"]

  /// `name` must exist. Without one, a server also passes if it does not know the question's name, or is not responsible for it.
  package static func outcome(of reply: ArraySlice<UInt8>, to query: [UInt8], name: String?, took: String)
    -> CheckOutcome
  {
    let header: [UInt8] = Array(reply.prefix(headerByteCount))
    guard header.count == headerByteCount, header.starts(with: query.prefix(2)), header[2] & 0x80 != 0 else {
      return .failure("the response is not DNS: \(Excerpt.of(reply))")
    }
    let code: Int = Int(header[3] & 15)
    let words: String = code < codes.count ? codes[code] : "error \(code)"
    if code == 0 || name == nil && (code == 3 || code == 5) { return .success("\(words) in \(took)") }
    return .failure("\(words) for \(name ?? "localhost")")
  }
}
