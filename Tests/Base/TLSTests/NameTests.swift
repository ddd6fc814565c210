// The hosts of `tls.client_names`, and the TLS name that a request's host gives.

import Control
import TLS
import Testing

@Suite struct NameTests {
  @Test(arguments: [
    ("A.org", true), ("xa.org", false), ("x.y.b.org", true), ("b.org", false), ("xb.org", false), ("", false),
  ])
  func `a wildcard covers all names below its domain`(_ host: String, _ isListed: Bool) {
    #expect(ClientNames(["a.org", "*.b.org"]).contains(host) == isListed)
  }

  @Test(arguments: [
    ("a.org.", true), ("%61.org", true), ("a.org,b", true), ("a-_1.org", false), ("[::1]", false), ("", false),
  ])
  func `hosts that servers may read differently are ambiguous`(_ host: String, _ expected: Bool) {
    let isAmbiguous = Array(host.utf8).withUnsafeBufferPointer { ClientNames.isAmbiguous($0) }
    #expect(isAmbiguous == expected)
  }

  @Test(arguments: [
    ("A.org.:8443", "a.org"), ("192.0.2.1", "usual"), ("[::1]:80", "usual"), (".org", "usual"), ("", "usual"),
  ])
  func `only a host name becomes a server's TLS name`(_ host: String, _ expected: String) {
    var tls = ServerTLS()
    tls.name = "usual"
    let name = Array(host.utf8).withUnsafeBufferPointer { SecureServer(tls).name(forHost: $0) }
    #expect(name == expected)
  }
}
