// One seeded history of sites. With a majority no two sites may serve at once, and after the faults all must agree on one.

internal import Primitives
internal import Sites

package struct SiteSimulation {
  package private(set) var violation: String?
  package private(set) var log: [String] = []
  package private(set) var faultCount = 0
  private var world: SiteWorld
  private let needsMajority: Bool

  package init(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    needsMajority = random.chance(3, in: 4)
    let hasWitness = needsMajority && random.chance(2, in: 3)
    var sizes = (0..<(needsMajority || random.chance(1, in: 3) ? 3 : 2)).map { _ in
      Int.random(in: 1...3, using: &random)
    }
    if hasWitness { sizes[2] = 1 }
    let failback = [nil, TimeSpan.zero, .seconds(2)][Int(random.below(3))]
    world = SiteWorld(
      sizes: sizes, needsMajority: needsMajority, hasWitness: hasWitness, failback: failback, seed: seed, drift: 10)
    log.append("seed \(seed): members \(sizes), majority \(needsMajority), witness \(hasWitness)")
    run(for: .seconds(6))
    for _ in 0..<30 where violation == nil {
      plantFault()
      run(for: .milliseconds(Int64(world.random.below(world.random.chance(1, in: 2) ? 300 : 2_500))))
    }
    settle()
  }

  private mutating func run(for span: TimeSpan) {
    var (found, needsMajority) = (violation, needsMajority)
    world.run(for: span) { world in
      if needsMajority, found == nil, world.serving.count > 1 {
        found = "sites \(world.serving.sorted()) serve at \(world.now.nanoseconds / 1_000_000) ms"
      }
    }
    violation = found
  }

  private mutating func plantFault() {
    let node = Int(world.random.below(UInt64(world.nodes.count)))
    let (site, other) = (world.nodes[node].site, Int(world.random.below(UInt64(world.holders.count))))
    let kind = world.random.below(12)
    faultCount += 1
    log.append("\(world.now.nanoseconds / 1_000_000) ms: fault \(kind), node \(node) of site \(site), site \(other)")
    switch kind {
    case 0: world.cut(site, other)
    case 1: world.cuts.insert([site, other])
    case 2, 3: world.cuts = []
    case 4: world.kill(node)
    case 5: world.start(node)
    case 6, 7, 8:
      if world.nodes[node].state != nil { world.moveVIP(of: site, to: node, lag: .seconds(Int64(kind) - 6)) }
    case 9: world.nodes[node].health = [.fit, .fit, .unknown, .lacks(requirement: 0)][Int(world.random.below(4))]
    case 10: world.nodes[node].frozenUntil = world.now + .milliseconds(Int64(world.random.below(3_000)))
    default:
      (world.lossPercent, world.replays) = (world.random.below(40), world.random.below(200))
      world.longestDelay = .milliseconds(Int64(1 + world.random.below(600)))
      world.reached = Set(world.holders.indices.filter { _ in world.random.chance(1, in: 2) })
    }
  }

  private mutating func settle() {
    (world.cuts, world.lossPercent, world.replays, world.longestDelay) = ([], 0, 0, .milliseconds(20))
    for node in world.nodes.indices {
      world.nodes[node].health = .fit
      if world.nodes[node].state == nil { world.start(node) }
      if world.holders[world.nodes[node].site] == nil { world.moveVIP(of: world.nodes[node].site, to: node) }
    }
    run(for: .seconds(15))
    let answers = world.nodes.indices.compactMap { world.standing($0)?.answer }
    guard case .active = answers[0], answers.allSatisfy({ $0 == answers[0] }) else {
      return violation = violation ?? "15 s after the last fault the answers are \(answers)"
    }
  }
}
