// A member stops hearing its peer, and grades itself by its own firewall's rules.

import Control
import Findings
import Grading
import Primitives
import Testing

private let names: [NodeName] = ["n1", "n2"].compactMap { NodeName($0) }

private struct Member {
  enum Rules { case open, onlyPorts, closed }

  var checks: MemberChecks
  private var view: CheckView = CheckView(now: Instant(nanoseconds: 0) + .seconds(10_000))

  init(ports: [UInt16], paths: PathsMode = .act) {
    let address: AddressPrefix? = AddressPrefix(address: IPAddress(v4: 0xc000_0264), length: 24)
    let vip: VIPConfiguration = VIPConfiguration(
      name: "web", addresses: [address].compactMap(\.self), interface: "eth0", prefer: names, failback: .never,
      requires: ports.map { Requirement(.port(TransportPort($0))) }, announce: .seconds(60))
    let members: [MemberConfiguration] = names.enumerated().map {
      MemberConfiguration(name: $1, addresses: [IPAddress(v4: 0xc000_020b + UInt32($0))], role: .voter)
    }
    let cluster: ElectorConfiguration = ElectorConfiguration(
      clusterName: "test", node: names[0], interfaces: ["eth0"], transport: .unicast,
      group: Endpoint(address: .anyV4, port: 7076), keys: [], heartbeat: .seconds(5), deadAfter: 3,
      aloneAfter: .seconds(1), members: members, vips: [vip], digest: 1)
    checks = MemberChecks(CheckPlan(cluster: cluster, paths: paths))
    _ = facts(peer: .alive, reading: .open)
  }

  /// After two seconds, in which the peer sends no report. Without `rules`, the collector is late.
  mutating func facts(peer: MemberStatus.State, reading rules: Rules?) -> CheckFacts {
    let members: [MemberStatus] = zip(names, [.alive, peer]).map {
      MemberStatus(
        name: $0, state: $1, draining: false, roundTrip: nil, lossIn: nil, lossOut: nil, lastHeardAgo: nil,
        configurationDigest: 1, intentsDigest: nil, softwareVersion: nil)
    }
    view.elector = ElectorStatus(
      vips: [], members: members, dropped: [:], worstStall: .zero, detectionTime: .seconds(15), warnings: [])
    if let rules { read(rules) }
    var facts: CheckFacts?
    for _ in 0..<2 {
      view.now = view.now + .seconds(1)
      let step: MemberChecks.Step = checks.step(view, arrivals: Arrivals())
      (view.sights[names[0]], facts) = (step.report, step.facts["web"])
    }
    return facts ?? CheckFacts()
  }

  private mutating func read(_ rules: Rules) {
    var survey: FirewallSurvey = FirewallSurvey(checks.firewallQuestion(view, uplinks: []) { _ in [] })
    for port in survey.question.targets.map(\.port) {
      if rules == .closed { survey.drops[port] = true } else { survey.admitted.insert(port) }
    }
    if rules != .open { survey.closedVIPs = Set(survey.question.isolation?.entrances.map(\.vip) ?? []) }
    (checks.host.survey, checks.host.knowsAllRules) = (survey, true)
  }
}

@Suite struct `A member that stops hearing its peer` {
  /// The peer's reports expire long before slow heartbeats make it dead.
  @Test func `remembers its open ports while the peer is suspect`() {
    var member: Member = Member(ports: [80])
    #expect(member.facts(peer: .suspect, reading: .closed).faults[.ports] != nil)
    #expect(member.facts(peer: .dead, reading: .closed).faults[.ports] != nil)
  }

  @Test func `finds no fault in a port that it has always dropped`() {
    var member: Member = Member(ports: [80])
    _ = member.facts(peer: .alive, reading: .closed)
    #expect(member.facts(peer: .suspect, reading: .closed).faults.isEmpty)
  }

  @Test(arguments: [[], [80]] as [[UInt16]])
  func `fails the check of its input from the read of its rules until it hears again`(ports: [UInt16]) {
    var member: Member = Member(ports: ports)
    #expect(member.facts(peer: .dead, reading: nil).good.contains(.input))
    let closed: CheckFacts = member.facts(peer: .dead, reading: .closed)
    #expect(closed.faults[.input] != nil && closed.advisory.contains(.input))
    let repaired: CheckFacts = member.facts(peer: .alive, reading: nil)
    #expect(repaired.faults[.input] == nil && repaired.good.contains(.input))
  }

  @Test func `neither passes nor fails that check if its rules admit clients`() {
    for rules: Member.Rules in [.open, .onlyPorts] {
      var member: Member = Member(ports: [80])
      let facts: CheckFacts = member.facts(peer: .dead, reading: rules)
      #expect(facts.faults.isEmpty && !facts.good.contains(.input))
    }
  }

  @Test func `lets no holder wait for its verdict if the checks are off`() {
    var member: Member = Member(ports: [], paths: .off)
    #expect(!member.facts(peer: .dead, reading: nil).good.contains(.input))
  }
}
