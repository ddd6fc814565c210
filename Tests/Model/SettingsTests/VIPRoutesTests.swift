// `routes` of a VIP: their interfaces and their errors.

import Control
import Primitives
import Settings
import Testing

private func file(_ routes: String) -> String {
  cluster + "vips:\n  v: {addresses: [192.0.2.100/24], interface: eth1, routes: [\(routes)]}\n"
}

@Suite struct `A route of a VIP` {
  @Test(
    arguments: [
      ("{to: 0.0.0.0/0, via: 192.0.2.1}", nil), ("{to: 203.0.113.0/24}", "eth1"),
      ("{to: '::/0', via: 'fe80::1'}", "eth1"),
      ("{to: 203.0.113.0/24, via: 192.0.2.1, interface: eth2}", "eth2"),
    ] as [(String, String?)]) func `has the VIP's interface unless its next hop implies one`(
      route: String, interface: String?
    ) throws
  {
    #expect(try parse(file(route)).vips[0].routes.map(\.interface) == [interface])
  }

  @Test(arguments: [
    ("{via: 192.0.2.1}", "needs \"to\""), ("{to: default}", "0.0.0.0/0"),
    ("{to: 203.0.113.1/24}", "write 203.0.113.0/24"),
    ("{to: '::/0', via: 192.0.2.1}", "IP version"), ("{to: 0.0.0.0/0, source: '2001:db8::1'}", "IP version"),
    ("{to: 0.0.0.0/0, table: 0}", "from 1 to"), (String(repeating: "{to: 0.0.0.0/0},", count: 65), "64 at most"),
  ]) func `is refused with a remedy`(route: String, error: String) {
    #expect(errors(file(route)).contains { $0.contains(error) })
  }
}
