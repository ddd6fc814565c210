// `group` of a VIP: its order of members, its errors and its changes.

import Control
import Primitives
import Settings
import Testing

private func file(_ options: [String]) -> String {
  cluster + "vips:\n" + options.enumerated().map { "  v\($0): {addresses: [192.0.2.\(100 + $0)/24], \($1)}\n" }.joined()
}

@Suite struct `A group of VIPs` {
  @Test(arguments: ["", "prefer: [n2]"]) func `ranks all members alike`(prefer: String) throws {
    let orders: Set<[NodeName]?> = Set(
      try parse(file(Array(repeating: "group: g, \(prefer)", count: 16))).vips.map(\.prefer))
    #expect(orders.count == 1 && orders.first??.count == 3)
    #expect(prefer.isEmpty || orders.first??.first?.text == "n2")
  }

  @Test(arguments: [
    ("group: g, prefer: [n2]", "has another `prefer`"), ("group: g, failback: 5s", "has another `failback`"),
    ("group: g, quorum: majority", "cannot be in a group"), ("group: g, serve: all", "cannot be in a group"),
    ("group: \"a b\"", "not a valid group name"),
  ]) func `refuses a VIP that does not fit`(options: String, error: String) {
    #expect(errors(file(["group: g", options]) + web).contains { $0.contains(error) })
  }

  @Test func `has a limit`() {
    #expect(errors(file(Array(repeating: "group: g", count: 17))).contains { $0.contains("at most 16 VIPs") })
  }

  @Test func `is named in a reload`() throws {
    let order: String = "prefer: [n1, n2, n3]"
    #expect(try parse(file([order])).changes(to: parse(file(["group: g, \(order)"]))) == ["vips.v0.group is new: g"])
  }
}
