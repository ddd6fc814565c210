// The statuses of `health_port`, by the rules of Patroni's health checks.

import APIModel
import AgentKit
import Primitives
import ServicesFeature
import Testing

@Suite struct `Patroni's health checks` {
  private static let nodes: [NodeName] = ["n1", "n2", "n3", "n4"].compactMap { NodeName($0) }

  /// n1 leads, n2 is synchronous, n3 never leads and lags by 2 MiB, and the database of n4 is stopped.
  private var views: [ServiceView] = {
    var views: [ServiceView] = nodes.map { _ in
      ServiceView(
        name: "db", role: .follower, term: "5.n1", leader: nodes[0], position: 100, isFit: true, isStreaming: true,
        copies: Array(nodes[...1]), acknowledgements: 1)
    }
    (views[0].phase, views[0].role, views[0].isStreaming) = (.leading, .leader, false)
    views[0].connected = ["n2": 0, "n3": 1 << 19]
    views[2].unreplayed = 3 << 19
    (views[3].role, views[3].isFit, views[3].isStreaming) = (.stopped, false, false)
    return views
  }()

  private func status(_ target: String, at node: NodeName, isDrained: Bool = false) -> Int {
    let all: ServiceViews = ServiceViews(Dictionary(uniqueKeysWithValues: zip(Self.nodes, views.map { [$0] })))
    var health: NodeHealth = NodeHealth(of: node, in: "db", all)
    (health.site, health.mayLead) = node.text == "n3" ? ("b", false) : ("a", true)
    health.refusesReaders = isDrained
    return health.response(to: target).status
  }

  private func passing(_ target: String, isDrained: Bool = false) -> String {
    let statuses: [Int] = Self.nodes.map { status(target, at: $0, isDrained: isDrained) }
    #expect(Set(statuses).isSubset(of: [200, 503]), "\(target)")
    return zip(Self.nodes, statuses).filter { $1 == 200 }.map(\.0.text).joined(separator: " ")
  }

  @Test(arguments: [
    ("/ /primary /master /leader /read-write /master/", "n1"), ("/standby-leader /standby_leader", ""),
    ("/replica /replica/ /replica?", "n2 n3"), ("/read-only /health /healthz", "n1 n2 n3"),
    ("/sync /synchronous /quorum", "n2"), ("/async /asynchronous", "n3"),
    ("/read-only-sync /read-only-synchronous /read-only-quorum", "n1 n2"), ("/liveness", "n1 n2 n3 n4"),
    ("/readiness", "n1 n2"), ("/readiness?lag=junk /read-only?lag=junk", "n1"),
    ("/readiness?lag=2MB /readiness?mode=write", "n1 n2 n3"),
    ("/async?lag=1MB", ""), ("/read-only?lag=0", "n1 n2"),
    ("/replica?replication_state=streaming /replica?replication_state= /replica?other=1", "n2 n3"),
    ("/replica?replication_state=in+archive+recovery /sync?replication_state=x", ""),
    ("/replica?tag_site=a /replica?tag%5Fsite=%61&tag_site=b", "n2"), ("/health?tag_site=a", "n1 n2"),
    ("/replica?tag_nofailover=true&tag_nosync=true /async?lag=1GB&tag_site=b", "n3"),
    ("/replica?tag_rack=1 /read-only?tag_rack=1 /sync?tag_site=a&tag_rack=1 /health?tag_site=%6", ""),
    ("/primary?tag_rack=1 /?tag_site=b /leader?lag=0&replication_state=streaming", "n1"),
  ])
  func `pass on these nodes`(_ targets: String, _ expected: String) {
    for target in targets.split(separator: " ") { #expect(passing(String(target)) == expected, "\(target)") }
  }

  @Test(arguments: [
    ("2097152 2097152B 2048kB 2MB 2+MB 2%20MB 1.5GB .5TB 3e6 0x200000 99999999999999999999TB", "n2 n3"),
    ("2097151 2047kB 1.99MB .001GB 0 1MB&lag=1GB 1mb 1MiB", "n2"), ("2mb 2MiB 2048KB", "n2 n3"),
    ("MB nan 16M 1s", ""),
  ])
  func `read a lag with its unit, and pass no replica for an unreadable one`(_ lags: String, _ expected: String) {
    for lag in lags.split(separator: " ") { #expect(passing("/replica?lag=\(lag)") == expected, "\(lag)") }
  }

  @Test(arguments: ["/patroni", "/sync/", "/read-only-sync/", "/read-only-async", ""])
  func `do not include other paths`(_ target: String) { #expect(status(target, at: Self.nodes[1]) == 404) }

  @Test func `send no readers to a drained replica`() {
    #expect(["/replica", "/sync", "/async"].allSatisfy { passing($0, isDrained: true) == "" })
    #expect(passing("/readiness", isDrained: true) == "n1 n2")
  }

  @Test mutating func `find no synchronous replica while the leader commits alone`() {
    views[0].acknowledgements = 0
    #expect(passing("/sync") == "" && passing("/async") == "n2 n3")
  }

  @Test mutating func `trust the leader's list of synchronous replicas, not a replica's`() {
    views[0].copies = [Self.nodes[0], Self.nodes[2]]
    #expect(passing("/sync") == "n3")
  }

  @Test mutating func `do not count a listed replica whose stream the leader does not accept`() {
    views[0].connected?["n2"] = nil
    #expect(passing("/sync") == "" && passing("/readiness") == "n1")
  }

  @Test mutating func `find replicas but no synchronous one without a leader`() {
    views[0] = views[3]
    views[1].isStreaming = false
    #expect(passing("/replica") == "n2 n3" && passing("/replica?replication_state=streaming") == "n3")
    #expect(passing("/sync") == "" && passing("/readiness?lag=1GB") == "")
    #expect(passing("/replica?lag=1GB") == "" && passing("/read-only?lag=1GB") == "")
  }
}
