// `serve` and `mode: direct`: their meaning, their errors and their changes.

import Control
import Primitives
import Settings
import Testing

private func vips(_ options: String = "") -> String {
  "vips:\n  v: {addresses: [192.0.2.100/24, \"2001:db8::100/64\"], \(options)}\n"
}

private func direct(
  head: String = cluster, vip: String = "", bind: String = "192.0.2.100:53", listener: String = "", other: String = "",
  servers: String = "a: 192.0.2.31:53", pool: String = ""
) -> String {
  head + vips(vip) + """
    listeners:
      d: {bind: "\(bind)", mode: direct, pool: p, \(listener)}
      \(other)
    pools:
      p: {servers: {\(servers)}, \(pool)}

    """
}

private func head(members: String) -> String {
  "cluster: {name: a, interface: eth0, key: \"file:k\", members: {\(members)}}\n"
}

private let large = head(members: (1...17).map { "n\($0): 192.0.2.\($0)" }.joined(separator: ", "))
private let witnessed = head(members: "n1: 192.0.2.1, n2: 192.0.2.2, w: {address: 192.0.2.31, role: witness}")
private let servingAll = cluster + vips("serve: all") + web
private let udp = "192.0.2.100:53/udp"

private let mistakes: [(String, String)] = [
  (cluster + vips("serve: all"), "no listener binds the VIP"),
  (cluster + vips("serve: all, quorum: majority") + web, "combined with quorum"),
  (large + vips("serve: all") + web, "at most 16 members"),
  (direct(head: large, servers: "members: yes, port: 53"), "at most 16 members"),
  (direct(head: cluster + "  adopt: keepalived\n"), "combined with cluster.adopt"),
  (direct(head: witnessed), "the witness w"),
  (direct(vip: "reach: {program: /bin/true}"), "a cloud address"),
  (direct() + "services: {s: {vip: v, unit: a.service}}", "the VIP of service"),
  (direct(bind: "*:53"), "not a wildcard"),
  (direct(bind: "192.0.2.99:53"), "needs the address of a VIP"),
  (direct(bind: "192.0.2.100:53/sctp"), "optional /tcp or /udp"),
  (direct(bind: "192.0.2.100:1-257", pool: "port: same"), "257 ports"),
  (direct(bind: "192.0.2.100:54"), "cannot change port 54 to 53"),
  (direct(bind: "[2001:db8::100]:53"), "to an IPv4 address"),
  (direct(bind: udp), "only the default TCP check"),
  (direct(listener: "session: 5s"), "applies only to UDP"),
  (direct(listener: "routes: []"), "routes has no meaning"),
  (direct(other: "e: {bind: \"*:53\", pool: p}"), "bound by listener \"e\" too"),
  (direct(other: "e: {bind: \"192.0.2.100:53/tcp\", mode: direct, pool: p}"), "bound by listener \"d\" too"),
  (direct(other: "e: {bind: \"*:54/udp\", pool: p}"), "/udp needs mode: direct"),
  (direct(other: "e: {bind: \"*:54\", pool: p, session: 5s}"), "session needs mode: direct"),
  (direct(servers: "a: 127.0.0.1:53"), "a loopback address"),
  (direct(servers: "a: {address: 192.0.2.31:53, proxy_protocol: v2}"), "PROXY"),
  (direct(pool: "balance: first"), "chooses servers by a hash"),
  (direct(pool: "affinity: cookie"), "cannot read cookies"),
  (direct(pool: "tls: {verify: no}"), "cannot add TLS"),
  (direct(pool: "when_all_down: {pool: q}") + "  q: {servers: {a: 192.0.2.32:54}}", "pools.q.servers"),
  (direct(pool: "port: +1"), "cannot change the port"),
  (direct(pool: "queue: {size: 1}"), "pools.p.queue: direct listener \"d\" ignores"),
]

private let accepted: [String] = [
  direct(head: large), direct(pool: "affinity: source, on_down: reset"), direct(servers: "a: 198.51.100.1:53"),
  direct(servers: "a: \"[2001:db8::31]:53\""), direct(bind: "192.0.2.100:1-256", pool: "port: same"),
  direct(bind: "[2001:db8::100]:53", servers: "members: yes, port: 53"),
  direct(bind: udp, other: "e: {bind: \"*:53\", mode: tcp, pool: p}", pool: "check: tcp, queue: {size: 1}"),
  direct() + "defaults: {listeners: {keepalive: 5s, session: 5s}, pools: {affinity: cookie, queue: {size: 1}}}",
]

@Suite("The keys of steering")
struct SteeringKeysTests {
  @Test(arguments: mistakes) func `a mistake is refused`(_ text: String, _ cause: String) {
    #expect(errors(text).contains { $0.contains(cause) }, "\(errors(text))")
  }

  @Test(arguments: accepted) func `a file that can work is accepted`(_ text: String) { #expect(errors(text) == []) }

  @Test func `an ordinary VIP has no steering`() throws {
    let file = try parse(cluster + vips("serve: holder") + web)
    #expect(file.vips[0].steering == nil && file.multipliedLimits.isEmpty)
  }

  @Test func `a wildcard is shared at every address, and its limit multiplies without a warning`() throws {
    let file = try parse(servingAll)
    #expect(file.vips[0].steering?.shared.map(\.description) == ["192.0.2.100:80", "[2001:db8::100]:80"])
    #expect(file.multipliedLimits == ["listener web: limits.connections 20000 × 3 = 60000"])
    #expect(file.warnings.isEmpty)
  }

  @Test(arguments: [
    "", #"e: {bind: "192.0.2.100:53", mode: direct, pool: p}"#, #"e: {bind: "*:53", mode: tcp, pool: p}"#,
  ])
  func `a name service without TCP draws a warning`(other: String) throws {
    let file = try parse(direct(bind: udp, other: other, pool: "check: tcp"))
    #expect(file.warnings.contains { $0.contains("192.0.2.100:53 has no TCP listener") } == other.isEmpty)
  }

  @Test func `a direct listener needs the balancer for its checks`() throws {
    let file = try parse(direct(vip: "requires: []"))
    #expect(file.listeners.isEmpty && file.needsBalancer && file.warnings.isEmpty)
    #expect(file.vips[0].requires == [Requirement(.balancer)])
  }

  @Test(arguments: [
    ("a: 192.0.2.12:53", true), ("a: 192.0.2.31:53", false), ("members: {label: a}, port: 53", false),
    ("members: {label: a, core: yes}, port: 53", true),
  ])
  func `only members as servers need the tunnel`(_ servers: String, _ expected: Bool) throws {
    #expect(try parse(direct(servers: servers)).vips[0].steering?.hasDirectMembers == expected)
  }

  @Test func `changes name the keys of the file`() throws {
    #expect(try parse(cluster + vips() + web).changes(to: parse(servingAll)) == ["vips.v.serve is new: all"])
    let before = try parse(direct(pool: "check: tcp"))
    #expect(
      try before.changes(to: parse(direct(bind: udp, listener: "session: none", pool: "check: tcp"))) == [
        "listeners.d.bind: 192.0.2.100:53 → 192.0.2.100:53/udp", "listeners.d.session is new: none",
      ])
    #expect(
      try before.changes(to: parse(direct(pool: "check: tcp").replacing("direct", with: "tcp"))) == [
        "listeners.d.mode: direct → tcp"
      ])
  }
}
