// The witnesses of a member's ports: its firewall's rules, its clients, and its sockets.

import Agent
import AgentKit
import Control
import FirewallRules
import Grading
import Primitives
import Testing

private let (n1, n2) = (NodeName("n1")!, NodeName("n2")!)
private let (own, peer, vip) = (IPAddress("192.0.2.11")!, IPAddress("192.0.2.12")!, IPAddress("192.0.2.100")!)
private let web = VIPPort("web", vip, TransportPort(80))
private func second(_ count: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(10_000 + count) }

@Suite struct `A host's rules` {
  private func survey(_ rules: String..., policy: String = "ACCEPT", nat: String = "") -> FirewallSurvey {
    let text =
      "*filter\n:INPUT \(policy) [0:0]\n" + rules.map { "-A INPUT \($0)\n" }.joined()
      + "*nat\n:PREROUTING ACCEPT [0:0]\n\(nat)"
    var question = FirewallSurvey.Question()
    (question.targets, question.interface, question.own, question.peers) = (
      [.init(web, on: ["eth0"])], "eth0", [own], [n2: peer]
    )
    return FirewallSurvey(Firewall(IPTables.read(text, family: .v4)), question)
  }

  @Test func `drop a port surely, with or without its open connections`() {
    #expect(survey("-d 192.0.2.100/32 -j DROP").drops == [web: true])
    #expect(survey("-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", policy: "DROP").drops == [web: false])
    #expect(survey("-i eth1 -j DROP").drops.isEmpty)
  }

  @Test(arguments: [
    ("DROP", "-i lo -j ACCEPT", true), ("ACCEPT", "-i eth0 -j DROP", true),
    ("DROP", "-s 203.0.113.9/32 -j ACCEPT", true),
    ("ACCEPT", "-p udp --dport 7076 -j DROP", false), ("DROP", "-p udp --dport 7076 -j ACCEPT", false),
    ("DROP", "-p tcp -m conntrack --ctstate ESTABLISHED -j ACCEPT", false),
    ("DROP", "-d 239.0.0.1/32 -j ACCEPT", false),
  ])
  func `drop all input only if they drop the heartbeats and the VIP's open connections`(
    policy: String, rule: String, isClosed: Bool
  ) throws {
    let held = VIPConfiguration(
      name: "web", addresses: [try #require(AddressPrefix(address: vip, length: 24))], interface: "eth0", prefer: [],
      failback: .never, requires: [], announce: .seconds(60))
    let cluster = ElectorConfiguration(
      clusterName: "test", node: n1, interfaces: ["eth0"], transport: .multicast,
      group: Endpoint(address: IPAddress(v4: 0xef00_0001), port: 7076), keys: [], heartbeat: .seconds(1), deadAfter: 3,
      aloneAfter: .seconds(1),
      members: [.init(name: n1, addresses: [own], role: .voter), .init(name: n2, addresses: [peer], role: .voter)],
      vips: [held], digest: 1)
    var question = FirewallSurvey.Question()
    question.isolation = FirewallSurvey.Isolation(cluster)
    let firewall = Firewall(IPTables.read("*filter\n:INPUT \(policy) [0:0]\n-A INPUT \(rule)\n", family: .v4))
    #expect(FirewallSurvey(firewall, question).closedVIPs == (isClosed ? ["web"] : []))
  }

  @Test(arguments: [
    "-s 192.0.2.12/32 -p tcp --dport 80 -j REJECT", "-p tcp --dport 80 -m recent --update --hitcount 6 -j DROP",
  ])
  func `only silence the probes with a ban or a rate limit`(rule: String) {
    #expect(survey(rule).drops.isEmpty && survey(rule).unsurePorts == [80] && survey(rule).unaskablePorts.isEmpty)
  }

  @Test(arguments: ["-p tcp -m length --length 40:100 -j REJECT", "-p tcp --dport 80 -j TARPIT"])
  func `that are not understood are neither good nor bad, and the probes go on`(rule: String) {
    #expect(survey(rule).drops.isEmpty && survey(rule).unknown == [web] && survey(rule).unsurePorts.isEmpty)
    #expect(survey("-p tcp --dport 80 -j ACCEPT", rule).unknown.isEmpty)
  }

  @Test func `are no fault on a standby once its hook has removed them`() {
    let (closed, other) = (survey("-p tcp --dport 80 -j REJECT"), survey("-p tcp --dport 80 -j DROP"))
    var ports = HookedPorts()
    func isCleared(_ rules: FirewallSurvey, isHeld: Bool, at time: Int64, hooked: Set<String> = ["web"]) -> Bool {
      ports.note(rules, hooked: hooked, held: isHeld ? ["web"] : [], now: second(time))
      return ports.ports == [web]
    }
    #expect(!isCleared(closed, isHeld: false, at: 0))
    #expect(!isCleared(survey(), isHeld: true, at: 3))
    #expect(isCleared(closed, isHeld: false, at: 100))
    #expect(!isCleared(other, isHeld: false, at: 101))
    #expect(isCleared(closed, isHeld: false, at: 102))
    // The hook has failed on this holder.
    #expect(!isCleared(closed, isHeld: true, at: 130))
    #expect(!isCleared(closed, isHeld: false, at: 131, hooked: []))
    ports.beginTrial(of: "web", now: second(140))
    #expect(isCleared(closed, isHeld: false, at: 141) && !isCleared(closed, isHeld: true, at: 160))
  }

  @Test func `that admit only certain clients leave the port to the probes`() {
    let tight = survey("-s 198.51.100.7/32 -j ACCEPT", policy: "DROP")
    #expect(tight.drops.isEmpty && tight.admitted.isEmpty && tight.unsurePorts.isEmpty)
  }

  @Test func `that drop a peer's replies keep this node from probing it`() {
    #expect(survey("-s 192.0.2.12/32 -j DROP").unaskablePorts == [n2: [80]])
  }

  @Test func `say nothing of a container's published port`() {
    #expect(
      survey(policy: "DROP", nat: "-A PREROUTING -p tcp --dport 80 -j DNAT --to-destination 198.51.100.2:80").drops
        .isEmpty)
  }

