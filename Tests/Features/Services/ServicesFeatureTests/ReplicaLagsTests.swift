// A replica's place in pools with and without `max_lag`, while its leader fails or its lag lasts.

import APIModel
import Control
import Intents
import Primitives
import ServicesFeature
import Settings
import Testing

@Suite struct `The lag of a replica` {
  private static let file = """
    cluster: {name: lab, interface: eth0, key: file:cluster.key, members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}}
    vips: {db: {addresses: [192.0.2.101/24]}}
    services: {db: {kind: postgresql, vip: db}}
    listeners:
      fresh: {bind: ["*:6433"], mode: tcp, pool: fresh}
      any: {bind: ["*:6434"], mode: tcp, pool: any}
    pools:
      fresh: {servers: {service: db, role: replica, max_lag: 1MiB}}
      any: {servers: {service: db, role: replica}}
    """
  private let configuration: Configuration
  private var lags = ReplicaLags()
  private var now = Instant(nanoseconds: 0)
  private var views = ServiceViews()

  init() throws { configuration = try Configuration.parse(Array(Self.file.utf8), file: "afloat.yaml") }

  /// The leader lists the replicas in `connected`. Without a leader, n1 is unreachable.
  private mutating func run(_ seconds: Int, leader: String? = nil, _ connected: [String: UInt64] = [:]) {
    var byNode: [NodeName: [ServiceView]] = [:]
    for name in leader == nil ? ["n2", "n3"] : ["n1", "n2", "n3"] {
      var view = ServiceView(
        name: "db", role: .follower, term: "5.n1", position: 100, isFit: true, isStreaming: connected[name] != nil)
      if name == leader { (view.phase, view.role, view.connected) = (.leading, .leader, connected) }
      byNode[NodeName(name)!] = [view]
    }
    for _ in 0..<seconds {
      now = now + .seconds(1)
      views = ServiceViews(byNode)
      lags.update(views, services: ["db"], pools: configuration.pools, now: now)
      views.recentLags = lags.recent(now: now)
    }
  }

  private func members(of pool: String) -> [String] {
    let wanted = configuration.pools.first { $0.name == pool }!.ofService!
    return ["n1", "n2", "n3"].filter { views.isReplica(NodeName($0)!, as: wanted) }
  }

  private var stale: [String] { lags.staleServers(now: now).map { "\($0.pool)/\($0.server)" }.sorted() }

  @Test mutating func `holds through an ordinary failover`() {
    run(60, leader: "n1", ["n2": 0, "n3": 0])
    run(4)
    #expect(members(of: "fresh") == ["n2", "n3"])
    run(3, leader: "n2")
    #expect(stale.isEmpty)
    run(60, leader: "n2", ["n3": 0])
    #expect(members(of: "fresh") == ["n3"] && stale == ["fresh/n1"])
  }

  @Test mutating func `exceeds every limit soon after the leader is lost`() {
    run(1, leader: "n1", ["n2": 0, "n3": 0])
    run(6)
    #expect(members(of: "fresh").isEmpty && stale.isEmpty)
    run(15)
    #expect(stale == ["fresh/n1", "fresh/n2", "fresh/n3"] && members(of: "any") == ["n2", "n3"])
  }

  @Test mutating func `does not shrink when the leader is lost`() {
    run(1, leader: "n1", ["n2": 2 << 20, "n3": 0])
    run(1)
    #expect(members(of: "fresh") == ["n3"])
  }

  @Test mutating func `is unknown to an agent that has seen no leader`() {
    run(1)
    #expect(members(of: "fresh").isEmpty)
  }

  @Test mutating func `ends sessions only while it lasts`() {
    for _ in 0..<3 {
      run(14, leader: "n1", ["n2": 2 << 20, "n3": 0])
      #expect(stale.isEmpty)
      run(1, leader: "n1", ["n2": 0, "n3": 0])
    }
    run(16, leader: "n1", ["n2": 2 << 20, "n3": 0])
    #expect(stale == ["fresh/n2"])
    run(1, leader: "n1", ["n2": 0, "n3": 0])
    #expect(stale.isEmpty)
  }

  @Test func `gets a note from the check until the pool says what happens to its sessions`() throws {
    let confirmed = Self.file.replacing("1MiB}", with: "1MiB}, on_down: reset")
    #expect(configuration.warnings.count { $0.contains("max_lag") } == 1)
    #expect(
      try !Configuration.parse(Array(confirmed.utf8), file: "afloat.yaml").warnings.contains { $0.contains("max_lag") })
  }
}
