// The probes of servers, the comparison of voters, and the counts of flows.

import Control
import Direct
import Primitives
import Testing
import Wire

private let listeners = [
  DirectListener(name: "l", bind: [.init(Endpoint(address: address(101), port: 53), isUDP: false)], pool: "p")
]

private let service = Endpoint(address: address(101), port: 53)
private let questions: [ProbeQuestion] = [.echo(service.address), .syn(service), .datagram(service)]

private struct Link {
  var scene = Scene((1...4).map { server($0) })
  var servers = (1...4).map { server($0) }
  var probes = ServerProbes()
  var verdict = ProbeVerdict()
  var (seconds, mtu, logsMartians) = (0.0, 1_500, false)
  var check = HealthCheckConfiguration(kind: .udp(send: [], expect: nil))
  /// The responses of this host arrive only if the voter waits for them.
  var slow: Int?
  var isUDP = true
  var hasBothProtocols = false
  var waitCount = 0
  /// By host: an ICMP error for this endpoint arrives in each round.
  var closed: [Int: Endpoint] = [:]
  /// By host: the one whose hardware address its responses have.
  var senders: [Int: Int] = [:]
  /// The first host resets SYNs at these addresses.
  var refusing: [IPAddress] = []
  /// The first host names it in its responses to SYNs.
  var segmentSize: Int?
  var everUsed: Set<Int> = []

  var faults: [ProbeVerdict.Fault: Set<String>] { verdict.faults["p"] ?? [:] }
  var used: [Int] { (1...5).filter { scene.table?.weights[id($0)] != nil } }

  /// A link whose servers get this question at the VIP.
  init(asking question: ProbeQuestion = .echo(address(101))) {
    isUDP = question != .syn(service)
    if question == .datagram(service) { check.kind = .udp(send: [], expect: []) }
  }

  mutating func run(losing isLost: (Int, ProbeQuestion) -> Bool = { _, _ in false }) {
    let own = [AddressPrefix("192.0.2.99/25")].compactMap { $0 }
    let links = [ProbeLink(index: 2, mac: 99, mtu: mtu, addresses: own, logsMartians: logsMartians)]
    let pools = [PoolConfiguration(name: "p", balance: .roundRobin, affinity: .none, servers: [], check: check)]
    let binds = (hasBothProtocols ? [false, true] : [isUDP]).map { DirectListener.Bind(service, isUDP: $0) }
    let listeners = [DirectListener(name: "l", bind: binds, pool: "p")]
    for _ in 0..<8 {
      seconds += 1
      let due = probes.advance(
        listeners, pools: pools, layout: scene.layout, states: scene.states, links: links, now: at(seconds))
      for isLate in [false, true] {
        let awaited = probes.awaited.subtracting([.errors(.v4)])
        if isLate, !awaited.isEmpty { waitCount += 1 }
        for probe in due {
          let host = Int(probe.server.low & 255)
          guard !isLost(host, probe.question), isLate ? awaited.contains(probe.filter) : host != slow else { continue }
          respond(to: probe, as: host)
        }
      }
      for (host, endpoint) in closed {
        receive(.unreachable, from: endpoint, on: host, to: Endpoint(address: address(99), port: 40_000))
      }
      verdict.update(probes, listeners, pools: pools, layout: scene.layout, states: scene.states, links: links)
      scene.paths.probed = verdict
      scene.see(servers)
      everUsed.formUnion(used)
    }
  }

  private mutating func respond(to probe: Probe, as host: Int) {
    switch probe.question {
    case .neighbour: probes.receive(.neighbour(probe.server, mac: UInt64(host)), on: 2)
    case .echo: probes.receive(.echo(serial: probe.serial), on: 2)
    case .syn(let target):
      receive(
        .segment(sequence: probe.serial, isReset: host == 1 && refusing.contains(target.address)), from: target,
        on: host, to: probe.client)
    case .datagram(let target): receive(.datagram, from: target, on: host, to: probe.client)
    case .openPort: break
    }
  }

  private mutating func receive(_ kind: PortResponse.Kind, from server: Endpoint, on host: Int, to client: Endpoint) {
    let (mac, size): (UInt64, Int?) = (UInt64(senders[host] ?? host), host == 1 ? segmentSize : nil)
    _ = probes.receive(PortResponse(kind, server: server, client: client, mac: mac, segmentSize: size))
  }
}

struct ProbeTests {
  private let vip = ProbeQuestion.echo(address(101))

