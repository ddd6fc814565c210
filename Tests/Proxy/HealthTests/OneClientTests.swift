// The rule of ejection beside one client with arbitrary requests, in rounds that failures shorten as they do in the balancer.

import Health
import Primitives
import Testing

private struct Farm {
  struct Request {
    var client: Int
    /// The server of an affinity cookie; nil: the servers take turns.
    var server: Int?
    var isBad = false
  }

  static let stepsPerSecond = 20

  private var pool = PoolJudge()
  private(set) var everNamed: Set<Int> = []
  private(set) var hadOutage = false
  /// By server, in percent.
  var errorRates: [UInt64]
  var backups: Set<Int> = []
  private var counts: [PoolJudge.Counts]
  private var samples: [ResponseSample]
  private var (step, lastRound, turn, hasFailed) = (0, 0, 0, false)
  private var random: SeededRandom
  private let seed: UInt64

  init(servers: Int, seed: UInt64) {
    (errorRates, samples) = (Array(repeating: 0, count: servers), Array(repeating: ResponseSample(), count: servers))
    counts = Array(repeating: PoolJudge.Counts(), count: servers)
    (random, self.seed) = (SeededRandom(seed: seed), seed)
  }

  var group: EjectionGroup { pool.group }
  var ejected: [Int] { errorRates.indices.filter { group.isEjected(UInt64($0)) } }

  /// `traffic` gives the requests of one step.
  mutating func run(seconds: Int, _ traffic: (inout SeededRandom) -> [Request]) {
    for _ in 0..<seconds * Self.stepsPerSecond {
      let usable = errorRates.indices.filter { !group.isEjected(UInt64($0)) }
      let open = usable.allSatisfy(backups.contains) ? usable : usable.filter { !backups.contains($0) }
      for request in traffic(&random) {
        turn += 1
        let server = request.server.flatMap { open.contains($0) ? $0 : nil } ?? open[turn % open.count]
        let fails = request.isBad || random.chance(errorRates[server], in: 100)
        let bit = ResponseSample.bit(ofClient: StableHash.combine(seed, UInt64(request.client)))
        samples[server].merge(ResponseSample(seen: bit, failed: fails ? bit : 0))
        hasFailed = hasFailed || fails
        if fails {
          counts[server].failures += 1
          counts[server].failedClients |= bit
        }
      }
      step += 1
      if hasFailed || step - lastRound == Self.stepsPerSecond { judge() }
    }
  }

  private mutating func judge() {
    let now = Instant(nanoseconds: Int64(step) * 50_000_000)
    let members = samples.indices.map { server in
      var member = EjectionGroup.Member(
        identity: UInt64(server), role: .serving, weight: 1, settings: PassiveSettings(), sample: samples[server])
      member.isBackup = backups.contains(server)
      return member
    }
    pool.judge(zip(members, counts).map(PoolJudge.Server.init), window: .seconds(10), now: now)
    for server in samples.indices { compare(server, now: now) }
    everNamed.formUnion(
      group.findings.keys.map { Int($0) } + members.indices.filter { group.failing(members[$0]) == .several })
    hadOutage = hadOutage || pool.errors.share != nil || group.isInOutage(members)
    (samples, lastRound, hasFailed) = (samples.map { _ in ResponseSample() }, step, false)
  }

  /// Control requests meet the servers' own errors, but none that a client provokes.
  private mutating func compare(_ server: Int, now: Instant) {
    let hasFailed = exchange(&counts[server], with: PoolJudge.Counts()).failures > 0
    guard var comparison = pool.comparisons[UInt64(server)] else { return }
    if hasFailed { comparison.offer(ControlRequest()) }
    let peers = samples.indices.filter { $0 != server && !group.isEjected(UInt64($0)) }
    while let probe = comparison.nextProbe(peers: peers.isEmpty ? [] : [.peer], responseTimeout: .seconds(60), now: now)
    {
      let asked = probe.target == .suspect ? server : peers[comparison.turn % peers.count]
      comparison.handle(
        random.chance(errorRates[asked], in: 100) ? .failed : .served, settings: PassiveSettings(), now: now)
    }
    pool.comparisons[UInt64(server)] = comparison
  }
}

/// 50 clients with sticky servers, and `rate` requests a second in all.
private func visitors(rate: UInt64, servers: Int, _ random: inout SeededRandom) -> [Farm.Request] {
  (0..<5).compactMap { _ in
    guard random.chance(rate, in: 100) else { return nil }
    let client = Int(random.below(50)) + 1
    return Farm.Request(client: client, server: client % servers)
  }
}

/// Client 0 has a plan for each server: no request, good ones, bad ones, or both.
private func stranger(plan: UInt64, servers: Int, _ random: inout SeededRandom) -> [Farm.Request] {
  (0..<servers).compactMap { server in
    let kind = plan >> (2 * UInt64(server)) & 3
    return kind == 0
      ? nil : Farm.Request(client: 0, server: server, isBad: kind == 2 || kind == 3 && random.chance(1, in: 2))
  }
}

