// The exact bytes that receivers get.

import AlertDelivery
import Alerts
import Testing

@Suite struct LetterTests {
  private func letter(by author: String) -> Letter {
    Letter(.test(by: author, unixNanoseconds: 0), cluster: "zone-a", node: "n1")
  }

  @Test("the JSON keeps its fields, and its text cannot mention a channel") func json() throws {
    let json = try letter(by: "<!here>").json()
    let event = #"{"count":0,"flapping":false,"id":"0","kind":"test","status":"test","subject":"test","text":"#
    #expect(json.hasPrefix(#"{"cluster":"zone-a","events":["# + event))
    #expect(json.hasSuffix("(asked by &lt;!here&gt;) [1970-01-01T00:00:00Z]\"}\n"))
  }

  @Test("a mail is ASCII, and a cause cannot add a header") func mail() {
    let lines = letter(by: "ä\r\nBcc: x").mail(from: "lb@example.org", to: "ops@example.org", unixNanoseconds: 0)
    #expect(
      lines.prefix(4) == [
        "From: Afloat <lb@example.org>", "To: ops@example.org",
        "Subject: [afloat zone-a] TEST: alerts reach this receiver (asked by ?  Bcc: x)",
        "Date: 01 Jan 1970 00:00:00 +0000",
      ])
    #expect(lines.joined().utf8.allSatisfy { (32...126).contains($0) })
  }
}
