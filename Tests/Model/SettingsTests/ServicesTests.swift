// `services:` and the VIPs that follow them.

import Control
import Primitives
import Settings
import Testing

private let members = "n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13"
private let programs = "{check: /opt/check, promote: /opt/promote, demote: /opt/demote}"

private func file(_ services: String, vip: String = "", members: String = members) -> String {
  """
  cluster:
    name: zone-a
    interface: eth0
    key: file:cluster.key
    profile: lan
    members: {\(members)}
  vips:
    db: {addresses: [192.0.2.100/24]\(vip)}
  services:
    \(services)
  """
}

@Suite struct ServicesTests {
  @Test func aServiceNeedsLittle() throws {
    let configuration = try parse(file("db: {kind: postgresql, vip: db, ports: [5432]}"))
    #expect(
      configuration.services == [ServiceConfiguration(name: "db", kind: .postgresql, vip: "db", ports: [5432])])
    #expect(configuration.vips[0].lease == .milliseconds(120))
    #expect(configuration.warnings == [])
    let elector = try #require(configuration.elector(node: NodeName("n1")!, keys: [[1]]))
    #expect(elector.services == configuration.services.map(LeasedService.init))
  }

  @Test func databaseOptionsAndPoolsArrive() throws {
    let options = """
      strict: yes, settings: {Max_Connections: 300, log_line_prefix: "%m 'x'"}, hba: [host all all ::1/128 md5], \
      members: {n3: {promote: no}}
      """
    let pools = """
      pools: {w: {servers: {service: db, role: leader}}, r: {servers: {service: db, role: replica, max_lag: 1MiB}}}
      """
    let configuration = try parse(file("db: {kind: postgresql, vip: db, postgresql: {\(options)}}\n\(pools)"))
    let read = configuration.services[0].postgresql
    #expect(read.strict == true && read.hba.count == 1)
    #expect(read.settings == ["log_line_prefix=%m 'x'", "max_connections=300"])
    #expect(read.neverPromoted.map(\.text) == ["n3"] && configuration.services[0].synchronousCount(of: 3) == 1)
    #expect(configuration.pools[0].servers.map(\.endpoint.description) == ["192.0.2.100:5432"])
    #expect(configuration.pools[1].servers.map(\.name) == ["n1", "n2", "n3"])
  }

  @Test(arguments: [
    ("synchronous: 1", true), ("synchronous: 0", false), ("strict: no", false), ("members: {n3: {promote: no}}", false),
    ("strict: yes, members: {n3: {promote: no}}", true),
  ]) func threePossibleLeadersKeepAReplicaByDefault(_ option: String, _ keeps: Bool) throws {
    let configuration = try parse(file("db: {kind: postgresql, vip: db, postgresql: {\(option)}}"))
    #expect(configuration.services[0].keepsReplica(of: 3) == keeps)
  }

  @Test(arguments: [
    ("strict: yes, synchronous: 0", "needs a synchronous replica"), ("settings: {port: 1}", "Afloat depends on it"),
    ("settings: {a: \"x\\ny\"}", "line break"), ("settings: {\"a b\": 1}", "is not a valid setting name"),
    ("hba: [host all all 192.0.2.1 md5]", "prefix length"), ("hba_last: [host all all all]", "no valid authentication"),
    ("hba: [\(String(repeating: "local a b md5, ", count: 64))], hba_last: local c d md5", "65 entries together"),
    ("hba: [host all all 192.0.2.0/24 scram]", "no valid authentication method"),
    ("hba: [all all md5]", "must begin with"), ("members: {n9: {promote: no}}", "not a member with a database"),
  ]) func aWrongDatabaseOptionIsNamed(_ option: String, _ words: String) {
    let found = errors(file("db: {kind: postgresql, vip: db, postgresql: {\(option)}}"))
    #expect(found.count == 1 && found[0].contains(words), "\(found)")
  }

  @Test func everyKeyArrives() throws {
    let configuration = try parse(
      file(
        """
        db:
            kind: postgresql
            vip: db
            ports: [5432, 6432]
            lease: 300ms
            failover: manual
            prefer: [n2, n1]
            postgresql: {cluster: 17/orders, synchronous: 2}
          nfs: {kind: unit, units: [srv-nfs.mount, nfs-server]}
          queue:
            run: {check: /opt/c, promote: /opt/p, demote: /opt/d, follow: /opt/f, sync: /opt/s, rebuild: /opt/r, every: 2s, timeout: 20s, demote_timeout: 3s}
        """))
    let names = ["n2", "n1"].compactMap { NodeName($0) }
    #expect(
      configuration.services == [
        ServiceConfiguration(
          name: "db", kind: .postgresql, vip: "db", ports: [5432, 6432], lease: .milliseconds(300), isAutomatic: false,
          prefer: names, cluster: "17/orders", synchronous: 2),
        ServiceConfiguration(name: "nfs", kind: .unit, units: ["srv-nfs.mount", "nfs-server.service"]),
        ServiceConfiguration(
          name: "queue", kind: .run,
          programs: .init(
            check: "/opt/c", promote: "/opt/p", demote: "/opt/d", follow: "/opt/f", sync: "/opt/s", rebuild: "/opt/r"),
          every: .seconds(2), timeout: .seconds(20), demoteTimeout: .seconds(3)),
      ])
    #expect(configuration.vips[0].lease == .milliseconds(300))
  }

  @Test(
    "one mistake gives one error",
    arguments: [
      (
        "db: {vip: db}",
        "10:3: services.db needs \"kind\" (write `kind: postgresql`, or `kind: unit` with `units`, or list your own programs under `run`)"
      ),
      ("db: {units: [a]}", "10:3: services.db needs \"kind\" (add kind: unit)"),
      (
        "db: {kind: mysql}",
        "10:14: services.db.kind cannot be \"mysql\" (choose from postgresql, unit, run)"
      ),
      (
        "db: {kind: unit}",
        "10:3: services.db needs \"units\" (the systemd units that run on the leader, for instance [nfs-server])"
      ),
      (
        "db: {kind: postgresql, units: [a]}",
        "10:26: services.db.units has no meaning with kind: postgresql (remove it, or write kind: unit)"
      ),
      (
        "db: {run: \(programs), postgresql: {}}",
        "10:78: services.db.postgresql has no meaning with kind: run (remove it, or write kind: postgresql)"
      ),
      (
        "db: {run: {check: /opt/check, promote: /opt/promote}}",
        "10:8: services.db.run needs \"demote\" (a program, for instance /usr/local/bin/queue-demote)"
      ),
      (
        "db: {kind: unit, units: [a b]}",
        "10:28: services.db.units[0]: \"a b\" is not a valid systemd unit name "
          + "(a name as systemctl shows it, for instance nfs-server.service)"
      ),
      (
        "db: {kind: postgresql, vip: dc}",
        "10:31: services.db.vip: there is no VIP \"dc\" (did you mean \"db\"?)"
      ),
      (
        "{a: {kind: postgresql, vip: db}, b: {kind: unit, units: [b], vip: db}}",
        "10:69: services.b.vip: VIP \"db\" follows service \"a\" already (each service needs a VIP of its own)"
      ),
      (
        "{a: {kind: postgresql, ports: [5432]}, b: {kind: unit, units: [b], ports: [80, 5432]}}",
        "10:77: services.b.ports: port 5432 belongs to service \"a\" too (list it once, in one service only)"
      ),
      (
        "{a: {kind: postgresql, vip: db}, b: {kind: postgresql, ports: [5433]}}",
        "10:46: services.b.kind: the PostgreSQL cluster 15/main belongs to service \"a\" too (list it once, in one service only)"
      ),
      (
        "db: {kind: postgresql, vip: db, postgresql: {cluster: main}}",
        "10:57: services.db.postgresql.cluster: \"main\" does not name a PostgreSQL cluster as VERSION/NAME "
          + "(for instance 15/main; pg_lsclusters lists them)"
      ),
      (
        "db: {kind: postgresql, vip: db, postgresql: {synchronous: 3}}",
        "10:61: services.db.postgresql.synchronous is 3, but only 2 of the 3 members that may lead can be replicas "
          + "(set it to at most 2; with a lower value, writes continue when a replica fails)"
      ),
      (
        "db: {kind: postgresql, vip: db, lease: 50ms}",
        "10:42: services.db.lease: a lease of 50ms is too short for a heartbeat every 20ms "
          + "(set `lease` to at least 60ms, which is 3 heartbeats, or let `cluster.profile` set both the lease and the heartbeat)"
      ),
    ]) func oneMistakeGivesOneError(_ services: String, _ expected: String)
  {
    #expect(errors(file(services)) == ["afloat.yaml:" + expected])
  }

  @Test(
    "a VIP that follows a service has what the service has",
    arguments: [
      (", quorum: majority, lease: 120ms", nil),
      (
        ", quorum: none",
        "8:45: vips.db.quorum cannot be none: the VIP follows service \"db\", whose leader is elected by a majority (remove `quorum`)"
      ),
      (
        ", lease: 200ms",
        "8:44: vips.db.lease is 200ms, but the VIP follows service \"db\", whose lease is 120ms (set `lease` on the service only)"
      ),
      (
        ", requires: [{file: /run/ready}]",
        "8:37: vips.db.requires has no effect: the VIP follows service \"db\" to its leader (remove it)"
      ),
    ] as [(String, String?)]) func aVIPFollows(_ options: String, _ expected: String?)
  {
    #expect(
      errors(file("db: {kind: postgresql, vip: db}", vip: options))
        == [expected].compactMap { $0 }.map { "afloat.yaml:" + $0 })
  }

  @Test func fewerThanThreeVotersAreRefused() throws {
    let service = "db: {kind: postgresql, vip: db}"
    let two = "n1: 192.0.2.11, n2: 192.0.2.12"
    #expect(
      errors(file(service, members: two)) == [
        "afloat.yaml:9:1: services need three voters: with two, a majority needs both, so any failure leaves them without a "
          + "leader (add a third member with `role: witness`, which votes and has no data)"
      ])
    #expect(errors(file(service, members: "n1: 192.0.2.11")).count == 1)
    #expect(errors(file(service, members: two + ", n3: {address: 192.0.2.13, role: witness}")) == [])
    #expect(
      errors(web + "services: {db: {kind: postgresql}}") == [
        "afloat.yaml:5:1: services need a cluster (add a `cluster` section with three members, or remove `services`)"
      ])
  }

  @Test func whatLosesWritesIsWarnedOf() throws {
    let warnings = try parse(file("db: {kind: postgresql, vip: db, postgresql: {synchronous: 0}}")).warnings
    #expect(warnings.count == 1 && warnings[0].contains("acknowledged writes can be lost"))
    #expect(
      try parse(file("db: {kind: postgresql, vip: db}", vip: ", prefer: [n1]")).warnings == [
        "vips.db.prefer has no effect: the VIP follows service \"db\" (set it on the service)"
      ])
    let other = try parse(file("db: {kind: postgresql, vip: db, postgresql: {cluster: 15/orders}}"))
    #expect(other.warnings.first?.contains("has no `ports`") == true)
  }

  @Test func postgreSQLHasItsPortByDefaultAndTakesTimesAndFailback() throws {
    let service = try parse(file("db: {kind: postgresql, vip: db, failback: 5m, run: {timeout: 30s}}")).services[0]
    #expect(service.ports == [5432] && service.timeout == .seconds(30) && service.failback == .after(.seconds(300)))
  }
}
