// Heads that sign in a connection instead of a request.

import Testing

@testable import HTTP1

@Suite struct ConnectionSignInTests {
  @Test(arguments: [
    ("NTLM TlRMTVNTUAAB", true), ("ntlm x", true), ("Negotiate YIIJ", true), ("Negotiate", true), ("Nego2 x", true),
    ("Basic bnRsbQ==", false), ("Bearer ntlm", false), ("Digest username=\"a\", realm=\"ntlm\"", false), ("", false),
    ("N", false),
  ])
  func `credentials`(value: String, signsIn: Bool) {
    let head = parseRequest("GET / HTTP/1.1\nHost: a\nAuthorization: \(value)\n\n".wire).head
    #expect(head.flags.contains(.signsInConnection) == signsIn)
  }

  @Test(arguments: [
    ("NTLM", true), ("Basic realm=\"a\", Negotiate", true), ("Basic realm=\"a\"\nWWW-Authenticate: ntlm T1RN", true),
    ("Basic realm=\"Negotiate\"", false), ("Bearer, Digest realm=\"x\"", false), ("", false),
  ])
  func `challenges`(value: String, signsIn: Bool) {
    let head = parseResponse("HTTP/1.1 401 X\nWWW-Authenticate: \(value)\nContent-Length: 0\n\n".wire).head
    #expect(head.flags.contains(.signsInConnection) == signsIn)
  }
}
