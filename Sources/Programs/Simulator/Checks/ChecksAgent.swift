// One member's collectors. They read the simulated world for the shipped `MemberChecks`, once a second, and judge nothing.

internal import Control
internal import Findings
internal import Fitness
internal import Grading
internal import Handshakes
internal import Primitives

struct ChecksAgent {
  /// Every program listens on all addresses, and all clients are behind the router.
  private struct Machine: ClientHost {
    func listens(on port: UInt16, at address: IPAddress, isUrgent: Bool, now: Instant) -> Bool { true }
    func isRouted(_ client: IPAddress, to vip: VIPConfiguration, now: Instant) -> Bool? { true }
  }

  /// A report counts for this long.
  private static let freshTime: TimeSpan = .seconds(3)
  /// Rules are read once they have been stable for so many rounds.
  private static let stableRounds: Int = 2

  let host: Int
  /// The tick of each second in which its round comes.
  let phase: Int
  private(set) var checks: MemberChecks
  private var reports: [NodeName: (sights: NetworkSights, at: Instant)] = [:]
  private var arrivals: Arrivals = Arrivals()
  private var handshakes: [(handshake: Handshake, dueIn: Int)] = []
  private var round: Int = 0
  private var readAt: Int? = 0
  private var read: ChecksWorld
  private var wasAlone: Bool = false
  private var stalledUntil: Int = 0
  private var lastView: CheckView?

  init(_ host: Int, among names: [NodeName], _ story: ChecksStory, random: inout SeededRandom) {
    (self.host, phase) = (host, Int(random.below(UInt64(ChecksCluster.ticksPerSecond))))
    read = ChecksWorld(story: story)
    func vip(_ name: String, _ address: IPAddress, on interface: String, ports: [ChecksStory.Port]) -> VIPConfiguration
    {
      var vip: VIPConfiguration = VIPConfiguration(
        name: name, addresses: Self.network(address), interface: interface, prefer: names, failback: .never,
        requires: ports.map { Requirement(.port($0.transport)) }, announce: .seconds(60))
      vip.group = story.isGroup ? "both" : nil
      return vip
    }
    let web: VIPConfiguration = vip(
      "web", story.vipAddress, on: story.isGroup ? "eth1" : "eth0", ports: story.namesPorts ? story.ports : [])
    let cluster: ElectorConfiguration = ElectorConfiguration(
      clusterName: "sim", node: names[host], interfaces: ["eth0"], transport: .unicast,
      group: Endpoint(address: .anyV4, port: 7076), keys: [], heartbeat: .milliseconds(100), deadAfter: 3,
      aloneAfter: .seconds(1),
      members: names.enumerated().map {
        MemberConfiguration(name: $1, addresses: [Self.address(11 + $0)], role: .voter)
      },
      vips: [web] + (story.isGroup ? [vip("inner", Self.address(100), on: "eth0", ports: [])] : []),
      digest: ChecksCluster.digest)
    checks = MemberChecks(CheckPlan(cluster: cluster))
  }

  static func address(_ last: Int, onSecond: Bool = false) -> IPAddress {
    IPAddress(v4: (onSecond ? 0xc633_6400 : 0xc000_0200) + UInt32(last))
  }

  static func network(_ address: IPAddress) -> [AddressPrefix] {
    [AddressPrefix(address: address, length: 24)].compactMap(\.self)
  }

  /// The status names an unreachable member.
  var missesMember: Bool { lastView?.elector?.members.contains { $0.state == .dead } == true }

  mutating func noteNewRules() { readAt = round + Self.stableRounds + 1 }
  mutating func receive(_ sights: NetworkSights, from peer: NodeName, now: Instant) { reports[peer] = (sights, now) }
  mutating func hear(_ report: ClientReport, from peer: NodeName, now: Instant) {
    checks.hear(report, from: peer, now: now)
  }

