// Partial faults under the shipped checks and the real election. A history is a few episodes, each with a repair.
//
// SERVED     exactly one member responds and has announced last, and it is healthy if any member is.
// SETTLED    the VIP then stays.
// SHARED     a fault that all members have moves nothing, and one that follows the VIP moves it once for each standby.
// INCUMBENT  a member that was cut off does not get the VIP by returning.
// UNMOVED    a standby that is deaf for a moment takes neither the VIP nor its clients from the holder.
// FORETOLD   the published successor takes over from a holder that fails or is drained.

internal import ClusterNode
internal import Control
internal import Election
internal import Findings
internal import Fitness
internal import Primitives

package struct FitnessSimulation: ~Copyable {
  private var random: SeededRandom
  private var cluster: FitnessCluster
  private var agents: [FitnessAgent] = []
  /// A member's report reaches the others at once, and never expires.
  private var reports: [NodeName: NetworkSights] = [:]
  private let hasFailback: Bool
  private let planted: FitnessFault?
  private var holdersFaults: Checks = []
  private var violation: String?

  package static func run(seed: UInt64, fault: FitnessFault? = nil) -> (violation: String?, log: [String], count: Int) {
    var simulation: FitnessSimulation = FitnessSimulation(seed: seed, fault: fault)
    simulation.pass(seconds: 10)
    simulation.deafenStandby(seconds: 1 + Int(seed % 4))
    // Each episode has other checks, because a member distrusts its passes for minutes after a relapse.
    let checks: [Checks] = [.link, .route(.v4), .gateway(.v4)].shuffled(using: &simulation.random)
    for check in checks where simulation.violation == nil { simulation.episode(check, isLast: check == checks.last) }
    simulation.loseHolder()
    return (simulation.violation.map { "seed \(seed): \($0)" }, simulation.cluster.log, simulation.cluster.gainCount)
  }

  private init(seed: UInt64, fault: FitnessFault?) {
    var random: SeededRandom = SeededRandom(seed: seed)
    let (count, hasSlowStarter, failsBack): (Int, Bool, Bool) = (
      2 + Int(random.below(4)), random.chance(1, in: 4), random.chance(1, in: 3)
    )
    let names: [NodeName] = FitnessCluster.memberNames(count: count)
    agents = (0..<count).map {
      FitnessAgent($0, among: names, silentRounds: hasSlowStarter && $0 == 0 ? 4 : 0, random: &random)
    }
    cluster = FitnessCluster(count: count, failback: failsBack ? .atOnce : .never, random: &random)
    (self.random, hasFailback, planted) = (random, failsBack, fault)
  }

  private mutating func pick() -> Int { Int(random.below(UInt64(cluster.count))) }

  private mutating func episode(_ check: Checks, isLast: Bool) {
    switch random.below(isLast ? 7 : 4) {
    case 0: strikeAll(check)
    case 1: cutOff()
    case 4: followVIP()
    case 5: loseSessions()
    // The heartbeats of one other member cannot show which end of a link is at fault.
    case 6: strikeSome([check, .steering, cluster.count > 2 ? .uplink : .pools])
    default: strikeSome([check, isLast ? .pools : .requirement(1)])
    }
    repair()
    expectService(by: Array(agents.indices), after: 12)
  }

  private mutating func strikeSome(_ checks: [Checks]) {
    let shared: Checks = random.chance(1, in: 3) ? .requirement(0) : []
    for host in agents.indices {
      agents[host].faults = shared
      for check in checks where random.chance(1, in: 3) { agents[host].faults.insert(check) }
      cluster.note("n\(host + 1) has the faults \(String(agents[host].faults.rawValue, radix: 16))")
    }
    let healthy: [Int] = agents.indices.filter { agents[$0].faults == shared }
    expectService(by: healthy.isEmpty ? Array(agents.indices) : healthy, after: 10)
  }

  private mutating func strikeAll(_ check: Checks) {
    cluster.note("all members have the fault \(String(check.rawValue, radix: 16))")
    let (before, host, hangs): (Int, Int, Bool) = (cluster.gainCount, pick(), random.chance(1, in: 3))
    agents[host].isHung = hangs
    for host in agents.indices { agents[host].faults = check }
    pass(seconds: 12)
    for host in agents.indices { agents[host].faults = [] }
    pass(seconds: 12)
    expect(hasFailback || cluster.gainCount == before, "SHARED: a fault of all members has moved the VIP")
  }

  /// No member is eligible, and those with a BGP session fail a requirement that the others meet.
  private mutating func loseSessions() {
    let connected: [Int] = [pick(), pick()]
    cluster.note("only \(connected.map { "n\($0 + 1)" }) have sessions")
    for host in agents.indices { agents[host].faults = [.bgp, connected.contains(host) ? .requirement(1) : .sessions] }
    expectService(by: connected, after: 5)
  }

  private mutating func followVIP() {
    cluster.note("the holder's port closes")
    let before: Int = cluster.gainCount
    holdersFaults = .ports
    pass(seconds: 50)
    expect(hasFailback || cluster.gainCount - before < cluster.count, "SHARED: the VIP circles")
  }

  private mutating func cutOff() {
    let host: Int = pick()
    (cluster.deaf, cluster.mute) = ([host], random.chance(1, in: 2) ? [host] : [])
    cluster.note("n\(host + 1) is deaf\(cluster.mute.isEmpty ? "" : " and mute")")
    expectService(by: agents.indices.filter { $0 != host }, after: 7)
    let incumbent: Int? = cluster.lastAnnouncer
    repair()
    pass(seconds: 3)
    expect(
      hasFailback || cluster.responders == [incumbent],
      "INCUMBENT: the return of n\(host + 1) has moved the VIP")
  }

  /// As in a firewall's reload, the link still carries frames, so the agent notices nothing.
  private mutating func deafenStandby(seconds: Int) {
    guard let holder: Int = cluster.responders.first else { return }
    let standby: Int = (holder + 1) % cluster.count
    cluster.note("n\(standby + 1) drops all heartbeats")
    cluster.filtered = [standby]
    var (hasKept, ticksAway): (Bool, Int) = (true, 0)
    pass(seconds: seconds) { cluster in
      ticksAway = cluster.lastAnnouncer == holder ? 0 : ticksAway + 1
      hasKept = hasKept && cluster.responders.contains(holder) && ticksAway < 5
    }
    repair()
    pass(seconds: 4) { hasKept = hasKept && $0.responders.contains(holder) }
    expect(hasKept && cluster.responders == [holder], "UNMOVED: the deaf n\(standby + 1) has displaced the holder")
  }

  /// The last episode, among members with lasting and remembered faults.
  private mutating func loseHolder() {
    let checks: [Checks] = [.link, .route(.v4), .pools, .requirement(0), .requirement(1)]
    for host in agents.indices {
      agents[host].faults = Checks(checks.filter { _ in random.chance(1, in: 4) })
    }
    pass(seconds: 14)
    guard let holder: Int = cluster.responders.first else { return }
    let (placement, isDrain, before): (Placement, Bool, Int) = (
      cluster.placement(at: pick()), random.chance(1, in: 3), cluster.gainCount
    )
    var named: NodeName? = isDrain ? placement.relief : placement.successors.first
    cluster.note("n\(holder + 1) \(isDrain ? "is drained" : "fails"), with the faults \(agents.map(\.faults.rawValue))")
    if isDrain { cluster.command(holder, .draining(true)) } else { (cluster.deaf, cluster.mute) = ([holder], [holder]) }
    // A remembered fault can expire while the standbys still wait for heartbeats. They then publish another successor.
    let witness: Int = (holder + 1) % cluster.count
    func remembering(_ placement: Placement) -> Int { placement.contenders.count { $0.grades.remembersFault } }
    pass(seconds: 6) { cluster in
      guard !isDrain, case let later:Placement = cluster.placement(at: witness), later.holder == placement.holder,
        remembering(later) < remembering(placement)
      else { return }
      named = later.successors.first
    }
    let taker: String? = cluster.takers.dropFirst(before).first.map { "n\($0 + 1)" }
    expect(taker == named?.text, "FORETOLD: \(taker ?? "nobody") took over, and not \(named?.text ?? "nobody")")
  }

  private mutating func repair() {
    cluster.note("repair")
    (cluster.deaf, cluster.mute, cluster.filtered, holdersFaults) = ([], [], [], [])
    for host in agents.indices { (agents[host].faults, agents[host].isHung) = ([], false) }
  }

  private mutating func expectService(by hosts: [Int], after seconds: Int) {
    pass(seconds: seconds)
    let before: Int = cluster.gainCount
    // The end of a remembered fault may start a failback at any time.
    for _ in 0..<2 where hasFailback && cluster.responders != [cluster.lastAnnouncer] { pass(seconds: 1) }
    let responders: [Int] = cluster.responders.filter { !cluster.mute.contains($0) }
    expect(
      responders == [cluster.lastAnnouncer] && hosts.contains(responders[0]),
      "SERVED: \(responders.map { "n\($0 + 1)" }) respond, and \(hosts.map { "n\($0 + 1)" }) could serve")
    pass(seconds: 4)
    expect(cluster.gainCount - before <= (hasFailback ? 2 : 0), "SETTLED: the VIP keeps moving")
  }

  private mutating func expect(_ holds: Bool, _ message: String) { if !holds, violation == nil { violation = message } }

  private mutating func pass(seconds: Int, watching watch: (borrowing FitnessCluster) -> Void = { _ in }) {
    for tick in 0..<seconds * FitnessAgent.ticksPerRound where violation == nil {
      cluster.advance()
      watch(cluster)
      for host in agents.indices where agents[host].phase == tick % FitnessAgent.ticksPerRound && !agents[host].isHung {
        let (passing, isDeaf): (Checks, Bool) = (
          cluster.responders.contains(host) ? holdersFaults : [], cluster.deaf.contains(host)
        )
        let (status, now): (ElectorStatus, Instant) = (cluster.report(of: host).status, cluster.now)
        let results: CheckResults = agents[host].round(
          status, reports: &reports, passing: passing, isDeaf: isDeaf, planted: planted, now: now)
        if agents[host].silentRounds > 0 {
          agents[host].silentRounds -= 1
        } else {
          cluster.command(host, .checks(VIPIndex(0), results))
        }
        cluster.command(
          host, .requirements(VIPIndex(0), results.bad.isDisjoint(with: .requirements) ? .met : .unmet(strict: false)))
      }
    }
  }
}
