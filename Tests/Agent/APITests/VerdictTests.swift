// What `status` says, from what the children report.

import API
import APIModel
import AgentKit
import Control
import Fitness
import Primitives
import Settings
import Testing

@Suite struct VerdictTests {
  private let n1 = NodeName("n1")!, n2 = NodeName("n2")!, n3 = NodeName("n3")!

  private func configuration(cluster: Bool = true) throws -> Configuration {
    let head = """
      cluster:
        name: z
        interface: eth0
        key: file:k
        members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}
      vips:
        web: {addresses: [192.0.2.100/24]}

      """
    let tail = """
      listeners:
        web: {bind: ["*:80"], pool: app}
      pools:
        app: {servers: {s1: "192.0.2.1:80", s2: "192.0.2.2:80"}}
      """
    return try Configuration.parse(Array(((cluster ? head : "") + tail).utf8), file: "t.yaml")
  }

  private func member(_ name: NodeName, _ state: MemberStatus.State = .alive, ago: Int64? = 1) -> MemberStatus {
    MemberStatus(
      name: name, state: state, draining: false, roundTrip: nil, lossIn: nil, lossOut: nil,
      lastHeardAgo: ago.map { .milliseconds($0) }, configurationDigest: nil, intentsDigest: nil, softwareVersion: nil)
  }

  private func healthy(cluster: Bool = true) throws -> APISources {
    var view = NodeView()
    view.processes = ["agent", "elector", "balancer"].filter { cluster || $0 != "elector" }.map {
      APIProcess(name: $0, pid: 1, state: "running", restarts: 0)
    }
    if cluster {
      view.elector = ElectorStatus(
        vips: [
          VIPStatus(
            name: "web", holder: n1, role: .holder, sinceUnixNanoseconds: 1, cause: "first", ineligible: nil,
            eligible: [n1, n2, n3])
        ],
        members: [member(n1), member(n2), member(n3)], dropped: [:], worstStall: .zero, detectionTime: .zero,
        warnings: [])
    }
    func server(_ name: String) -> ServerStatus {
      ServerStatus(
        name: name, endpoint: Endpoint("192.0.2.\(name.dropFirst()):80")!, state: .up, weight: 100, connections: 0,
        requests: 0,
        failures: 0, lastCheck: "200")
    }
    view.balancer = BalancerStatus(
      pools: [PoolStatus(name: "app", servers: [server("s1"), server("s2")])], listeners: [], warnings: [])
    return APISources(
      node: n1, version: "1", started: APITime(unixNanoseconds: 0), configuration: try configuration(cluster: cluster),
      view: view)
  }

  @Test(arguments: [true, false]) func `a node where everything works is OK`(cluster: Bool) throws {
    let status = try healthy(cluster: cluster).status
    #expect(status.verdict == .ok)
    #expect(status.reasons.isEmpty)
  }

  @Test func `the preflight of a move refuses a target that is dead or may not hold the VIP`() throws {
    var sources = try healthy()
    let (vip, members) = (sources.configuration.vips[0], try #require(sources.configuration.cluster).members)
    func obstacle(to target: NodeName, drained: [NodeName] = []) -> String? {
      sources.view.placement(of: vip, at: n1, among: members, drained: drained).obstacle(toMoveTo: target, requires: [])
    }
    #expect(obstacle(to: n2) == nil)
    #expect(obstacle(to: n2, drained: [n2]) == "that node is drained (run afloat undrain first)")
    #expect(obstacle(to: NodeName("w")!)?.contains("it is no voter") == true)
    sources.view.elector!.vips[0].eligible = [n1]
    #expect(obstacle(to: n2)?.contains("not eligible") == true)
    sources.view.elector!.members[1] = member(n2, .dead)
    #expect(obstacle(to: n2) == "that node is unreachable")
  }

  @Test func `the status has the successors in the order of their priorities, and each exclusion`() throws {
    var sources = try healthy()
    sources.view.elector!.vips[0].priorities = [1, 2, 3]
    #expect(sources.status.vips[0].placement == APIPlacement(successors: ["n3", "n2"]))
    sources.view.elector!.members[2] = member(n3, .dead)
    #expect(
      sources.status.vips[0].placement
        == APIPlacement(
          successors: ["n2"], excluded: [.init(node: "n3", reason: "unreachable", cause: "it is unreachable")]))
  }