  @Test(arguments: questions, 1...4)
  func `servers that fail at the VIP leave, unless all of them fail`(question: ProbeQuestion, failing: Int) {
    var link = Link(asking: question)
    link.run()
    link.run { $0 <= failing && $1 == question }
    #expect(link.faults[.fails(question, stays: failing == 4)]?.count == failing)
    #expect(link.used.count == 4 - failing % 4)
    link.run()
    #expect(link.faults.isEmpty && link.used.count == 4)
  }

  @Test(arguments: questions) func `a new server gets no flow until it responds at the VIP`(question: ProbeQuestion) {
    var link = Link(asking: question)
    link.run()
    link.servers.append(server(5))
    for _ in 0..<2 { link.run { $0 == 5 && $1 == question } }
    #expect(link.faults == [.fails(question, stays: false): ["s5"]] && !link.everUsed.contains(5))
    link.run()
    #expect(link.used.contains(5))
  }

  @Test(arguments: questions) func `a question that never worked keeps no server out`(question: ProbeQuestion) {
    var link = Link(asking: question)
    link.run { $1 == question }
    link.servers.append(server(5))
    for _ in 0..<2 { link.run { $1 == question } }
    #expect(Array(link.faults.keys) == [question == vip ? .mayFail(vip) : .fails(question, stays: true)])
    #expect(link.used.count == 5)
  }

  @Test(arguments: [(2, 3), (77, 4)]) func `another server cannot respond for one`(sender: Int, left: Int) {
    var link = Link(asking: .datagram(service))
    link.senders[1] = sender
    link.run()
    #expect(link.used.count == left)
  }

  @Test(arguments: [1, 101]) func `an error for any datagram shows a closed port`(host: Int) {
    var link = Link()
    link.run()
    link.closed[1] = Endpoint(address: address(host), port: 53)
    link.run()
    #expect(link.faults == [host == 1 ? .closed(53) : .fails(.openPort(service), stays: false): ["s1"]])
    #expect(link.used == [2, 3, 4])
    link.closed = [:]
    link.run()
    #expect(link.faults.isEmpty && link.used.count == 4)
  }

  @Test(arguments: [([101], 3), ([1], 4), ([1, 101], 4)])
  func `a reset counts only if the server's own address accepts`(refusing: [Int], left: Int) {
    var link = Link(asking: .syn(service))
    link.refusing = refusing.map(address)
    link.run()
    #expect(link.used.count == left)
  }

  @Test func `a name server without TCP leaves although its UDP check passes`() {
    var link = Link(asking: .datagram(service))
    (link.hasBothProtocols, link.refusing) = (true, [address(1), address(101)])
    link.run()
    #expect(link.faults == [.fails(.syn(service), stays: false): ["s1"]])
  }

  @Test func `errors of strangers and for other ports do not count`() {
    var link = Link()
    link.closed = [77: Endpoint(address: address(1), port: 53), 2: Endpoint(address: address(2), port: 54)]
    link.run()
    #expect(link.faults.isEmpty)
  }

  @Test(arguments: 0...3) func `the voter rarely waits for responses that never come`(lostCount: Int) {
    let lost = [vip, .echo(address(1)), .neighbour].prefix(lostCount)
    var link = Link()
    link.run { $0 == 1 && lost.contains($1) }
    link.waitCount = 0
    for _ in 0..<4 { link.run { $0 == 1 && lost.contains($1) } }
    #expect(link.waitCount == min(1, lostCount))
  }

  @Test func `a slow server has only its real faults, and recovers from them`() {
    var link = Link()
    link.slow = 1
    link.run()
    link.run { _, _ in true }
    for _ in 0..<2 {
      link.run()
      #expect(link.faults.isEmpty)
    }
    for _ in 0..<3 {
      link.run { $0 == 1 && $1 == vip }
      #expect(link.used == [2, 3, 4])
    }
    for _ in 0..<4 { link.run() }
    #expect(link.faults.isEmpty)
  }

  @Test func `a host that died before the agent's start leaves`() {
    var link = Link()
    link.run { host, _ in host == 1 }
    #expect(link.used == [2, 3, 4])
  }

  @Test(arguments: [false, true]) func `without pings, the VIP of a UDP server is unconfirmed`(isUDP: Bool) {
    var link = Link()
    link.isUDP = isUDP
    link.run { $0 == 1 && $1 != .neighbour }
    #expect(link.faults == (isUDP ? [.unconfirmed(address(101)): ["s1"]] : [:]))
    #expect(link.used.count == 4)
    link.run()
    #expect(link.faults.isEmpty)
  }

