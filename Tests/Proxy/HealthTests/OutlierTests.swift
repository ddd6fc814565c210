// Outlier detection under seeded traffic, in rounds of one simulated second.

import Health
import Primitives
import Testing

/// Clients send requests to the members of one group, which skips its ejected ones.
private struct Site {
  typealias Failure = (_ member: Int, _ client: Int, _ random: inout SeededRandom) -> Bool

  var group = EjectionGroup()
  var errors = PoolErrors()
  var settings: PassiveSettings? = PassiveSettings()
  var roles: [EjectionGroup.Member.Role]
  var clientCount = 40
  var rate = 50
  /// Client 0 sends this many further requests a second.
  var scannerRate = 0
  /// The member of each client by affinity or hash; nil: the members take turns.
  var home: ((Int) -> Int)?
  private(set) var second: Int64 = 0
  private(set) var everNamed: Set<Int> = []
  private(set) var poolWasNamed = false
  private let weights: [Int]
  private let seed: UInt64
  private var random: SeededRandom
  private var turn = 0

  init(_ weights: [Int], seed: UInt64 = 1) {
    (self.weights, self.seed, random) = (weights, seed, SeededRandom(seed: seed))
    roles = weights.map { _ in .serving }
  }

  var ejected: [Int] { weights.indices.filter { group.isEjected(UInt64($0)) } }

  func state(_ member: Int) -> EjectionGroup.Finding.State? { group.findings[UInt64(member)]?.state }

  mutating func run(seconds: Int, _ fails: Failure) {
    for _ in 0..<seconds {
      let open = weights.indices.filter { roles[$0] == .serving && !group.isEjected(UInt64($0)) }
      var bits = weights.map { _ in (seen: UInt64(0), failed: UInt64(0)) }
      for request in 0..<rate + scannerRate {
        let client = request < rate ? Int(random.below(UInt64(clientCount))) + 1 : 0
        turn += 1
        let member = home.map { $0(client) }.flatMap { open.contains($0) ? $0 : nil } ?? open[turn % open.count]
        let bit = ResponseSample.bit(ofClient: StableHash.combine(seed, UInt64(client)))
        bits[member] = (
          bits[member].seen | bit, bits[member].failed & ~bit | (fails(member, client, &random) ? bit : 0)
        )
      }
      second += 1
      let now = Instant(nanoseconds: 0) + TimeSpan.seconds(1) * second
      let samples = bits.map { ResponseSample(seen: $0.seen, failed: $0.failed) }
      let members = weights.indices.map {
        EjectionGroup.Member(
          identity: UInt64($0), role: roles[$0], weight: weights[$0], settings: settings, sample: samples[$0])
      }
      group.judge(members, window: .seconds(10), now: now)
      errors.judge(samples, window: .seconds(10), now: now)
      everNamed.formUnion(group.findings.keys.map { Int($0) })
      poolWasNamed = poolWasNamed || errors.share != nil
    }
  }

  /// The seconds until the member is ejected, or until it is back; nil beyond the limit.
  mutating func seconds(until member: Int, isEjected: Bool = true, limit: Int = 10, _ fails: Failure) -> Int? {
    (1...limit).first { _ in
      run(seconds: 1, fails)
      return ejected.contains(member) == isEjected
    }
  }

  static func withCanary(seed: UInt64 = 1, weights: [Int] = [75, 25]) -> Site {
    var site = Site(weights, seed: seed)
    site.settings = PassiveSettings().forSide
    site.home = { $0 % 4 == 0 ? 1 : 0 }
    return site
  }
}

struct OutlierTests {
  @Test
  func `a canary that answers only 500 goes within ten seconds, also beside a scanner and at any point of a window`() {
    for seed in 0..<UInt64(100) {
      var site = Site.withCanary(seed: seed)
      site.scannerRate = 3
      site.run(seconds: Int(seed % 12)) { _, client, _ in client == 0 }
      let took = site.seconds(until: 1) { member, client, _ in member == 1 || client == 0 }
      #expect(took != nil && site.ejected == [1], "seed \(seed)")
    }
  }

  @Test func `clients that a canary served before its fault do not delay the ejection`() {
    for seed in 0..<UInt64(20) {
      var site = Site.withCanary(seed: seed)
      let home = site.home
      (site.scannerRate, site.home) = (1, nil)
      site.run(seconds: 3) { _, client, _ in client == 0 }
      site.home = home
      #expect(site.seconds(until: 1, limit: 6) { member, _, _ in member == 1 } != nil, "seed \(seed)")
    }
  }

  @Test(arguments: [40, 100_000]) func `a server that fails half of its requests goes`(clients: Int) {
    for seed in 0..<UInt64(20) {
      var site = Site([1, 1, 1], seed: seed)
      site.clientCount = clients
      let took = site.seconds(until: 2, limit: 20) { member, _, random in random.chance(member == 2 ? 50 : 1, in: 100) }
      #expect(took != nil && site.everNamed == [2], "seed \(seed)")
    }
  }