  /// A client's attempt at the VIP has reached this member.
  mutating func observe(_ fate: ChecksWorld.Fate, of source: IPAddress, at port: ChecksStory.Port, _ story: ChecksStory)
  {
    guard fate != .unseen, !story.isGateway else { return }
    let vip: IPAddress = story.vipAddress
    if fate != .dropped, checks.watchedPlaces.contains(WatchedPlace(vip, isUDP: port == .udp)) {
      arrivals.attempts.append((source, WatchedPort(vip, port.transport)))
    }
    guard port != .udp else {
      return arrivals.datagrams.formUnion(checks.tappedPorts.map(\.port).filter { $0.port == port.transport })
    }
    let end: Endpoint = Endpoint(address: vip, port: port.transport.number)
    // A failure shows only once the client has repeated its SYN.
    handshakes.append((Handshake(fate == .served ? .verified : .retried, of: source, at: end), fate == .served ? 0 : 1))
  }

  struct Output {
    /// By VIP.
    var results: [String: CheckResults] = [:]
    let report: NetworkSights
    let clientReports: [ClientReport]
  }

  mutating func playRound(_ elector: ElectorStatus, in world: ChecksWorld, now: Instant) -> Output {
    let node: NodeName = checks.plan.cluster.node
    var view: CheckView = CheckView(now: now)
    view.elector = elector
    view.sights = reports.compactMapValues { now - $0.at <= Self.freshTime ? $0.sights : nil }
    (lastView, round) = (view, round + 1)
    readRules(view, world)
    if round.isMultiple(of: 3) { probe(view, world) }
    if checks.sampledAddresses(view).isEmpty { handshakes = [] }
    var machine: Machine = Machine()
    let clients = checks.take(handshakes.filter { $0.dueIn == 0 }.map(\.handshake), observed: 1, on: &machine, view)
    handshakes = handshakes.filter { $0.dueIn > 0 }.map { ($0.handshake, $0.dueIn - 1) }
    let step: MemberChecks.Step = checks.step(view, arrivals: exchange(&arrivals, with: Arrivals()))
    reports[node] = (step.report, now)
    var output: Output = Output(report: step.report, clientReports: clients.reports)
    for facts in [step.facts, clients.facts, checkPaths(view, world)] {
      for (vip, found) in facts { output.results[vip, default: CheckResults()].add(found) }
    }
    return output
  }

  private mutating func readRules(_ view: CheckView, _ world: ChecksWorld) {
    let isAlone: Bool = view.isAlone(checks.plan.cluster.node)
    if exchange(&wasAlone, with: isAlone) != isAlone {
      readAt = round
      if isAlone, world.outage != nil { stalledUntil = round + world.story.readDelay }
    }
    guard round >= stalledUntil else { return }
    let isDue: Bool = round >= readAt ?? .max
    if isDue { (read, readAt) = (world, nil) }
    let question: FirewallSurvey.Question = checks.firewallQuestion(view, uplinks: []) { _ in [] }
    guard isDue || checks.host.survey?.question != question else { return }
    var survey: FirewallSurvey = FirewallSurvey(question)
    for target in question.targets.map(\.port) {
      guard let port: ChecksStory.Port = ChecksStory.Port.allCases.first(where: { $0.transport == target.port }) else {
        continue
      }
      if read.surelyDrops(port, on: host) {
        (survey.drops[target], survey.droppingRules[target]) = (true, "drop")
      } else {
        survey.admitted.insert(target)
        if read.hasOpaqueRule(port, on: host) {
          survey.unknown.insert(target)
        } else if read.drops(at: .input, port, from: .member, on: host) {
          survey.unsurePorts.insert(target.port.number)
        }
      }
      survey.droppedClients.formUnion(
        question.clients.filter {
          $0.port == target && read.drops(at: .input, port, from: ChecksStory.sender(of: $0.source), on: host)
        })
      for peer in read.has(.dropsAll, host) ? Array(question.peers.keys) : [] {
        survey.unaskablePorts[peer, default: []].insert(target.port.number)
      }
    }
    if read.has(.dropsAll, host) { survey.closedVIPs = Set(question.isolation?.entrances.map(\.vip) ?? []) }
    (checks.host.survey, checks.host.knowsAllRules) = (survey, true)
  }

