// The main thread's part of ejection: in each round it gives the workers' samples to the rule, and carries out the findings.

internal import Balancing
internal import Control
internal import Health
internal import Kernel
internal import Primitives
internal import Synchronization

struct EjectionWatch {
  private static let longestRound: TimeSpan = .seconds(1)
  /// A failure ends a round early, but a storm of them must not keep the main thread from its checks.
  private static let shortestRound: TimeSpan = .milliseconds(50)
  /// With thousands of servers, early rounds take at most one part in this many of the thread's time.
  private static let costFactor: Int64 = 20

  /// Only those that are not idle.
  var pools: [String: PoolJudge] = [:]
  /// Their comparisons may have a control request to make.
  var due: Set<ControlProbes.Suspect> = []
  private var splits: SplitWatch = SplitWatch()
  private(set) var last: EjectionRound = EjectionRound(now: Instant(nanoseconds: 0))
  private var isHurried: Bool = false
  private var earliest: Instant = Instant(nanoseconds: 0)
  private var nextSearch: Instant = Instant(nanoseconds: 0)

  func nextRound(_ shared: SharedState) -> Instant {
    let isUrgent: Bool = isHurried || shared.hasNewFailures.pointee.load(ordering: .relaxed)
    return max(earliest, isUrgent ? last.now : min(last.now + Self.longestRound, last.nextReturn))
  }

  /// Servers have changed, which may end an ejection.
  mutating func noteChange() { isHurried = isHurried || last.nextReturn != .distantFuture }

  /// A proof takes several requests, which limits its rate, so its round need not wait.
  mutating func noteProof() { (isHurried, earliest) = (true, last.now) }

  mutating func judge(_ plane: DataPlane, _ registry: inout ServerRegistry, now: Instant) {
    var round: EjectionRound = EjectionRound(now: now)
    let began: Instant = Clock.monotonic
    isHurried = false
    _ = plane.shared.hasNewFailures.pointee.exchange(false, ordering: .acquiringAndReleasing)
    var before: [String: PoolJudge] = exchange(&pools, with: [:])
    var silent: Set<Int> = []
    for (place, slots) in plane.layout.servers.enumerated() {
      let servers: [PoolJudge.Server] = slots.map { registry.takeTraffic($0, plane, now: now) }
      let name: String = plane.configuration.pools[place].name
      var isInOutage: Bool = false
      let isActive: Bool = servers.contains {
        $0.member.sample.seen != 0 || $0.member.failsToConnect || $0.counts.isTroubled
      }
      if var pool = before.removeValue(forKey: name) ?? (isActive ? PoolJudge() : nil) {
        judge(&pool, at: place, servers, plane, registry, &round)
        let members: [EjectionGroup.Member] = servers.map(\.member)
        for (slot, member) in zip(slots, members) {
          round.carryOut(pool.group, member, on: slot, plane, &registry)
          guard !pool.comparisons.isEmpty, let comparison = pool.comparisons[member.identity] else { continue }
          due.insert(ControlProbes.Suspect(slot: slot, identity: member.identity))
          if comparison.needsRequest(now: now) { silent.insert(slot) }
        }
        let hasAffinity: Bool = plane.configuration.pools[place].affinity != .none
        for (slot, isUnresponsive) in zip(slots, pool.group.unresponsive(members, hasAffinity: hasAffinity)) {
          (plane.shared.serverLoads + slot).pointee.isUnresponsive.store(isUnresponsive, ordering: .relaxed)
        }
        isInOutage = pool.errors.share != nil || pool.group.isInOutage(members)
        if !pool.isIdle { pools[name] = pool }
      }
      plane.shared.outages[plane.layout.pools[place]].store(isInOutage, ordering: .relaxed)
    }
    // The search passes all of a worker's connections, so hurried rounds do not repeat it.
    if !silent.isEmpty, now >= nextSearch {
      for mailbox in plane.mailboxes { mailbox.post(.offerWaitingRequests(silent)) }
      nextSearch = now + Self.longestRound / 2
    }
    splits.judge(plane, registry, pools, &round)
    last = round
    earliest = now + min(max(Self.shortestRound, (Clock.monotonic - began) * Self.costFactor), Self.longestRound)
  }