  @Test(arguments: [0, 1, 5, 50], [false, true])
  func `a scanner that provokes 500 for ten minutes ejects nothing`(rate: Int, isPinned: Bool) {
    var site = Site([1, 1, 1], seed: UInt64(rate))
    (site.rate, site.scannerRate) = (rate, 20)
    if isPinned { site.home = { $0 % 3 } }
    site.run(seconds: 600) { _, client, _ in client == 0 }
    #expect(site.everNamed.isEmpty && !site.poolWasNamed)
  }

  @Test func `a scanner that is a canary's only client ejects nothing`() {
    var site = Site.withCanary()
    (site.scannerRate, site.home) = (20, { $0 == 0 ? 1 : 0 })
    site.run(seconds: 600) { _, client, _ in client == 0 }
    #expect(site.everNamed.isEmpty)
  }

  @Test(arguments: [10, 30, 70, 100] as [UInt64], [12, 100_000])
  func `an error that all servers share ejects nothing`(percent: UInt64, clients: Int) {
    var site = Site([1, 1, 1, 1], seed: percent)
    (site.clientCount, site.rate, site.home) = (clients, 20, { $0 % 4 })
    site.run(seconds: 600) { _, _, random in random.chance(percent, in: 100) }
    #expect(site.everNamed.isEmpty)
    #expect(site.poolWasNamed == (percent > 50))
  }

  @Test func `errors that follow some clients to any server eject nothing`() {
    for seed in 0..<UInt64(50) {
      var site = Site([1, 1, 1, 1], seed: seed)
      site.home = { $0 % 4 }
      site.run(seconds: 10) { _, client, _ in StableHash.combine(UInt64(client), seed) % 5 == 0 }
      #expect(site.everNamed.isEmpty, "seed \(seed)")
    }
  }

  @Test func `a server that joins during a shared outage is no outlier, and the pool's finding ends with the outage`() {
    var site = Site([1, 1, 1])
    (site.rate, site.scannerRate, site.roles[2]) = (200, 1, .absent)
    site.run(seconds: 7) { _, client, _ in client == 0 }
    site.roles[2] = .serving
    site.run(seconds: 10) { _, _, _ in true }
    #expect(site.everNamed.isEmpty && site.errors.share?.percent == 100)
    site.run(seconds: 15) { _, _, _ in false }
    #expect(site.everNamed.isEmpty && site.errors.isIdle)
    site.rate = 0
    site.scannerRate = 0
    site.run(seconds: 60) { _, _, _ in false }
    #expect(site.group.isIdle)
  }

  @Test func `ejections in a row grow longer, and a good trial ends the finding`() {
    var site = Site.withCanary()
    let broken: Site.Failure = { member, _, _ in member == 1 }
    for expected in [30, 60, 90] {
      #expect(site.seconds(until: 1, broken) != nil)
      #expect(site.seconds(until: 1, isEjected: false, limit: 100, broken) == expected)
      #expect(site.state(1) == .onTrial)
    }
    site.run(seconds: 11) { _, _, _ in false }
    #expect(site.group.findings.isEmpty)
    #expect(site.seconds(until: 1, broken) != nil)
    #expect(site.seconds(until: 1, isEjected: false, limit: 100, broken) == 30)
  }

  @Test(arguments: [(0, 0), (25, 1), (50, 2), (100, 3)]) func `at_most holds, and the others are named`(
    percent: Int, count: Int
  ) {
    var site = Site([1, 1, 1, 1])
    (site.settings, site.rate) = (PassiveSettings(atMostPercent: percent), 200)
    site.run(seconds: 8) { member, _, _ in member > 0 }
    #expect(site.ejected.count == count && site.everNamed == [1, 2, 3])
  }

  @Test func `ejections by the other rule count against at_most`() {
    var site = Site([1, 1, 1])
    site.roles[0] = .ejected
    site.run(seconds: 8) { member, _, _ in member == 1 }
    #expect(site.state(1) == .spared)
  }

  @Test func `the larger side of a split is only named, and without passive not even that`() {
    var site = Site.withCanary()
    site.run(seconds: 8) { member, _, _ in member == 0 }
    #expect(site.state(0) == .spared)
    site.settings = nil
    site.run(seconds: 8) { member, _, _ in member == 0 }
    #expect(site.group.findings.isEmpty)
  }

  @Test func `an ejection ends when the last peer goes, and a restart clears the finding`() {
    for (gone, state) in [(0, EjectionGroup.Finding.State.onTrial), (1, nil)] {
      var site = Site.withCanary()
      #expect(site.seconds(until: 1) { member, _, _ in member == 1 } != nil)
      (site.roles[gone], site.rate) = (.absent, 0)
      site.run(seconds: 1) { _, _, _ in false }
      #expect(site.state(1) == state)
    }
  }

  @Test func `the samples of several threads merge without favouring errors`() {
    var sample = ResponseSample(seen: 0b011, failed: 0b001)
    sample.merge(ResponseSample(seen: 0b110, failed: 0b1110))
    #expect(sample == ResponseSample(seen: 0b111, failed: 0b101))
  }
}
