// The published placement against the real election. In each round the standbys get known troubles, and then the holder changes.
//
// NAMED     each member publishes the reason that belongs to a standby's trouble, and none for a healthy standby.
// MOVABLE   the holder's elector accepts a move exactly if the placement has no obstacle.
// FORETOLD  the published successor takes over from a holder that fails or is drained.
// AWAITED   a stop waits for a standby that has just restarted, and does not wait if no member can come.

internal import ClusterNode
internal import Control
internal import Election
internal import Findings
internal import Fitness
internal import Primitives

package struct PlacementSimulation: ~Copyable {
  package struct Outcome: Sendable {
    package let violation: String?
    package let log: [String]
    /// By the code of a reason: so often a member has published it, and was right.
    package let counts: [String: Int]
  }

  private enum Trouble: CaseIterable {
    case off, drained, failsRequirement, failsStrictRequirement, failsCheck, noCarrier, unlinked, otherAddresses
  }

  private static let roundCount: Int = 3
  /// After this time the peers hear a restarted member, and it is still starting.
  private static let restartTime: TimeSpan = .milliseconds(200)

  private var random: SeededRandom
  private var cluster: FitnessCluster
  private var troubles: [Int: Trouble] = [:]
  private var starting: Int?
  private var holder: Int = 0
  private var counts: [String: Int] = [:]
  private var violation: String?

  package static func run(seed: UInt64, fault: PlacementFault? = nil) -> Outcome {
    var simulation: PlacementSimulation = PlacementSimulation(seed: seed, fault: fault)
    for _ in 0..<roundCount where simulation.violation == nil { simulation.round() }
    if simulation.violation == nil { simulation.stopHolder() }
    return Outcome(
      violation: simulation.violation.map { "seed \(seed): \($0)" }, log: simulation.cluster.log,
      counts: simulation.counts)
  }

  private init(seed: UInt64, fault: PlacementFault?) {
    var random: SeededRandom = SeededRandom(seed: ~seed)
    let count: Int = 2 + Int(random.below(4))
    cluster = FitnessCluster(
      count: count, failback: .never, needsLease: count > 2 && random.chance(1, in: 3), random: &random)
    cluster.planted = fault
    self.random = random
  }

  private var hosts: Range<Int> { 0..<cluster.count }
  private var standbys: [Int] { hosts.filter { $0 != holder } }
  /// Some member must pass on the holder's heartbeats, or an unlinked standby would be cut off.
  private var witnesses: [Int] {
    standbys.filter { troubles[$0] != .off && troubles[$0] != .unlinked && $0 != starting }
  }

  private func isMajority(_ count: Int) -> Bool { !cluster.needsLease || 2 * count > cluster.count }

  // MARK: Troubles

  private mutating func round() {
    repair()
    for host in standbys.shuffled(using: &random) where random.chance(1, in: 2) {
      strike(host, Trouble.allCases.shuffled(using: &random)[0])
    }
    pass(.seconds(2))
    expectReasons()
    switch random.below(5) {
    case 0: move()
    case 1: replaceHolder(byDrain: true)
    case 2: replaceHolder(byDrain: false)
    case 3: shareFault()
    default: restartStandby()
    }
  }

  private mutating func strike(_ host: Int, _ trouble: Trouble) {
    troubles[host] = trouble
    // The holder must keep the VIP.
    guard isMajority(witnesses.count + 1), !witnesses.isEmpty || !troubles.values.contains(.unlinked) else {
      return troubles[host] = nil
    }
    cluster.note("n\(host + 1): \(trouble)")
    switch trouble {
    case .off: cluster.off.insert(host)
    case .drained: cluster.command(host, .draining(true))
    case .failsRequirement: report(host, .unmet(strict: false))
    case .failsStrictRequirement: report(host, .unmet(strict: true))
    case .failsCheck: report(host, isPoolDown: true)
    case .noCarrier: cluster.command(host, .vipCarrier(VIPIndex(0), up: false))
    case .unlinked:
      cluster.cuts.formUnion(
        [[[host, holder]], [[holder, host]], [[host, holder], [holder, host]]][Int(random.below(3))])
    case .otherAddresses: cluster.reload(host, hasOtherAddresses: true)
    }
  }

  private mutating func report(_ host: Int, _ verdict: RequirementVerdict = .met, isPoolDown: Bool = false) {
    var results: CheckResults = CheckResults(good: .requirements)
    if case .unmet = verdict { results.bad = .requirement(0) }
    let status: ElectorStatus = cluster.report(of: host).status
    results.add(FitnessCollectors.lastingFacts(of: host, isPoolDown: isPoolDown, among: cluster.names, status))
    cluster.command(host, .checks(VIPIndex(0), results))
    cluster.command(host, .requirements(VIPIndex(0), verdict))
  }

  private mutating func repair() {
    cluster.note("repair")
    (troubles, starting, cluster.cuts) = ([:], nil, [])
    for host in hosts {
      if cluster.off.contains(host) { cluster.restart(host, random: &random) }
      cluster.reload(host, hasOtherAddresses: false)
      cluster.command(host, .draining(false))
      cluster.command(host, .vipCarrier(VIPIndex(0), up: true))
      report(host)
    }
    pass(.seconds(4))
    expect(cluster.responders.count == 1, "SERVED: \(cluster.responders.map { "n\($0 + 1)" }) respond")
    holder = cluster.responders.first ?? 0
  }

  private mutating func restartStandby() {
    // Its vote does not count for a moment.
    guard !cluster.needsLease, witnesses.count > 1 || !troubles.values.contains(.unlinked),
      let host: Int = witnesses.shuffled(using: &random).first
    else { return }
    (troubles[host], starting) = (nil, host)
    cluster.restart(host, random: &random)
    pass(Self.restartTime)
    expectReasons()
  }

  /// The holder and the healthy standbys fail one requirement together, so a last resort may be next.
  private mutating func shareFault() {
    cluster.note("all healthy members fail a requirement")
    for host in hosts where troubles[host] == nil { report(host, .unmet(strict: false)) }
    pass(.seconds(2))
    if cluster.responders == [holder] { replaceHolder(byDrain: random.chance(1, in: 2)) }
  }

  // MARK: Invariants

  /// The holder cannot tell an unlinked voter from a deaf one, so it must not count on that vote.
  private func seesMajority(_ viewer: Int) -> Bool {
    isMajority(standbys.count { troubles[$0] != .off && (viewer != holder || troubles[$0] != .unlinked) })
  }

  /// The reason that belongs to the standby's trouble.
  private func moveObstacle(of host: Int) -> Placement.Reason? {
    if host == starting { return .starting }
    switch troubles[host] {
    case .off: return .unreachable
    case .drained: return .drained
    case .failsRequirement, .failsStrictRequirement: return .requirements
    case .failsCheck: return .beaten
    case .noCarrier: return .ineligible
    case .unlinked: return .unlinked
    case .otherAddresses: return .otherAddresses
    case nil: return nil
    }
  }

  /// A standby that gets no planned handover may still take over from a failed holder.
  private func exclusion(of host: Int, at viewer: Int) -> Placement.Reason? {
    if let reason: Placement.Reason = moveObstacle(of: host), ![.unlinked, .otherAddresses].contains(reason) {
      return reason
    }
    return seesMajority(viewer) ? nil : .noMajority
  }

  private mutating func expectReasons() {
    for viewer in [holder] + witnesses {
      let placement: Placement = cluster.placement(at: viewer)
      expect(placement.holder == cluster.names[holder], "NAMED: n\(viewer + 1) does not name the holder")
      for host in standbys {
        let one: Contender? = placement[cluster.names[host]]
        expect(one?.moveObstacle, toBe: moveObstacle(of: host), of: host, at: viewer)
        expect(one.flatMap(placement.exclusion), toBe: exclusion(of: host, at: viewer), of: host, at: viewer)
      }
    }
  }

  private mutating func expect(_ named: Placement.Reason?, toBe truth: Placement.Reason?, of host: Int, at viewer: Int)
  {
    if let named, named == truth { counts[named.rawValue, default: 0] += 1 }
    expect(
      named == truth,
      "NAMED: n\(viewer + 1) gives n\(host + 1) the reason \(named?.rawValue ?? "none"), and not \(truth?.rawValue ?? "none")"
    )
  }

  private mutating func move() {
    let (target, viewer): (Int, Int) = (
      standbys.shuffled(using: &random)[0], ([holder] + witnesses).shuffled(using: &random)[0]
    )
    let obstacle: Placement.Reason? = cluster.placement(at: viewer)[cluster.names[target]]?.moveObstacle
    cluster.move(from: holder, to: target)
    pass(.seconds(2))
    expect(
      cluster.responders == [obstacle == nil ? target : holder],
      "MOVABLE: \(cluster.responders.map { "n\($0 + 1)" }) respond, with the obstacle \(obstacle?.rawValue ?? "none")")
  }

  private mutating func replaceHolder(byDrain isDrain: Bool) {
    let viewers: [Int] = witnesses + (isDrain || seesMajority(holder) ? [holder] : [])
    let viewer: Int = viewers.shuffled(using: &random)[0]
    let (placement, before): (Placement, Int) = (cluster.placement(at: viewer), cluster.gainCount)
    let named: NodeName? = isDrain ? placement.relief : placement.successors.first
    cluster.note("n\(holder + 1) \(isDrain ? "is drained" : "fails")")
    if isDrain { cluster.command(holder, .draining(true)) } else { cluster.off.insert(holder) }
    for _ in 0..<6 where cluster.gainCount == before { pass(.seconds(1)) }
    let taker: NodeName? = cluster.takers.dropFirst(before).first.map { cluster.names[$0] }
    expect(
      taker == named,
      "FORETOLD: \(taker?.text ?? "nobody") took over, and n\(viewer + 1) named \(named?.text ?? "nobody")")
  }

  // MARK: The wait before a stop

  /// As in a rolling restart: all standbys are off or drained, unless one has just restarted and gets its first results late.
  private mutating func stopHolder() {
    repair()
    for host in standbys { strike(host, random.chance(1, in: 2) && !cluster.needsLease ? .off : .drained) }
    pass(.seconds(1))
    let isSteered: Bool = random.chance(1, in: 2)
    let late: Int? = cluster.needsLease || random.chance(1, in: 3) ? nil : standbys[0]
    if let late { cluster.restart(late, random: &random) }
    pass(Self.restartTime)
    cluster.note("n\(holder + 1) stops, with \(isSteered ? "a steered VIP" : "a direct listener")")
    let (began, node): (Instant, NodeName) = (cluster.now, cluster.names[holder])
    var resultsAt: Instant = began + .milliseconds(Int64(random.below(isSteered ? 900 : 7_000)))
    var wait: StopWait = isSteered ? .ofSteering(now: began) : .ofDirectListeners(now: began)
    if isSteered { cluster.command(holder, .draining(true)) }
    while true {
      let served: [Placement] = cluster.responders.contains(holder) ? [cluster.placement(at: holder)] : []
      let waits: Bool =
        isSteered
        ? wait.continues(whileServing: served, at: node, now: cluster.now)
        : wait.continues(untilStandbysOf: served, at: node, now: cluster.now)
      guard waits, violation == nil else { break }
      pass(.milliseconds(100))
      if let late, cluster.now >= resultsAt {
        report(late)
        resultsAt = .distantFuture
      }
    }
    let waited: TimeSpan = cluster.now - began
    cluster.command(holder, .shutdown(quieten: false))
    pass(.milliseconds(200))
    if let late {
      expect(cluster.responders == [late], "AWAITED: the stop has not waited for n\(late + 1)")
    } else {
      expect(waited <= .seconds(isSteered ? 0 : 1), "AWAITED: the stop has waited \(waited.milliseconds) ms for nobody")
    }
  }

  private mutating func expect(_ holds: Bool, _ message: String) {
    if !holds, violation == nil { violation = message }
  }

  private mutating func pass(_ time: TimeSpan) {
    let end: Instant = cluster.now + time
    while cluster.now < end, violation == nil { cluster.advance() }
  }
}
