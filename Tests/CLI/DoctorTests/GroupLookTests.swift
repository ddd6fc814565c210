// The warning about a pair that cannot tell whose port is silent.

import Control
import Doctor
import Primitives
import Settings
import Testing

struct GroupLookTests {
  private func levels(third: String = "", key: String = "", outer: String = "eth1", hasGateway: Bool = false) throws
    -> [Finding.Level]
  {
    let text: String = """
      cluster: {name: c, interface: eth0, key: "file:k", members: {n1: 192.0.2.11, n2: 192.0.2.12\(third)}\(key)}
      vips:
        inner: {addresses: [192.0.2.100/24], group: gateway}
        outer: {addresses: [198.51.100.100/24], interface: \(outer), group: gateway}
      """
    let configuration: Configuration = try Configuration.parse(Array(text.utf8), file: "afloat.yaml")
    let node: NodeName = try #require(NodeName("n1"))
    let cluster: ElectorConfiguration = try #require(configuration.elector(node: node, keys: []))
    return GroupLook.judge(cluster, probesGateway: { _ in hasGateway }).map(\.level)
  }

  @Test func `a pair without a gateway on its heartbeats' network gets a warning`() throws {
    let found: [Finding.Level] = try levels()
    #expect(found == [.warning])
  }

  @Test func `a gateway, a third member, one network, or the choice of two holders ends the warning`() throws {
    let found: [[Finding.Level]] = try [
      levels(hasGateway: true), levels(third: ", n3: 192.0.2.13"), levels(outer: "eth0"),
      levels(key: ", alone_after: 0s"),
    ]
    #expect(found == [[], [], [], []])
  }
}
