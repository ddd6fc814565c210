// Addresses of names, without a name server: what is an address already is its own, and localhost is in every hosts file.

import Kernel
import Primitives
import Testing

@Suite("Look-ups") struct NameLookupTests {
  @Test("both families, byte for byte", arguments: ["192.0.2.7", "2001:db8:1::fe:2"]) func numbers(_ text: String) {
    #expect(NameLookup.addresses(of: text) == .success(NameAnswer(addresses: [IPAddress(text)!])))
  }

  @Test(
    "what no server can have, or only this node for itself, is refused in words",
    arguments: [
      ("0.0.0.0", "the unspecified address"), ("::", "the unspecified address"), ("224.0.0.1", "a multicast address"),
      ("ff02::1", "a multicast address"), ("255.255.255.255", "a broadcast address"),
      ("fe80::1", "a link-local address"), ("169.254.1.1", "a link-local address"), ("127.0.0.1", "a loopback address"),
      ("127.9.9.9", "a loopback address"), ("::1", "a loopback address"),
      ("::ffff:192.0.2.1", "an IPv4 address written as IPv6"),
    ])
  func unusable(_ text: String, _ kind: String) throws {
    let address = try #require(IPAddress(text))
    let words = "the lookup result \(address) is ignored: it is \(kind)"
    #expect(NameLookup.judge("app.example", [address]) == .failure(NameFault(words: words)))
    #expect(NameLookup.judge("not-localhost", [address]) == .failure(NameFault(words: words)))
    let other = IPAddress("192.0.2.1")!
    #expect(
      NameLookup.judge("app.example", [address, other, other])
        == .success(NameAnswer(addresses: [other], refused: words)))
    let isOwn = address.isLoopback
    #expect(
      NameLookup.judge("localhost", [address])
        == (isOwn ? .success(NameAnswer(addresses: [address])) : .failure(NameFault(words: words))))
  }

  @Test("a name may have the loopback address that the hosts file gives it, and no other") func ownName() {
    let file = "127.0.0.1 localhost # web1\n127.0.1.1\tweb1.example Web1\r\n169.254.1.1 web1\n#127.0.0.2 web1"
    let listed = HostsFile.addresses(of: "web1.", in: Array(file.utf8))
    let answer = ["127.0.0.1", "127.0.0.2", "127.0.1.1", "169.254.1.1"].compactMap { IPAddress($0) }
    #expect((try? NameLookup.judge("web1", answer, listed: listed).get())?.addresses == [answer[2]])
  }

  @Test("an answer of nothing is a failure") func nothing() {
    #expect(NameLookup.judge("app.example", []) == .failure(NameFault(words: "the lookup returned no address")))
  }

  @Test("localhost, each address once, IPv4 first") func localhost() throws {
    let found = try NameLookup.addresses(of: "localhost").get().addresses
    #expect(found.allSatisfy(\.isLoopback) && Set(found).count == found.count)
    #expect(found == found.filter { $0.family == .v4 } + found.filter { $0.family == .v6 })
  }
}
