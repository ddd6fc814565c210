// One cluster across sites: its defaults, each member's part of the file, and `follows`.

import Control
import Primitives
import Settings
import Testing

private let database = """
  cluster:
    name: agency
    interface: eth0
    key: file:cluster.key
    members:
      b1: {address: 203.0.113.10, site: berlin}
      h1: {address: 198.51.100.10, site: helsinki}
      w1: {address: 192.0.2.30, role: witness}
  services:
    db: {kind: postgresql}

  """
private let agency =
  database + """
    listeners:
      web: {bind: "*:80", pool: web}
    pools:
      web: {servers: {b: {site: berlin, address: "203.0.113.21:80"}, h: {site: helsinki, address: "198.51.100.21:80"}}}
    sites: {berlin: 203.0.113.10, helsinki: 198.51.100.10}
    dns:
      zone: ha.example.com
      key: file:sites.key
      names:
        shop: {follows: db, requires: [{pool: web}]}
    """

@Suite struct SpanTests {
  @Test func `sites bring unicast, the profile wan and TLS`() throws {
    let file = try parse(agency)
    #expect(file.cluster?.transport == .unicast)
    #expect(file.cluster?.heartbeat == .milliseconds(200))
    #expect(file.services[0].lease == .seconds(1))
    #expect(file.warnings == [])
  }

  @Test func `each member takes the part for its site`() throws {
    var (helsinki, witness) = (try parse(agency), try parse(agency))
    helsinki.localize(for: try #require(NodeName("h1")))
    #expect(helsinki.dns?.site == "helsinki")
    #expect(helsinki.pools.flatMap(\.servers).map(\.name) == ["h", "berlin"])
    witness.localize(for: try #require(NodeName("w1")))
    #expect(!witness.needsBalancer && witness.dns == nil)
  }

  @Test func `a following name does not close the pool of a service`() throws {
    let text = agency.replacing("pools:", with: "pools:\n  db: {servers: {service: db, role: leader}}")
      .replacing("listeners:", with: "listeners:\n  db: {bind: \"127.0.0.1:6432\", mode: tcp, pool: db}")
      .replacing("[{pool: web}]", with: "[{pool: web}, {pool: db}]")
    #expect(try parse(text).dns?.names.map(\.pools) == [["web"]])
  }

  @Test func `a site's server at its member's address is not drained with it`() throws {
    var file = try parse(agency.replacing("203.0.113.21:80", with: "203.0.113.10:8080"))
    file.localize(for: try #require(NodeName("b1")))
    #expect(file.pools[0].servers.map(\.member) == [nil])
  }

  @Test func `the witness keeps its vote on a pool's writer`() throws {
    var file = try parse(
      database + "listeners: {db: {bind: '*:3307', mode: tcp, pool: one}}\n"
        + "pools: {one: {balance: one, servers: {a: '192.0.2.21:3306'}}}\n")
    file.localize(for: try #require(NodeName("w1")))
    #expect(file.pools.isEmpty && file.votedPools.map(\.name) == ["one"])
  }

  @Test func `a write waits for more replicas than the leader's site has`() throws {
    let file = try parse(database.replacing("role: witness", with: "site: berlin"))
    #expect(file.services[0].synchronous == 2)
    #expect(file.warnings.contains { $0.hasPrefix("without site berlin the voters have no majority") })
  }

  @Test(arguments: [
    (", site: helsinki}", "}", "has no site"),
    ("site: helsinki", "site: oslo", "which `sites` does not list"),
    ("{site: helsinki", "{site: berlin", "has no server for site helsinki"),
    ("{site: helsinki", "{site: oslo", "where the cluster has no member"),
    ("role: witness", "site: berlin", "site berlin has 2 members"),
    ("berlin: 203.0.113.10", "berlin: 192.0.2.30", "is the address of member w1"),
    ("berlin: 203.0.113.10", "berlin: dynamic", "cannot have a dynamic site"),
    ("  members:", "  transport: multicast\n  members:", "multicast does not reach"),
    ("services:", "vips: {a: {addresses: [192.0.2.9/24]}}\nservices:", "a VIP cannot move"),
    ("  names:", "  site: berlin\n  names:", "dns.site cannot be used"),
    ("follows: db", "follows: pg", "there is no service"),
    ("follows: db", "follows: db, prefer: berlin", "cannot be used with `follows`"),
    ("kind: postgresql", "kind: postgresql, failover: manual, prefer: [b1], failback: 30s", "never fails back"),
    ("follows: db", "follows: db, failover: manual", "cannot be used with `follows`"),
    ("  names:", "  names:\n    blog: {requires: [{pool: web}]}", "do not follow the same service"),
  ])
  func `a contradiction is refused`(_ old: String, _ new: String, _ message: String) {
    #expect(errors(agency.replacing(old, with: new)).contains { $0.contains(message) })
  }
}
