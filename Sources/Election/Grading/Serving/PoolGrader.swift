// Grades this node's reach of its pools. A pool that no member reaches has failed itself, and says nothing about this node.

internal import Control
internal import Findings
internal import Fitness
internal import Primitives

struct PoolGrader: Sendable {
  /// Reports lag behind the checks.
  private static let shortestDelay: TimeSpan = .seconds(4)
  /// A check that began while this node was cut off may fail afterwards.
  private static let checkLag: TimeSpan = .seconds(3)

  /// All servers are down, by checks or by failed requests.
  private var down: OwnFaults = OwnFaults()
  private var failingChecks: OwnFaults = OwnFaults()
  /// It keeps its value while no other member reports.
  private var liveElsewhere: Set<String> = []
  /// Those of `liveElsewhere` that have no usable server here.
  private var lostHere: Set<String> = []
  private var everLive: Set<String> = []
  /// The pools that have had a server since this node last found them down as a standby.
  private var proven: Set<String> = []
  private var lostWhileAlone: Set<String> = []
  private var aloneUntil: Instant = Instant(nanoseconds: .min)
  private var isAlone: Bool = false
  private var hasHeardReport: Bool = false
  /// The pools that have been down since this node's start, until another member's first report arrives.
  private var neverReached: Set<String> = []

  /// A node whose VIPs all have `serve: all` counts as a standby, because their moves cost nothing.
  mutating func follow(_ pools: [PoolStatus], others: [ServingState], isStandby: Bool, isAlone: Bool, now: Instant) {
    let reported: Set<String> = Set(others.flatMap(\.livePools))
    let dead: [PoolStatus] = pools.filter { !$0.servers.isEmpty && $0.servers.allSatisfy { $0.state == .down } }
    let deadNames: Set<String> = Set(dead.map(\.name))
    let unchecked: [String] = dead.filter { $0.servers.allSatisfy { $0.passedAt == nil } }.map(\.name)
    // A pause of the reports starts no fault, and ends none.
    down.follow(failing: deadNames, passingElsewhere: others.isEmpty ? down.lasting(now: now) : reported, now: now)
    failingChecks.follow(failing: Set(unchecked), passingElsewhere: reported, now: now)
    if !others.isEmpty { liveElsewhere = reported }
    let live: Set<String> = Set(ServingState.live(among: pools))
    lostHere = liveElsewhere.subtracting(live)
    everLive = everLive.union(live).intersection(pools.map(\.name))
    proven = proven.subtracting(isStandby ? deadNames : []).union(live).intersection(everLive)
    if isAlone { aloneUntil = now + Self.checkLag }
    lostWhileAlone = (now < aloneUntil ? deadNames : lostWhileAlone.intersection(deadNames)).intersection(liveElsewhere)
    self.isAlone = isAlone
    hasHeardReport = hasHeardReport || !others.isEmpty
    neverReached = hasHeardReport ? [] : deadNames.subtracting(everLive)
  }

  /// See `ServingState.gap`. `shared` has the pools whose servers are the same machines for every member.
  func gap(shared: Set<String>, now: Instant) -> String? {
    down.lasting(.zero, now: now).subtracting(proven).intersection(shared).min().map(Self.cause)
  }

  func grade(
    _ vip: VIPConfiguration, isHeld: Bool, _ plan: CheckPlan, now: Instant,
    into facts: inout CheckFacts
  ) {
    // Heartbeats arrive before the first report, and would bring this node a share that it cannot serve.
    // A holder that hears others waits for the report, because their servers may be down too.
    if vip.servers == .all, !neverReached.isEmpty, !isHeld || isAlone,
      plan.cluster.members.contains(where: { $0.role == .voter && $0.name != plan.node }),
      let pool: String = neverReached.intersection(plan.served.reached(at: vip)).min()
    {
      return facts.faults[.pools] = Self.cause(pool)
    }
    let lacking: Set<String> = lostHere.intersection(plan.served.reached(at: vip)).intersection(plan.served.shared)
    guard !lacking.isEmpty else { return facts.good.formUnion(.pools) }
    // Failed requests eject servers only on the holder, and would do so on the next holder too.
    var faulty: Set<String> = down.lasting(now: now).subtracting(vip.servers == .all ? [] : proven)
    if vip.servers == .all {
      // A member that starts or returns would fail its share of the clients during the delay.
      faulty.formUnion(lostWhileAlone.union(isHeld ? [] : down.lasting(.zero, now: now).subtracting(everLive)))
    }
    for pool in plan.balancer?.pools ?? [] where plan.paths == .act && lacking.contains(pool.name) {
      // By then the other members have checked again, and would have found a fault of the servers too.
      // This node has checked again as well, and would have found their recovery.
      let delay: TimeSpan = max(Self.shortestDelay, max(pool.check.every * 2, pool.check.down) + pool.check.timeout)
      if failingChecks.hasLasted(pool.name, for: delay, now: now) { faulty.insert(pool.name) }
    }
    facts.faults[.pools] = faulty.intersection(lacking).min().map(Self.cause)
  }

  private static func cause(_ pool: String) -> String { "it cannot reach any server of pool \(pool)" }
}
