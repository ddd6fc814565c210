// One member's collectors. They turn its host's faults into observations for the shipped `MemberChecks`, and judge nothing.
// A fault goes by the name of the check that should find it.
//
// link     the interface loses all large packets.
// route    the default route is missing.
// gateway  the gateway ignores this host.
// uplink   heartbeats arrive only on the second interface.
// ports    the firewall drops a UDP port that clients use.
// pools    the pool's only server fails its health checks.

internal import Control
internal import Findings
internal import Grading
internal import Primitives

struct FitnessCollectors {
  private static let vipName: String = "web"
  private static let gateway: IPAddress = ChecksAgent.address(1)
  private static let server: Endpoint = Endpoint(address: ChecksAgent.address(50), port: 80)

  let node: NodeName
  private let host: Int
  private var checks: MemberChecks

  init(_ host: Int, among names: [NodeName]) {
    let address: IPAddress = ChecksAgent.address(100)
    let vip: VIPConfiguration = VIPConfiguration(
      name: Self.vipName, addresses: ChecksAgent.network(address), interface: "eth0", prefer: names, failback: .never,
      requires: [Requirement(.balancer), Requirement(.port(TransportPort(5353, isUDP: true)))], announce: .seconds(60))
    let members: [MemberConfiguration] = names.indices.map {
      MemberConfiguration(name: names[$0], addresses: [ChecksAgent.address(11 + $0)], role: .voter)
    }
    let cluster: ElectorConfiguration = ElectorConfiguration(
      clusterName: "sim", node: names[host], interfaces: ["eth0", "eth1"], transport: .unicast,
      group: Endpoint(address: .anyV4, port: 7076), keys: [], heartbeat: .milliseconds(100), deadAfter: 3,
      aloneAfter: .seconds(1), members: members, vips: [vip], digest: 0)
    let binds: [Endpoint] = [Endpoint(address: address, port: 80)]
    (self.host, node) = (host, names[host])
    checks = MemberChecks(CheckPlan(cluster: cluster, balancer: Self.balancer(at: binds), binds: binds))
  }

  private static func balancer(at binds: [Endpoint]) -> BalancerConfiguration {
    var check: HealthCheckConfiguration = HealthCheckConfiguration(kind: .tcp(send: [], expect: []))
    (check.every, check.down) = (.seconds(1), .seconds(1))
    let pool: PoolConfiguration = PoolConfiguration(
      name: "app", balance: .roundRobin, affinity: .none, servers: [ServerConfiguration(name: "s1", endpoint: server)],
      check: check)
    let listener: ListenerConfiguration = ListenerConfiguration(name: "web", mode: .tcp, bind: binds, pool: pool.name)
    return BalancerConfiguration(node: "", threads: 1, cookieKeys: [], listeners: [listener], pools: [pool])
  }

  /// Checks the ports and the pool. `reports` has each member's last report, and gets this member's next one.
  mutating func checkServing(
    _ faults: Checks, _ elector: ElectorStatus, reports: inout [NodeName: NetworkSights], now: Instant
  ) -> CheckFacts {
    let server: ServerStatus = ServerStatus(
      name: "s1", endpoint: Self.server, state: faults.contains(.pools) ? .down : .up, weight: 1, connections: 0,
      requests: 0, failures: 0, lastCheck: "")
    var view: CheckView = CheckView(now: now)
    (view.elector, view.sights) = (elector, reports)
    view.balancer = BalancerStatus(pools: [PoolStatus(name: "app", servers: [server])], listeners: [], warnings: [])
    readRules(view, dropsUDP: faults.contains(.ports))
    var arrivals: Arrivals = Arrivals()
    arrivals.datagrams = Set(checks.tappedPorts.map(\.port))
    let step: MemberChecks.Step = checks.step(view, arrivals: arrivals)
    reports[node] = step.report
    return step.facts[Self.vipName] ?? CheckFacts()
  }

  private mutating func readRules(_ view: CheckView, dropsUDP: Bool) {
    var survey: FirewallSurvey = FirewallSurvey(checks.firewallQuestion(view, uplinks: [], networks: { _ in [] }))
    for target: VIPPort in survey.question.targets.map(\.port) {
      if dropsUDP, target.port.isUDP { survey.drops[target] = true } else { survey.admitted.insert(target) }
    }
    (checks.host.survey, checks.host.knowsAllRules) = (survey, true)
  }

  mutating func checkUplink(_ faults: Checks, _ elector: ElectorStatus, now: Instant) -> CheckFacts {
    var status: ElectorStatus = elector
    for place in status.members.indices where status.members[place].name != node {
      status.members[place].paths = [
        PathStatus(interface: "eth0", isHeard: !faults.contains(.uplink), lastHeardAgo: nil, isMulticast: nil),
        PathStatus(interface: "eth1", isHeard: true, lastHeardAgo: nil, isMulticast: nil),
      ]
    }
    var view: CheckView = CheckView(now: now)
    view.elector = status
    let all: [String: CheckFacts]? = checks.takeRoutes(view) { _ in !faults.contains(.route(.v4)) }
    return all?[Self.vipName] ?? CheckFacts()
  }

  /// `isDeaf`: no frame arrives at all.
  mutating func checkPaths(_ faults: Checks, isDeaf: Bool, _ elector: ElectorStatus, now: Instant) -> CheckFacts {
    var view: CheckView = CheckView(now: now)
    view.elector = elector
    let link: PathSurvey.Link = PathSurvey.Link(
      index: 1, name: "eth0", mtu: 1_500, hardwareAddress: 1,
      addresses: ChecksAgent.network(ChecksAgent.address(11 + host)))
    let route: PathSurvey.Route =
      faults.contains(.route(.v4))
      ? PathSurvey.Route(exists: false, interface: nil, gateway: nil)
      : PathSurvey.Route(exists: true, interface: link.index, gateway: Self.gateway)
    let round: PathRound = checks.beginPaths(view, interfaces: [link]) { _ in route }
    var answered: [IPAddress: Probes] = [:]
    for (address, sent) in round.probes[link.index] ?? [:] {
      let isSilent: Bool = isDeaf || address == Self.gateway && faults.contains(.gateway(.v4))
      var passed: Probes = isSilent ? Probes() : sent
      if faults.contains(.link) {
        passed.largeEchoes = 0
        // All other solicitations are padded.
        if !sent.isSearch { passed.solicitations = 0 }
      }
      answered[address] = passed
    }
    var results: PathResults = PathResults()
    results.answered[link.index] = answered
    if isDeaf { results.deafLinks = checks.suspectLinks }
    return checks.endPaths(round, results, view)[Self.vipName] ?? CheckFacts()
  }

  /// The facts of a member whose pool has had this state for ten seconds, beside a member that reaches the pool.
  static func lastingFacts(of host: Int, isPoolDown: Bool, among names: [NodeName], _ elector: ElectorStatus)
    -> CheckFacts
  {
    var own: FitnessCollectors = FitnessCollectors(host, among: names)
    var peer: FitnessCollectors = FitnessCollectors((host + 1) % names.count, among: names)
    var reports: [NodeName: NetworkSights] = [:]
    let (start, faults): (Instant, Checks) = (Instant(nanoseconds: 0), isPoolDown ? Checks.pools : Checks())
    _ = peer.checkServing([], elector, reports: &reports, now: start)
    _ = own.checkServing(faults, elector, reports: &reports, now: start)
    return own.checkServing(faults, elector, reports: &reports, now: start + .seconds(10))
  }
}