  @Test func `a dead member degrades, and the verdict says what may still fail`() throws {
    var sources = try healthy()
    sources.view.elector!.members[2] = member(n3, .dead, ago: 12_300)
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons == ["tolerates 1 failure", "n3 is dead (12 s)"])
    var thin = sources
    thin.view.balancer!.pools[0].servers[1].state = .maint
    #expect(thin.status.reasons.first == "tolerates 0 failures (limited by pool app)")
    sources.view.elector!.members[1] = member(n2, .dead, ago: 500)
    #expect(sources.status.reasons == ["tolerates 0 failures", "n2 is dead (500 ms)", "n3 is dead (12 s)"])
  }

  @Test func `an address or interface that the host lacks degrades`() throws {
    var sources = try healthy()
    sources.view.elector!.hostFaults = ["there is no interface eth0"]
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons == ["there is no interface eth0"])
  }

  @Test func `a suspicion changes nothing`() throws {
    var sources = try healthy()
    sources.view.elector!.members[1] = member(n2, .suspect)
    #expect(sources.status.verdict == .ok)
  }

  @Test func `a VIP that nobody holds is critical`() throws {
    var sources = try healthy()
    sources.view.elector!.vips[0].holder = nil
    sources.view.elector!.vips[0].ineligible = "the balancer is not ready"
    #expect(sources.status.verdict == .critical)
    #expect(
      sources.status.reasons == ["VIP web has no holder, and this node is not eligible: the balancer is not ready"])
    sources.view.elector!.vips[0].isHeldByDeafMember = true
    let reason = "VIP web has a holder, but heartbeats do not pass both ways between it and \(sources.node)"
    #expect(sources.status.reasons == [reason])
  }

  @Test func `a holder that is known from another member only degrades, and is not said to hold what it should not`()
    throws
  {
    var sources = try healthy()
    sources.view.elector!.vips[0] = VIPStatus(
      name: "web", holder: n3, role: .candidate, sinceUnixNanoseconds: 0, cause: "n3 holds it, as n2 says",
      ineligible: nil,
      eligible: [n1, n2], toldBy: n2)
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons == ["n3 holds VIP web according to n2, but is unreachable from this node"])
    #expect(sources.vips[0].holder == "n3" && sources.vips[0].holderToldBy == "n2" && sources.vips[0].since == nil)
  }

  @Test func `a VIP with two holders is critical, and a member with another key is not called dead`() throws {
    var sources = try healthy()
    var stranger = member(n3, .dead, ago: 12_300)
    stranger.refused = RefusedMember(.otherKey, lasting: .seconds(12))
    sources.view.elector!.members[2] = stranger
    sources.disputes = [Dispute(vip: "web", holders: [n1, n3], cause: "why")]
    #expect(sources.status.verdict == .critical)
    let key =
      "n3 signs with a different key than this node (12 s): copy this node's key file to n3, then run afloat reload there"
    #expect(sources.status.reasons == ["n1 and n3 both hold VIP web: why", "tolerates 1 failure", key])
    #expect(sources.vips[0].holders == ["n1", "n3"])
    #expect(sources.members.map(\.fault) == [nil, nil, key])
  }

  @Test func `a member that is not heard on one of the interfaces degrades, and all of them are one complaint`() throws
  {
    func paths(_ second: Bool?, ago: Int64? = 12_300) -> [PathStatus] {
      [
        PathStatus(interface: "eth0", isHeard: true, lastHeardAgo: .milliseconds(1), isMulticast: true),
        PathStatus(
          interface: "eth1", isHeard: second, lastHeardAgo: ago.map { .milliseconds($0) }, isMulticast: nil),
      ]
    }
    var sources = try healthy()
    sources.view.elector!.members[1].paths = paths(true)
    sources.view.elector!.members[2].paths = paths(nil)
    #expect(sources.status.verdict == .ok, "one that has just come may still be heard there")
    sources.view.elector!.members[1].paths = paths(false)
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons == ["n2 is unreachable on eth1 (12 s): heartbeats continue on one interface"])
    sources.view.elector!.members[2].paths = paths(false, ago: nil)
    #expect(
      sources.status.reasons == ["all members are unreachable on eth1 (12 s): heartbeats continue on one interface"])
    #expect(sources.members[2].paths[1] == APIPath(interface: "eth1", heard: false))
    // A member that is heard nowhere has no interface that is missing: it is dead, or others hear it.
    sources.view.elector!.members[1].paths[0].isHeard = false
    #expect(
      sources.status.reasons == ["n3 is unreachable on eth1 (never reached): heartbeats continue on one interface"])
  }

  @Test func `one server down degrades, all down is critical`() throws {
    var sources = try healthy()
    sources.view.balancer!.pools[0].servers[0].state = .down
    sources.view.balancer!.pools[0].servers[0].lastCheck = "connection refused"
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons == ["server app/s1 is down (connection refused)"])
    sources.view.balancer!.pools[0].servers[1].state = .down
    #expect(sources.status.verdict == .critical)
    #expect(sources.status.reasons.first == "pool app has no server that is up")
  }

  @Test func `a pool that this node does not reach is critical only if clients meet that`() throws {
    var sources = try healthy()
    for index in 0...1 { sources.view.balancer!.pools[0].servers[index].state = .down }
    sources.network.livePools = [n2: ["app"]]
    #expect(sources.status.verdict == .critical)
    sources.view.elector!.vips[0].holder = n3
    #expect(sources.status.verdict == .critical)
    sources.view.elector!.vips[0].holder = n2
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons.first == "pool app has no server that is up for n1, but the VIP's clients go to n2")
    for binds in [["192.0.2.11:80"], ["192.0.2.100:80", "192.0.2.11:80"]] {
      sources.configuration.listeners[0].bind = binds.map { Endpoint($0)! }
      #expect(sources.status.verdict == .critical)
    }
  }

  @Test func `a pool that another member does not reach is critical only if its VIP leads there`() throws {
    var sources = try healthy()
    sources.network.deadPools = [.init(name: "app", holder: n2)]
    #expect(sources.status.verdict == .degraded)
    sources.view.elector!.vips[0].holder = n2
    #expect(sources.status.verdict == .critical)
  }

  @Test func `the pools that routes are switched to count, and no others`() throws {
    var sources = try healthy()
    let server = sources.view.balancer!.pools[0].servers[0]
    sources.configuration.pools.append(
      PoolConfiguration(
        name: "green", balance: .roundRobin, affinity: .none,
        servers: [ServerConfiguration(name: "s1", endpoint: server.endpoint)], check: .init(kind: .none)))
    sources.configuration.warnings = ["pool \"green\" is not used by any listener"]
    sources.view.balancer!.pools.append(PoolStatus(name: "green", servers: [server]))
    #expect(sources.status.warnings == sources.configuration.warnings)
    sources.switches = [RouteSwitch(route: "web/default", pool: "green")]
    for index in 0...1 { sources.view.balancer!.pools[0].servers[index].state = .down }
    #expect(sources.status.verdict == .ok)
    #expect(sources.status.warnings == [])
    sources.view.balancer!.pools[1].servers[0].state = .down
    #expect(sources.status.verdict == .critical)
    #expect(sources.status.reasons.first == "pool green has no server that is up")
    // A pool that is not there takes nobody.
    sources.switches = [RouteSwitch(route: "web/default", pool: "blue")]
    #expect(sources.status.reasons.first == "pool app has no server that is up")
    #expect(sources.listeners[0].switched == [:])
  }

  @Test func `clients whom another pool serves meanwhile are served`() throws {
    var sources = try healthy()
    let server = sources.view.balancer!.pools[0].servers[0]
    var spare = sources.configuration.pools[0]
    spare.name = "spare"
    sources.configuration.pools.append(spare)
    sources.configuration.pools[0].whenAllDown = .pool("spare")
    sources.view.balancer!.pools.append(PoolStatus(name: "spare", servers: [server]))
    var standby = sources
    standby.network.deadPools = [.init(name: "app", holder: sources.node)]
    #expect(standby.status.verdict == .degraded)
    standby.network.deadPools.insert(.init(name: "spare", holder: sources.node))
    #expect(standby.status.verdict == .critical)
    for index in 0...1 { sources.view.balancer!.pools[0].servers[index].state = .down }
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons.first == "pool app has no server that is up; its clients go to fallback pool spare")
    sources.view.balancer!.pools[1].servers[0].state = .down
    #expect(sources.status.verdict == .critical)
  }

  @Test func `a server with weight 0 takes no new clients`() throws {
    var sources = try healthy()
    sources.view.balancer!.pools[0].servers[0].weight = 0
    #expect(sources.status.verdict == .ok)
    sources.view.balancer!.pools[0].servers[1].state = .drain
    #expect(sources.status.verdict == .critical)
    #expect(sources.status.reasons == ["pool app takes no new clients: all its healthy servers have weight 0"])
  }

  @Test func `a pool whose name is being looked up for the first time is not lost yet`() throws {
    var sources = try healthy()
    sources.view.balancer!.pools[0].servers = []
    sources.configuration.pools[0].servers = []
    sources.configuration.pools[0].discovery = PoolConfiguration.Discovery(name: "app.example", port: 80)
    #expect(sources.status.verdict == .critical)
    sources.view.balancer!.pools[0].isBeingLookedUp = true
    #expect(sources.status.verdict == .degraded)
    #expect(sources.status.reasons == ["pool app: its host names are not resolved yet"])
  }

  @Test func `servers that operators took out are no fault, unless none is left`() throws {
    var sources = try healthy()
    sources.view.balancer!.pools[0].servers[0].state = .drain
    #expect(sources.status.verdict == .ok)
    sources.view.balancer!.pools[0].servers[1].state = .maint
    #expect(sources.status.verdict == .critical)
  }

  @Test func `a child that is down degrades a cluster, and is critical where nobody else serves`() throws {
    for cluster in [true, false] {
      var sources = try healthy(cluster: cluster)
      sources.view.balancer = nil
      let index = sources.view.processes.firstIndex { $0.name == "balancer" }!
      sources.view.processes[index] = APIProcess(name: "balancer", pid: nil, state: "signal 9 (killed)", restarts: 1)
      #expect(sources.status.verdict == (cluster ? .degraded : .critical))
      #expect(sources.status.reasons == ["the balancer is down: signal 9 (killed)"])
      #expect(sources.pools[0].servers[0].state == .down)
    }
  }

  @Test func `without an elector the API still lists members and VIPs, and says why it knows nothing of them`() throws {
    var sources = try healthy()
    sources.view.elector = nil
    sources.view.processes[1] = APIProcess(name: "elector", pid: nil, state: "exit status 1", restarts: 2)
    #expect(sources.members.map(\.name) == ["n1", "n2", "n3"])
    #expect(sources.vips[0].holder == nil)
    #expect(sources.vips[0].cause == "the elector is down: exit status 1")
    #expect(sources.status.verdict == .degraded, "another node's elector runs")
    sources.electorsRunElsewhere = false
    #expect(sources.status.verdict == .critical)
  }

  @Test func `a draining member is shown as draining, then as drained`() throws {
    var sources = try healthy()
    let since = APITime(unixNanoseconds: 0)
    sources.drains = [APIDrain(node: "n2", phase: .draining, by: "n1", reason: "", since: since)]
    #expect(sources.members[1].state == .draining)
    #expect(sources.status.reasons == ["tolerates 1 failure", "n2 is being drained"])
    sources.drains[0].phase = .drained
    #expect(sources.members[1].state == .drained)
  }

  @Test func `a member with another configuration is a warning, not a verdict`() throws {
    var sources = try healthy()
    sources.view.elector!.members[1].configurationDigest = 7
    #expect(sources.status.verdict == .ok)
    #expect(sources.status.warnings.contains("n2 runs a different configuration file"))
  }
}
