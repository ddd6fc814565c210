// The `trust` rules that Afloat would wake by opening a server's port.

import Control
import DebianPostgreSQL
import Testing

@Suite struct `A remote trust rule` {
  @Test(arguments: [
    ("0.0.0.0/0", "localhost", true), ("192.0.2.0/24", "", true), ("samenet", "127.0.0.1, ::1", true),
    ("0.0.0.0/0", "localhost,192.0.2.11", true), ("198.51.100.0/24", "192.0.2.11", true),
    ("192.0.2.0/24", "localhost, 192.0.2.11", false), ("all", "*", false), ("0.0.0.0/0", "0.0.0.0", false),
  ])
  func `is dormant unless the server listens for its clients`(source: String, addresses: String, isDormant: Bool) throws
  {
    let rule = try #require(AccessRule("host all all \(source) trust"))
    #expect(InstalledCluster.isDormant(rule, listeningOn: addresses, hasTLS: false) == isDormant)
  }

  @Test func `is found in included files, and not in Afloat's blocks`() {
    let files = [
      "/etc/pg_hba.conf": "# Afloat: a\nhost a a all trust\n# Afloat: end\ninclude_dir more\ninclude pg_hba.conf",
      "/etc/more/b.conf": "host b b all trust", "/etc/more/c.old": "host c c all trust",
    ]
    let rules = InstalledCluster.operatorsRules(
      in: "/etc/pg_hba.conf", read: { Array((files[$0] ?? "").utf8) }, list: { _ in ["b.conf", "c.old"] })
    #expect(Set(rules.filter(\.isRemote).map(\.text)) == ["host b b all trust"])
  }

  @Test(arguments: [true, false]) func `for TLS is dormant without TLS`(hasTLS: Bool) throws {
    let rule = try #require(AccessRule("hostssl all all all trust"))
    #expect(InstalledCluster.isDormant(rule, listeningOn: "*", hasTLS: hasTLS) != hasTLS)
  }
}
