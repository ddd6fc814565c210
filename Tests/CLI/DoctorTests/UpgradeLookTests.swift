// The doctor names an upgrade step only where it applies, and only while an earlier release runs.

import Doctor
import Settings
import Testing

struct UpgradeLookTests {
  private func steps(
    cluster: String = "", listener: String = "{bind: ['*:80'], pool: app}", _ sections: String = "",
    versions: [String] = ["0.3.0", "0.2.0"]
  ) throws -> [Finding] {
    let text = """
      cluster:
        name: test
        interface: eth0
        key: file:cluster.key
        members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}
        \(cluster)
      vips: {web: {addresses: [192.0.2.100/24]}, db: {addresses: [192.0.2.101/24]}}
      listeners: {web: \(listener)}
      pools: {app: {servers: {a: 192.0.2.21:80}}}
      \(sections)
      """
    return UpgradeLook.judge(try Configuration.parse(Array(text.utf8), file: "/afloat.yaml"), versions: versions)
  }

  @Test func `a plain cluster needs no step`() throws {
    #expect(try steps() == [])
  }

  @Test(arguments: [(["0.2.0"], 1), (["0.3.0", "0.1.0"], 1), (["0.3.0", "0.3.0"], 0), ([], 0)] as [([String], Int)])
  func `the steps end with the last earlier release`(versions: [String], count: Int) throws {
    #expect(
      try steps(cluster: "forget_after: 10m", versions: versions).map(\.level) == Array(repeating: .note, count: count))
  }

  @Test(
    arguments: [
      ("{bind: ['192.0.2.100:80'], mode: direct, pool: app}", "direct listener web"),
      ("{bind: ['*:80'], pool: app, forwarded: {trust: [198.51.100.0/24]}}", "a proxy of listener web"),
      ("{bind: ['*:80'], pool: app, forwarded: {trust: [198.51.100.0/24], client: x-forwarded-for}}", nil),
    ] as [(String, String?)])
  func `a listener gets its own step`(listener: String, words: String?) throws {
    #expect(try steps(listener: listener).map { $0.message.contains(words ?? "") } == (words == nil ? [] : [true]))
  }

  @Test(
    arguments: [
      ("alerts: [{mail: ops@example.com}]", 1), ("alerts: [{mail: ops@example.com, on: [critical]}]", 0),
      ("services: {db: {kind: postgresql, vip: db}}", 3),
      ("services: {db: {kind: unit, units: [nfs-server], vip: db}}", 0),
    ])
  func `receivers and services get steps only if the upgrade changes them`(section: String, count: Int) throws {
    #expect(try steps(section).count == count)
  }
}