@Suite struct `Ejection beside one client` {
  @Test(arguments: 0..<64 as Range<UInt64>) func `names no healthy server, whatever the client sends`(seed: UInt64) {
    var farm = Farm(servers: 3, seed: seed)
    let rate: UInt64 = [8, 50][Int(seed % 2)]
    farm.errorRates = Array(repeating: seed / 2 % 2, count: 3)
    farm.run(seconds: 3) { visitors(rate: rate, servers: 3, &$0) }
    farm.run(seconds: 14) { stranger(plan: seed, servers: 3, &$0) + visitors(rate: rate, servers: 3, &$0) }
    #expect(farm.everNamed.isEmpty && !farm.hadOutage)
  }

  @Test(arguments: 0..<64 as Range<UInt64>) func `takes out a broken server in ten seconds all the same`(seed: UInt64) {
    var farm = Farm(servers: 3, seed: seed)
    let traffic: (inout SeededRandom) -> [Farm.Request] = {
      stranger(plan: seed, servers: 3, &$0) + visitors(rate: 20, servers: 3, &$0)
    }
    farm.run(seconds: 1 + Int(seed % 11), traffic)
    farm.errorRates[1] = 100
    farm.run(seconds: 10, traffic)
    #expect(farm.ejected == [1] && farm.everNamed == [1])
  }

  @Test(arguments: [(100, [1]), (10, []), (0, [])] as [(UInt64, [Int])], [3, 20] as [UInt64])
  func `behind a proxy takes out a broken server, but none for rare errors`(fault: (UInt64, [Int]), rate: UInt64) {
    for seed in 0..<UInt64(10) {
      var farm = Farm(servers: 2, seed: seed)
      let proxy: (inout SeededRandom) -> [Farm.Request] = { $0.chance(rate, in: 20) ? [Farm.Request(client: 0)] : [] }
      farm.run(seconds: 3, proxy)
      farm.errorRates[1] = fault.0
      farm.run(seconds: 10, proxy)
      #expect(farm.ejected == fault.1 && !farm.hadOutage, "seed \(seed)")
    }
  }

  @Test(arguments: [30, 70, 90, 100] as [UInt64], [1, 50] as [UInt64])
  func `takes out no server for errors that all of them share`(percent: UInt64, clients: UInt64) {
    var farm = Farm(servers: 3, seed: percent)
    farm.errorRates = Array(repeating: percent, count: 3)
    for _ in 0..<60 {
      farm.run(seconds: 1) { [Farm.Request(client: Int($0.below(clients)))] }
      #expect(farm.group.findings.isEmpty)
    }
  }

  @Test func `lets no client's successes keep the others from an idle backup`() {
    var farm = Farm(servers: 2, seed: 1)
    farm.backups = [1]
    farm.run(seconds: 5) { random in
      [Farm.Request(client: 0)]
        + visitors(rate: 10, servers: 1, &random).map { Farm.Request(client: $0.client, isBad: true) }
    }
    #expect(farm.ejected == [0])
  }

  @Test(arguments: 0..<20 as Range<UInt64>) func `takes out no sticky server in a short outage of all`(seed: UInt64) {
    var farm = Farm(servers: 2, seed: seed)
    for (seconds, percent) in [(5, 0), (2, 100), (5, 0)] as [(Int, UInt64)] {
      farm.errorRates = [percent, percent]
      farm.run(seconds: seconds) { visitors(rate: 4, servers: 2, &$0) }
    }
    #expect(farm.ejected.isEmpty)
  }

  @Test func `spares the last server that recovers from a shared outage`() {
    var farm = Farm(servers: 3, seed: 1)
    for rates in [[100, 100, 100], [100, 100, 100], [0, 100, 100], [0, 0, 100], [0, 0, 0]] as [[UInt64]] {
      farm.errorRates = rates
      farm.run(seconds: 2) { visitors(rate: 50, servers: 3, &$0) }
    }
    #expect(farm.ejected.isEmpty)
  }

  @Test func `turns to a backup that recovers first from a shared outage`() {
    var farm = Farm(servers: 2, seed: 1)
    (farm.backups, farm.errorRates) = ([1], [100, 100])
    farm.run(seconds: 5) { visitors(rate: 20, servers: 1, &$0) }
    farm.errorRates = [100, 0]
    farm.run(seconds: 11) { visitors(rate: 20, servers: 1, &$0) }
    #expect(farm.ejected == [0])
  }

  @Test func `gives an idle backup its chance, and ends that when the backup fails too`() {
    var farm = Farm(servers: 2, seed: 1)
    (farm.backups, farm.errorRates) = ([1], [100, 0])
    farm.run(seconds: 5) { visitors(rate: 4, servers: 1, &$0) }
    #expect(farm.ejected == [0])
    farm.errorRates = [0, 100]
    farm.run(seconds: 10) { visitors(rate: 4, servers: 1, &$0) }
    #expect(!farm.ejected.contains(0))
  }
}
