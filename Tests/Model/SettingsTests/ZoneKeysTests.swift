// The keys of a zone: their meaning, their errors, and their changes in words.

import Control
import Settings
import Testing

@Suite("Keys of a zone") struct ZoneKeysTests {
  private func file(_ line: String = "", servers: String = "{members: {label: app}, port: 8080}") -> String {
    cluster + "  \(line)\nlisteners:\n  web: {bind: [\"*:80\"], pool: app}\npools:\n  app:\n    servers: \(servers)\n"
  }

  @Test func aPoolByLabelHasNoServersAndThePoolsTLS() throws {
    let pool = try parse(file() + "    tls: {name: app.example}\n").pools[0]
    #expect(pool.servers.isEmpty)
    #expect(pool.labelled?.label == "app" && pool.labelled?.port == 8080)
    #expect(pool.labelled?.tls?.name == "app.example")
  }

  @Test func aServerMayBeCalledMembers() throws {
    let pool = try parse(file(servers: "{members: {address: \"192.0.2.21:80\"}}")).pools[0]
    #expect(pool.labelled == nil && pool.servers.map(\.name) == ["members"])
  }

  @Test(arguments: [("1000", 1000), ("{app: 5}", 1), ("{core: 2}", 2), ("{core: 70%}", 2)])
  func theCoreHasItsOwnLimit(value: String, limit: Int) throws {
    #expect(try parse(file("max_draining: \(value)")).cluster?.maximumDraining == limit)
  }

  @Test func sharesAreReadByLabel() throws {
    let shares = try parse(file("max_draining: {app: 10%, db: 2, core: 1}")).cluster?.drainShares
    #expect(shares == ["app": .percent(10), "db": .count(2)])
  }

  @Test func aGroupMayHaveTheUsualZonePort() { #expect(errors(file("group: 239.255.70.76:7077")).isEmpty) }

  @Test(arguments: [
    ("zone_port: 7076", "the port of cluster.group"), ("zone_port: 0", "from 1 to 65535"),
    ("max_draining: 10%", "a percentage can be set only per label"), ("max_draining: {app: 0%}", "from 1% to 100%"),
    ("max_draining: {app: 1001}", "from 1 to 1000"), ("rejoin_within: 7d", "set `forget_after`"),
    ("forget_after: 1h\n  rejoin_within: 91d", "from 5s to 90d"),
  ])
  func aWrongClusterKeyIsOneError(line: String, words: String) {
    #expect(errors(file(line)).map { $0.contains(words) } == [true])
  }

  @Test(arguments: [
    ("{members: {label: core}, port: 80}", "write `members: yes`"), ("{members: {label: app}}", "needs \"port\""),
    ("{members: {lable: app}, port: 80}", "unknown key \"lable\""),
  ])
  func aWrongPoolIsExplained(servers: String, words: String) {
    #expect(errors(file(servers: servers)).contains { $0.contains(words) })
  }

  @Test func labelsNeedACluster() {
    #expect(errors(String(file().dropFirst(cluster.count))).contains { $0.contains("needs a cluster") })
  }

  @Test func changesHaveTheNamesOfTheFile() throws {
    let before = try parse(file("max_draining: {app: 10%, db: 2}"))
    let after = try parse(
      file("max_draining: {app: 3, db: 2, core: 2}\n  zone_port: 7100", servers: "{members: {label: web}, port: 81}"))
    #expect(
      before.changes(to: after) == [
        "cluster.max_draining.app: 10% → 3", "cluster.max_draining.core is new: 2", "cluster.zone_port is new: 7100",
        "pools.app.servers.members.label: app → web", "pools.app.servers.port: 8080 → 81",
      ])
  }
}
