// Hosts by the letter of RFC 3986, as a Host field and as the authority of a target.

import Testing

@testable import HTTP1

@Suite struct HostTests {
  private func isValid(_ host: String) -> Bool {
    withPadded(Array(host.utf8)) { bytes, count in isValidHost(bytes, ByteRange(0, count)) }
  }

  @Test(arguments: [
    "a", "a.", "a:", "a:80", "a%2db", "%41", "192.0.2.1", "[::]", "[::1]:80", "[2001:db8::]", "[1:2:3:4:5:6:7:8]",
    "[1::3:4:5:6:7:8]", "[::ffff:192.0.2.1]", "[1:2:3:4:5:6:192.0.2.1]", "[64:ff9b::255.255.255.255]",
  ])
  func `hosts that are`(host: String) { #expect(isValid(host)) }

  @Test(arguments: [
    "", ":80", "a%", "a%4", "a%zz", "a%z1:80", "%", "[]", "[:]", "[1]", "[1.2.3.4]", "[:1]", "[1:]", "[:::]",
    "[1::2::3]",
    "[12345::]", "[1:2:3:4:5:6:7]", "[1:2:3:4:5:6:7:8:9]", "[1:2:3:4::5:6:7:8]", "[::1.2.3]", "[::1.2.3.4.5]",
    "[::256.1.1.1]",
    "[::01.2.3.4]", "[1:2:3:4:5:6:7:1.2.3.4]", "[::1.2.3.4:5]", "[g::1]", "[fe80::1%25eth0]", "[v1.a]", "[::1",
    "[::1]a",
  ])
  func `hosts that are not`(host: String) { #expect(!isValid(host)) }

  @Test(arguments: [
    ("http://a:/", "a"), ("http://a/", "a:"), ("http://a:80/", "a:"), ("https://a:/", "a:443"),
    ("http://[::1]:/", "[::1]"),
  ])
  func `an empty port is the one that the scheme has anyway`(target: String, host: String) {
    #expect(parseRequest("GET \(target) HTTP/1.1\nHost: \(host)\n\n".wire).result == .complete)
  }
}