  @Test func `filtered pings and isolation prove nothing`() {
    var link = Link()
    link.run()
    link.run { $0 == 1 && $1 == vip }
    link.run { $0 == 1 && $1 != .neighbour }
    #expect(link.faults.isEmpty)
    link.run { _, _ in true }
    #expect(link.faults.isEmpty)
  }

  @Test func `a dead host leaves only if its check cannot notice it`() {
    var link = Link()
    link.run()
    link.run { host, _ in host == 1 }
    #expect(link.used == [2, 3, 4])
    link.check.kind = .none
    link.run { host, _ in host == 1 }
    #expect(link.used.count == 4)
  }

  @Test(arguments: [server(1, .drain), server(1, weight: 0)])
  func `a draining host that dies loses its flows without a fault`(draining: ServerStatus) {
    var link = Link()
    link.servers[0] = draining
    link.run()
    #expect(link.scene.table?.servers[id(1)]?.isDown == false)
    link.run { host, _ in host == 1 }
    #expect(link.scene.table?.servers[id(1)]?.isDown == true)
    #expect(link.faults.isEmpty)
  }

  @Test func `where martians are logged, the VIP is asked for again after a reboot`() {
    var link = Link()
    link.logsMartians = true
    link.run()
    link.run { $1 == vip }
    #expect(link.faults.isEmpty)
    link.run { host, _ in host == 1 }
    link.run { $0 == 1 && $1 == vip }
    #expect(link.used == [2, 3, 4])
  }

  @Test func `a lost large response shows a larger MTU`() {
    var link = Link()
    link.mtu = 1_400
    link.run { $1 == .echo(address(1), size: 1_500) }
    #expect(link.faults == [.largerMTU: ["s1"]])
  }

  @Test(arguments: [(1_500, 8_960, ProbeVerdict.Fault.jumboFrames), (1_400, 1_361, .largerMTU)])
  func `a server's segment size shows a larger MTU`(mtu: Int, size: Int, fault: ProbeVerdict.Fault) {
    var link = Link(asking: .syn(service))
    (link.mtu, link.segmentSize) = (mtu, size)
    link.run()
    #expect(link.faults == [fault: ["s1"]] && link.used.count == 4)
    link.segmentSize = mtu - 40
    link.run()
    #expect(link.faults.isEmpty)
  }

  @Test func `only lasting differences from a living voter count`() throws {
    var comparison = VoterComparison()
    let own = VoterView(mtus: ["v": 1_400], states: Scene([server(1, .down), server(2, .down)]).states)
    let other = VoterView(mtus: ["v": 1_500], states: Scene([server(1, .down), server(2)]).states)
    var counts: [Int] = []
    for seconds in [0.0, 9, 10, 20] {
      if seconds < 20 { comparison.hear(other, from: try #require(NodeName("n2")), now: at(seconds)) }
      counts.append(comparison.compare(own, now: at(seconds)).count)
    }
    #expect(counts == [0, 0, 2, 0])
  }

  @Test func `a flow counts once, on the node that it first passes`() {
    let scene = Scene([server(1)])
    var counter = FlowCounter()
    for isCopy in [true, false] {
      let pins = [(flow(1), pin(1, 0)), (flow(2), pin(1, 0, .closed)), (flow(3), pin(1, 0, isCopy: isCopy))]
      counter.scan(pins, sent: [:], of: listeners, layout: scene.layout, states: scene.states, now: at(1))
      #expect(counter.listeners["l"]?.total == 2)
      #expect(counter.servers["p"]?["s1"]?.live == (isCopy ? 1 : 2))
    }
  }

  @Test func `each datagram without a session counts once, also after the kernel has forgotten its count`() {
    let (scene, bind) = (Scene([server(1)]), DirectListener.Bind(service, isUDP: true))
    let listeners: [DirectListener] = [DirectListener(name: "l", bind: [bind], pool: "p")]
    let steps: [(count: UInt64, total: UInt64)] = [(5, 5), (5, 5), (8, 8), (2, 10)]
    var counter = FlowCounter()
    for (count, total) in steps {
      let sent: DirectLayout.Entries = [[DirectPort(bind).id, id(1).word]: [count], [0, id(1).word]: [99]]
      counter.scan([], sent: sent, of: listeners, layout: scene.layout, states: scene.states, now: at(1))
      #expect(counter.listeners["l"]?.total == total && counter.servers["p"]?["s1"]?.total == total)
    }
  }
}