  private mutating func probe(_ view: CheckView, _ world: ChecksWorld) {
    let ports: [ChecksStory.Port] = world.story.ports
    if checks.needsListeningPorts(view) {
      checks.host.listening = Set(ports.filter { $0 != .udp }.map(\.transport.number))
    }
    checks.host.binds = Dictionary(uniqueKeysWithValues: ports.map { ($0.transport, [.anyV4]) })
    guard let round: ProbeRound = checks.beginProbes(view, networks: { _ in [] }) else { return }
    var probes: [ListenerProbe] = []
    for member in round.members {
      guard let other: Int = checks.plan.cluster.members.firstIndex(where: { $0.name == member.name }) else { continue }
      for port in ports where round.served.contains(where: { $0.port == port.transport.number }) {
        let number: UInt16 = port.transport.number
        guard round.skipped[member.name]?.contains(number) != true else { continue }
        let isOpen: Bool = world.isConnected(host) && world.fate(at: port, from: .member, on: other) == .served
        for vip: IPAddress? in [nil] + (round.held[member.name] ?? []) {
          probes.append(ListenerProbe(member: member.name, port: number, isOpen: isOpen, vip: vip))
        }
      }
    }
    checks.endProbes(probes, view)
  }

  /// A firewall drops echoes, but no ARP requests. The second network has only the gateway to probe.
  private mutating func checkPaths(_ view: CheckView, _ world: ChecksWorld) -> [String: CheckFacts] {
    let isOuter: Bool = world.story.hasOuterGateway
    let links: [PathSurvey.Link] = (isOuter ? [1, 2] : [1]).map { (index: UInt32) in
      PathSurvey.Link(
        index: index, name: "eth\(index - 1)", mtu: 1_500, hardwareAddress: 1,
        addresses: Self.network(Self.address(11 + host, onSecond: index == 2)))
    }
    let round: PathRound = checks.beginPaths(view, interfaces: links) { _ in
      PathSurvey.Route(exists: true, interface: isOuter ? 2 : 1, gateway: Self.address(1, onSecond: isOuter))
    }
    var results: PathResults = PathResults()
    for (index, neighbours) in round.probes {
      results.answered[index] = [:]
      for (address, sent) in neighbours {
        let other: Int = Int(address.low & 0xff) - 11
        var answered: Probes =
          world.passesFrames(host, onSecond: index == 2) && world.passesFrames(other) ? sent : Probes()
        if world.has(.dropsAll, other) { (answered.largeEchoes, answered.smallEchoes) = (0, 0) }
        results.answered[index]?[address] = answered
      }
    }
    results.deafLinks = checks.suspectLinks.filter { !world.passesFrames(host, onSecond: $0 == 2) }
    return checks.endPaths(round, results, view)
  }
}

extension ChecksStory {
  private static let scannerNumbers: ClosedRange<Int> = 200...202

  var vipAddress: IPAddress { ChecksAgent.address(100, onSecond: isGroup) }
  var ports: [Port] { isGateway ? [] : [.web] + (hasHelper ? [.helper] : []) + (datagrams == .none ? [] : [.udp]) }
  var scanners: [IPAddress] { hasScanners ? Self.scannerNumbers.map(Self.address(ofClient:)) : [] }

  static func address(ofClient number: Int) -> IPAddress { IPAddress(v4: 0xcb00_7101 + UInt32(number)) }

  fileprivate static func sender(of address: IPAddress) -> Sender {
    let number: Int = Int(address.low & 0xff) - 1
    return scannerNumbers.contains(number) ? .scanner : .client(number)
  }
}

extension ChecksStory.Port {
  fileprivate var transport: TransportPort {
    switch self {
    case .web: TransportPort(8080)
    case .helper: TransportPort(8404)
    case .udp: TransportPort(5353, isUDP: true)
    }
  }
}
