// The shipped checks and the real election, in a world of firewalls, outages and clients. Only observations enter the checks.
// A history has a healthy start, its faults, a verdict of `ChecksOracle`, and a repair.

internal import ClusterNode
internal import Control
internal import Election
internal import Findings
internal import Fitness
internal import Grading
internal import Primitives

/// A mistake about one row of the table of evidence, which the simulator plants between the checks and the elector.
package struct ChecksFault: CaseIterable, LosslessStringConvertible, Sendable {
  package static var allCases: [ChecksFault] {
    Evidence.allCases.flatMap { [ChecksFault(row: $0, isNeedless: true), ChecksFault(row: $0, isNeedless: false)] }
  }

  let row: Evidence
  /// The row, on any member, makes the holder hand over. Otherwise it hides the faults of its member's ports, clients and input.
  let isNeedless: Bool

  package var description: String { "\(isNeedless ? "needless" : "missed")-\(row)" }
}

extension ChecksFault {
  package init?(_ name: String) {
    guard let fault: ChecksFault = Self.allCases.first(where: { $0.description == name }) else { return nil }
    self = fault
  }
}

package struct ChecksSimulation: ~Copyable {
  package struct Outcome {
    package let violation: String?
    package let log: [String]
    /// The rows that the history has reached, and the reason if its clients went on failing.
    package let counted: Set<String>
    /// The history and its state at the deadline, as JSON.
    package let story: String
  }

  private static let healthySeconds: Int = 13
  private static let outageDelay: Int = 10
  private static let repairSeconds: Int = 9

  private let story: ChecksStory
  private let planted: ChecksFault?
  private var random: SeededRandom
  private var cluster: ChecksCluster
  private var agents: [ChecksAgent] = []
  private var oracle: ChecksOracle = ChecksOracle()
  /// The agents' clocks run ahead by the quiet hour, which the electors would spend on heartbeats alone.
  private var skipped: TimeSpan = .zero
  private var second: Int = 0
  private var rulesAt: Int?
  private var isJudging: Bool = true
  private var rows: [Set<Evidence>]
  private var badChecks: [Checks]
  private var counted: Set<String> = []
  private var violation: String?

  package static func run(seed: UInt64, fault: ChecksFault? = nil) -> Outcome {
    var simulation: ChecksSimulation = ChecksSimulation(seed: seed, fault: fault)
    simulation.pass(seconds: healthySeconds)
    simulation.strike()
    let state: String = simulation.judge()
    simulation.waitAnHour()
    simulation.repair()
    return Outcome(
      violation: simulation.violation.map { "seed \(seed): \($0)" }, log: simulation.cluster.log,
      counted: simulation.counted, story: "{\"seed\": \(seed), \(simulation.story.json), \(state)}")
  }

  private init(seed: UInt64, fault: ChecksFault?) {
    var random: SeededRandom = SeededRandom(seed: seed)
    let story: ChecksStory = ChecksStory(random: &random)
    var cluster: ChecksCluster = ChecksCluster(story, random: &random)
    cluster.note(story.json)
    let names: [NodeName] = cluster.names
    agents = names.indices.map { ChecksAgent($0, among: names, story, random: &random) }
    (rows, badChecks) = (names.map { _ in [] }, names.map { _ in [] })
    (self.story, self.random, planted) = (story, random, fault)
    self.cluster = cluster
  }

  private mutating func restart(_ host: Int) {
    cluster.restart(host, random: &random)
    agents[host] = ChecksAgent(host, among: cluster.names, story, random: &random)
  }

  private mutating func strike() {
    cluster.note("the rules begin")
    (cluster.world.rules, rulesAt) = (story.rules, second)
    for host in agents.indices { agents[host].noteNewRules() }
    if story.interlude == .boot {
      for host in agents.indices { restart(host) }
      oracle = ChecksOracle()
    } else if story.interlude == .quietHour {
      pass(seconds: 2, hasClients: false)
      skipped = .seconds(3_700)
      pass(seconds: 2, hasClients: false)
    }
    if let outage = story.outage {
      pass(seconds: outage.isLate ? Self.outageDelay : 0)
      cluster.note("n\(outage.member + 1): \(outage.kind)")
      cluster.world.outage = (outage.kind, outage.member)
      if outage.kind == .dropsAll { agents[outage.member].noteNewRules() }
    }
    pass(seconds: ChecksOracle.deadline(of: story))
  }

  /// Returns the state that a lab must reach too.
  private mutating func judge() -> String {
    let world: ChecksWorld = cluster.world
    let living: [ChecksAgent] = agents.filter { !world.has(.powerCut, $0.host) }
    let isOK: Bool = living.allSatisfy { $0.checks.faults.closedPorts.isEmpty && !$0.missesMember }
    guard let holder: Int = oracle.holder else {
      fail("LEAVE: the VIP has no holder")
      return "\"holder\": null"
    }
    let (fails, isVisible): (Bool, Bool) = (world.fails(holder), oracle.failsVisibly(holder, world))
    if fails {
      let excuse: String? = oracle.excuse(for: holder, world)
      if let excuse {
        counted.insert("\(isVisible ? "visible" : "hidden") failure stays: \(excuse)")
      } else {
        fail("LEAVE: n\(holder + 1) keeps the VIP, and fails its clients")
      }
    }
    if world.has(.silent, holder) {
      // A router fails its clients through either network.
      if !story.hasOuterGateway || story.memberCount > 2 { fail("LEAVE: the silent n\(holder + 1) keeps the VIP") }
      counted.insert("hidden failure stays: a pair has no gateway on its silent network")
    }
    if isVisible, isOK {
      if !oracle.mayStayOK(holder, world) { fail("TOLD: clients fail on n\(holder + 1), and the status is OK") }
      let warns: Bool = !agents[holder].checks.warnings.isEmpty
      if !warns, story.interlude != .none, world.failsWeb(holder), story.clientCount > 1,
        world.webFates(on: holder).last != .unseen
      {
        fail("TOLD: strangers fail on n\(holder + 1) without a warning")
      }
      counted.insert("status OK: failures look harmless, \(warns ? "with" : "without") a warning")
    }
    for agent in living {
      for row in agent.checks.evidence where !oracle.isTrue(row, of: agent.host, world) {
        fail("TOLD: n\(agent.host + 1) reports \(row), which is untrue")
      }
      for (host, name) in cluster.names.enumerated()
      where agent.checks.faults.closedPorts[name] != nil && world.outage?.member != host
        && !world.rules.contains(where: { $0.member == host })
      {
        fail("TOLD: n\(agent.host + 1) accuses the healthy \(name)")
      }
    }
    return
      "\"seconds\": \(ChecksOracle.deadline(of: story)), \"holder\": \(holder), \"fails\": \(fails), \"ok\": \(isOK)"
  }

  /// Reports expire, but a member that drops all input must not get the VIP by waiting.
  private mutating func waitAnHour() {
    guard let outage = story.outage, outage.kind == .dropsAll, story.rules.isEmpty, cluster.target != outage.member
    else { return }
    cluster.note("an hour passes")
    (isJudging, skipped) = (false, skipped + .seconds(3_700))
    pass(seconds: Self.outageDelay)
    if cluster.target == outage.member { fail("STAY: after an hour, the deaf n\(outage.member + 1) has the VIP") }
  }

  private mutating func repair() {
    cluster.note("repair")
    isJudging = false
    let off: Int? = agents.indices.first { cluster.world.has(.powerCut, $0) }
    (cluster.world.rules, cluster.world.outage, rulesAt) = ([], nil, nil)
    for host in agents.indices { agents[host].noteNewRules() }
    if let off { restart(off) }
    pass(seconds: Self.repairSeconds)
    let responders: [Int] = cluster.responders()
    if responders != [cluster.target] { fail("LEAVE: after the repair, \(responders.map { "n\($0 + 1)" }) respond") }
  }

  private mutating func fail(_ message: String) { if violation == nil { violation = message } }

  private mutating func pass(seconds: Int, hasClients: Bool = true) {
    for _ in 0..<seconds where violation == nil {
      for tick in 0..<ChecksCluster.ticksPerSecond {
        cluster.advance()
        if tick == 0, second.isMultiple(of: 7) { cluster.letRivalRespond() }
        for host in agents.indices where agents[host].phase == tick && !cluster.world.has(.powerCut, host) {
          playRound(of: host)
        }
      }
      second += 1
      let responders: [Int] = cluster.responders()
      let target: Int? = cluster.target.flatMap { responders.contains($0) ? $0 : nil }
      if hasClients, let target { sendClients(to: target) }
      guard isJudging,
        let message: String = oracle.follow(
          target: target, responderCount: responders.count, rulesAge: second - (rulesAt ?? second), cluster.world)
      else { continue }
      fail(message)
    }
  }

  private mutating func sendClients(to host: Int) {
    let world: ChecksWorld = cluster.world
    for (number, fate) in world.webFates(on: host).enumerated() {
      agents[host].observe(fate, of: ChecksStory.address(ofClient: number), at: .web, story)
    }
    if let fate: ChecksWorld.Fate = world.datagramFate(on: host) {
      agents[host].observe(fate, of: ChecksStory.address(ofClient: 4), at: .udp, story)
    }
    // A scanner resets a connection that opens, so it never completes a handshake.
    let knock: ChecksWorld.Fate = world.fate(at: .helper, from: .scanner, on: host)
    for scanner in knock == .served ? [] : story.scanners {
      agents[host].observe(knock, of: scanner, at: .helper, story)
    }
  }

  private mutating func playRound(of host: Int) {
    let (world, now, name): (ChecksWorld, Instant, NodeName) = (
      cluster.world, cluster.now + skipped, cluster.names[host]
    )
    let status: ElectorStatus = cluster.status(of: host)
    let output: ChecksAgent.Output = agents[host].playRound(status, in: world, now: now)
    for other in agents.indices where other != host && world.isConnected(host) && world.isConnected(other) {
      agents[other].receive(output.report, from: name, now: now)
      for report in output.clientReports { agents[other].hear(report, from: name, now: now) }
    }
    let (found, bad): (Set<Evidence>, Checks) = (agents[host].checks.evidence, output.results["web"]?.bad ?? [])
    if exchange(&rows[host], with: found) != found || badChecks[host] != bad {
      cluster.note("\(name) finds \(found.map { "\($0)" }.sorted()), and fails \(String(bad.rawValue, radix: 16))")
      for row in found { counted.insert("row \(row)") }
      badChecks[host] = bad
    }
    for (slot, vip) in cluster.vips.enumerated() {
      var results: CheckResults = output.results[vip] ?? CheckResults()
      if let planted { plant(planted, into: &results, of: host) }
      cluster.command(host, .checks(VIPIndex(slot), results))
    }
  }

  private func plant(_ fault: ChecksFault, into results: inout CheckResults, of host: Int) {
    if !fault.isNeedless {
      if rows[host].contains(fault.row) { results.bad.subtract([.access, .input]) }
    } else if rows.contains(where: { $0.contains(fault.row) }) {
      results = host == oracle.holder ? CheckResults(bad: .ports) : CheckResults(good: .ports)
    }
  }
}