  @Test func `count only where they differ from another member's, and go on counting without it`() {
    func sights(_ dropped: [NodeName: [VIPPort]]) -> [NodeName: NetworkSights] {
      dropped.mapValues {
        var one = NetworkSights()
        (one.droppedPorts, one.admittedPorts) = ($0, $0.isEmpty ? [web] : [])
        return one
      }
    }
    var ports = DroppedPorts()
    let steps: [[NodeName: [VIPPort]]] = [
      [n1: [web]], [n1: [web], n2: [web]], [n1: [web], n2: []], [n1: [web], n2: []], [n1: [web]],
      [n1: [web], n2: [web]],
    ]
    let found = steps.enumerated().map { index, step in
      ports.note(sights(step), alike: [n1, n2], now: second(Int64(index) * 5))
      return ports.drops == [n1: [web]]
    }
    #expect(found == [false, false, false, true, true, false])
  }
}

@Suite struct `The pause after a slow read of the rules` {
  @Test func `ends once, when the member loses all others`() {
    let (before, after) = (2, 3)
    var schedule = FirewallSchedule<Int>()
    func isDue(_ version: Int, isAlone: Bool, at time: Int64) -> Bool {
      schedule.note(isAlone: isAlone, now: second(time))
      return schedule.isDue(version, isExact: true, now: second(time))
    }
    schedule.noteRead(before, began: second(0), now: second(1))
    #expect(!isDue(after, isAlone: false, at: 2) && !isDue(after, isAlone: false, at: 5))
    #expect(isDue(after, isAlone: true, at: 6))
    schedule.noteRead(after, began: second(6), now: second(7))
    #expect(!isDue(before, isAlone: true, at: 8) && !isDue(before, isAlone: false, at: 12))
    #expect(isDue(before, isAlone: false, at: 26))
  }
}

@Suite struct `A port of the user's program` {
  private let panel = Endpoint(address: vip, port: 9090)

  @Test func `counts after several clients, unless the VIP names others`() {
    for (named, counts) in [([:], [0, 0, 1]), ([vip: [80]], [0, 0, 0]), ([vip: [9090]], [1, 1, 1])]
      as [([IPAddress: Set<UInt16>], [Int])]
    {
      var ports = ServedPorts()
      ports.listening = [80, 9090]
      let found = (Int64(0)..<3).map {
        ports.note([panel], named: named, now: second($0))
        return ports.acceptedAt.count
      }
      #expect(found == counts)
    }
  }

  @Test func `has the protocols on which its service last listened`() {
    let (udp, end) = (VIPPort("web", vip, TransportPort(80, isUDP: true)), Endpoint(address: vip, port: 80))
    let steps: [(open: Set<VIPPort>, known: Set<TransportPort>?)] = [
      ([], nil), ([web], [web.port]), ([], [web.port]), ([web, udp], [web.port, udp.port]), ([udp], [udp.port]),
    ]
    var ports = ServicePorts()
    for step in steps {
      ports.note(open: step.open, among: [web, udp])
      #expect(ports[end] == step.known)
    }
    ports.note(open: [udp], among: [])
    #expect(ports[end] == nil)
  }

  @Test func `may be IPv6-only, except at an IPv4 VIP`() {
    func isMet(_ kind: Requirement.Kind, ipv6Only: Set<UInt64>) -> Bool {
      var requirement = PortRequirement(kind)
      return requirement.answer(sockets: [1: .anyV6], ipv6Only: ipv6Only, own: [:], held: [], now: second(0)).met
    }
    #expect(isMet(.portAtVIP(web.port, addresses: [vip], interface: "eth0"), ipv6Only: []))
    #expect(!isMet(.portAtVIP(web.port, addresses: [vip], interface: "eth0"), ipv6Only: [1]))
    #expect(isMet(.portAtVIP(web.port, addresses: [IPAddress("2001:db8::100")!], interface: "eth0"), ipv6Only: [1]))
    #expect(isMet(.port(web.port), ipv6Only: [1]))
  }

  @Test func `must be on the VIP's interface, and at the VIP once this node has it`() {
    var requirement = PortRequirement(.portAtVIP(TransportPort(53, isUDP: true), addresses: [vip], interface: "eth0"))
    let guests = IPAddress("203.0.113.1")!
    func isMet(_ binds: [IPAddress], holds: Bool, at time: Int64, firstInode: UInt64 = 1) -> Bool {
      let networks = ["eth0": [AddressPrefix(address: own, length: 24)!]]
      let sockets = Dictionary(uniqueKeysWithValues: zip(firstInode..., binds))
      return requirement.answer(sockets: sockets, own: networks, held: holds ? [vip] : [], now: second(time)).met
    }
    #expect(!isMet([guests], holds: false, at: 0))
    #expect(isMet([own, guests], holds: false, at: 1))
    #expect(isMet([own], holds: true, at: 2))
    #expect(!isMet([own], holds: true, at: 12))
    #expect(!isMet([own], holds: false, at: 13))
    #expect(isMet([own], holds: false, at: 13, firstInode: 9))
    #expect(isMet([.anyV4], holds: true, at: 14))
  }
}
