// The names and networks of the API's authority. features/apply/test_authority.py has the verdicts of real clients.

import Certificates
import Control
import Primitives
import Testing

@Suite struct AuthorityScopeTests {
  private func scope(_ names: [String], _ addresses: [String]) -> AuthorityScope {
    AuthorityScope(
      names: names, networks: [AddressPrefix("192.0.2.100/24")!], addresses: addresses.map { IPAddress($0)! })
  }

  @Test func `A new member adds its name, and its address only outside the VIPs' networks`() {
    let first = scope(["n1"], ["192.0.2.11"])
    #expect(scope(["n1", "N2"], ["192.0.2.11", "192.0.2.12"]).additions(to: first) == ["n2"])
    #expect(scope(["n1"], ["2001:db8::1"]).additions(to: first) == ["2001:db8::1/128"])
    #expect(scope([], []).additions(to: first).isEmpty)
  }

  @Test func `Certificates omit malformed names, and everything outside the scope`() throws {
    let names = ["n1", "a..b", "-n2", "10", "localhost"]
    let authority = try #require(
      APIAuthority(
        seed: Array(repeating: 1, count: 48), scope: scope(names, ["2001:db8::1"]), names: names + ["host"],
        addresses: ["192.0.2.11", "198.51.100.1", "2001:db8::1"].map { IPAddress($0)! }, translated: [],
        now: 1_800_000_000))
    #expect(authority.served.map(\.names) == [["192.0.2.11"], ["2001:db8::1"], ["n1"], ["localhost"]])
  }
}