  private func judge(
    _ watched: inout PoolJudge, at place: Int, _ servers: [PoolJudge.Server], _ plane: DataPlane,
    _ registry: ServerRegistry, _ round: inout EjectionRound
  ) {
    let pool: PoolConfiguration = plane.configuration.pools[place]
    let isTroubled: Bool = !watched.group.findings.isEmpty || servers.contains(where: \.member.failsToConnect)
    watched.group.isReplaceable = isTroubled && registry.hasLargerSide(pool.name, plane.configuration.listeners)
    watched.group.hasLikeRequests = pool.hasComparableServers
    watched.judge(servers, window: pool.errorWindow, now: round.now)
    if pool.isDetour { return }
    if let share = watched.errors.share {
      round.add(.pool, of: pool.name, "pool \(pool.name) fails \(share.percent)% of its requests")
    } else if let share = watched.lasting.share {
      round.add(
        .pool, of: pool.name,
        "pool \(pool.name) has failed or left unanswered \(share.percent)% of its requests for a minute")
    }
  }
}

extension DataPlane {
  func sample(_ take: (WorkerCounters) -> ResponseSample) -> ResponseSample {
    counters.reduce(into: ResponseSample()) { $0.merge(take($1)) }
  }
}

extension RegisteredServer {
  /// Mutating, so that the compiler does not copy the whole server out of its array.
  mutating func member(_ sample: ResponseSample) -> EjectionGroup.Member {
    let works: Bool = !isSilent && configuration.hasAddress && health.verdict == .up && administration != .maint
    var member: EjectionGroup.Member = EjectionGroup.Member(
      identity: traffic.identity,
      role: !works ? .absent : administration == .ready && configuration.weight > 0 ? .serving : .resting,
      weight: 1, settings: traffic.settings, sample: sample)
    member.isBackup = configuration.isBackup
    return member
  }

  var takesClients: Bool { availability == .up && configuration.weight > 0 }
}

extension ServerRegistry {
  /// Takes the workers' counts of one server.
  fileprivate mutating func takeTraffic(_ slot: Int, _ plane: DataPlane, now: Instant) -> PoolJudge.Server {
    let load: UnsafeMutablePointer<ServerLoad> = plane.shared.serverLoads + slot
    var (last, unanswered): (ServerFailure?, UInt64) = (nil, 0)
    var counts: PoolJudge.Counts = PoolJudge.Counts()
    if load.pointee.lastFailure.load(ordering: .relaxed) != 0 {
      last = ServerFailure(
        rawValue: UInt8(truncatingIfNeeded: load.pointee.lastFailure.exchange(0, ordering: .acquiring)))
      unanswered = load.pointee.unansweredClients.exchange(0, ordering: .relaxed)
      counts.failures = Int(load.pointee.failedRequests.exchange(0, ordering: .relaxed))
      counts.failedClients = load.pointee.failedClients.exchange(0, ordering: .relaxed)
    }
    if load.pointee.abandonedRequests.load(ordering: .relaxed) != 0 {
      counts.abandoned = Int(load.pointee.abandonedRequests.exchange(0, ordering: .acquiring))
      counts.abandoningClients = load.pointee.abandoningClients.exchange(0, ordering: .relaxed)
    }
    let requests: UInt64 = plane.counters.reduce(0) { $0 + $1.servers[slot].requests.current }
    let failsToConnect: Bool? = servers[slot]?.takeFailures(
      last: last, unanswered: unanswered, connections: plane.shared.failedConnections(server: slot), requests: requests,
      now: now)
    if last != nil { schedule(slot) }
    let sample: ResponseSample = plane.sample { $0.servers[slot].responses.take() }
    servers[slot]?.traffic.count(requests: requests, hasSuccess: sample.passed != 0, into: &counts, now: now)
    guard var member = servers[slot]?.member(sample) else { preconditionFailure("the layout has registered servers") }
    member.failsToConnect = failsToConnect == true
    return PoolJudge.Server(member: member, counts: counts)
  }

  /// Whether every route to this pool is a split with another healthy pool of at least the same share.
  fileprivate func hasLargerSide(_ pool: String, _ listeners: [ListenerConfiguration]) -> Bool {
    let sides: [String] = listeners.sides(of: pool).filter { side in
      servers.contains { $0?.pool.name == side && $0?.takesClients == true }
    }
    return !sides.isEmpty
      && listeners.flatMap(\.sharesByRoute.values).allSatisfy { shares in
        guard let own = shares.first(where: { $0.pool == pool && $0.weight > 0 }) else { return true }
        return shares.contains { sides.contains($0.pool) && $0.weight >= own.weight }
      }
  }
}

extension PoolConfiguration {
  /// A hash of the URI or of a header sends one broken page or tenant to one server, although all would fail it.
  fileprivate var hasComparableServers: Bool {
    switch balance {
    case .hash(.uri), .hash(.header): affinity == .source
    default: true
    }
  }
}
