// The probes of servers, the comparison of voters, and the counts of flows.

import Control
import Direct
import Primitives
import Testing
import Wire

private let listeners = [
  DirectListener(name: "l", bind: [.init(Endpoint(address: address(101), port: 53), isUDP: false)], pool: "p")
]

private struct Link {
  var scene = Scene((1...4).map { server($0) })
  var servers = (1...4).map { server($0) }
  var probes = ServerProbes()
  var verdict = ProbeVerdict()
  var (seconds, mtu, logsMartians) = (0.0, 1_500, false)
  var check = HealthCheckConfiguration(kind: .udp(send: [], expect: nil))
  /// The responses of this host arrive only if the voter waits for them.
  var slow: Int?
  var isUDP = false
  var waitCount = 0

  var faults: [ProbeVerdict.Fault: Set<String>] { verdict.faults["p"] ?? [:] }
  var used: [Int] { (1...4).filter { scene.table?.weights[id($0)] != nil } }

  mutating func run(losing isLost: (Int, ServerProbes.Question) -> Bool = { _, _ in false }) {
    let own = [AddressPrefix("192.0.2.99/25")].compactMap { $0 }
    let links = [ProbeLink(index: 2, mac: 1, mtu: mtu, addresses: own, logsMartians: logsMartians)]
    let pool = PoolConfiguration(name: "p", balance: .roundRobin, affinity: .none, servers: [], check: check)
    let bind = DirectListener.Bind(Endpoint(address: address(101), port: 53), isUDP: isUDP)
    let listeners = [DirectListener(name: "l", bind: [bind], pool: "p")]
    for _ in 0..<8 {
      seconds += 1
      let due = probes.advance(listeners, layout: scene.layout, states: scene.states, links: links, now: at(seconds))
      for isLate in [false, true] {
        let awaited = probes.awaited
        if isLate, !awaited.isEmpty { waitCount += 1 }
        for probe in due {
          let host = Int(probe.server.low & 255)
          guard !isLost(host, probe.question), isLate ? awaited.contains(probe.kind) : host != slow else { continue }
          probes.receive(
            probe.question == .neighbour ? .neighbour(probe.server, mac: 2) : .echo(serial: probe.serial), on: 2)
        }
      }
      verdict = ProbeVerdict(probes, listeners, pools: [pool], layout: scene.layout, states: scene.states)
      scene.paths.excluded = verdict.excluded
      scene.see(servers)
    }
  }
}

struct ProbeTests {
  private let vip = ServerProbes.Question.echo(address(101))

  @Test(arguments: [(1, 3), (3, 2), (4, 4)])
  func `at most half of the servers leave for a lost VIP`(lacking: Int, left: Int) {
    var link = Link()
    link.run()
    link.run { $0 <= lacking && $1 == vip }
    #expect(link.faults[.lacks(address(101))]?.count == lacking)
    #expect(link.used.count == left)
    link.run()
    #expect(link.faults.isEmpty && link.used.count == 4)
  }

  @Test func `a server that never responded at the VIP is only reported`() {
    var link = Link()
    link.run { $1 == vip }
    #expect(Array(link.faults.keys) == [.mayLack(address(101))])
    link.run { $0 == 1 && $1 == vip }
    #expect(link.faults == [.lacks(address(101)): ["s1"]])
    #expect(link.used.count == 4)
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
      counter.scan(pins, of: listeners, layout: scene.layout, states: scene.states, now: at(1))
      #expect(counter.listeners["l"]?.total == 2)
      #expect(counter.servers["p"]?["s1"]?.live == (isCopy ? 1 : 2))
    }
  }
}
