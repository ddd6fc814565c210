// One seeded history of sites. With a majority no two sites may serve at once, and after the faults all must agree on one.
// Planned moves must fail no request, and manual names must be served only where an operator has put them.

internal import Primitives
internal import Sites

package struct SiteSimulation {
  package static let faults = SiteFault.allCases.map(\.rawValue)

  package private(set) var violation: String?
  package private(set) var log: [String] = []
  package private(set) var faultCount = 0
  private var world: SiteWorld
  private let needsMajority: Bool
  private let isManual: Bool
  /// The first site, and those that a command has named.
  private var chosen: Set<Int> = [0]

  package init(seed: UInt64, fault: String? = nil) {
    var random = SeededRandom(seed: seed)
    needsMajority = random.chance(2, in: 3)
    let hasWitness = needsMajority && random.chance(2, in: 3)
    var sizes = (0..<(needsMajority || random.chance(1, in: 3) ? 3 : 2)).map { _ in
      Int.random(in: 1...3, using: &random)
    }
    if hasWitness { sizes[2] = 1 }
    let failback = [nil, TimeSpan.zero, .seconds(2)][Int(random.below(3))]
    let isManual = random.chance(1, in: 2)
    let hasParts = random.chance(2, in: 3)
    self.isManual = isManual
    world = SiteWorld(
      sizes: sizes, needsMajority: needsMajority, hasWitness: hasWitness, failback: failback, seed: seed, drift: 10
    ) { terms in
      terms.plantedFault = fault.flatMap(SiteFault.init)
      terms.namesPerPart = 1
      guard var first = terms.names.first else { return }
      first.isManual = isManual
      var second = first
      second.id = NameID("shop")
      if seed.isMultiple(of: 3), isManual || terms.needsMajority { second.leader = first.id }
      terms.names = hasParts ? [first, second] : [first]
    }
    log.append("seed \(seed): members \(sizes), majority \(needsMajority), witness \(hasWitness), manual \(isManual)")
    log.append("\(names.count) names")
    run(for: .seconds(6))
    for _ in 0..<30 where violation == nil {
      plantFault()
      if world.random.chance(1, in: 10) { _ = move() }
      run(for: .milliseconds(Int64(world.random.below(world.random.chance(1, in: 2) ? 300 : 2_500))))
    }
    settle()
    if isManual || failback == nil { moveInPeace() }
    if isManual { restartAlone() }
    if hasParts { loseLaterParts() }
  }

  private var names: [NameID] { world.terms[0].names.map(\.id) }
  private var siteCount: Int { world.terms.count { !$0.names.isEmpty } }

  /// `check` judges one name after each tick.
  private mutating func run(for span: TimeSpan, check: (SiteWorld, _ name: Int) -> String? = { _, _ in nil }) {
    var found = violation
    world.run(for: span) { [needsMajority, isManual, chosen, names] world in
      for name in names.indices where found == nil {
        let serving = needsMajority || isManual ? world.serving(name: name) : []
        let isWrong = needsMajority && serving.count > 1 || isManual && !serving.isSubset(of: chosen)
        found = (isWrong ? "sites \(serving.sorted()) serve" : check(world, name)).map {
          "\($0), name \(name), at \(world.now.nanoseconds / 1_000_000) ms"
        }
      }
    }
    violation = found
  }

  /// Returns the new site.
  private mutating func move() -> Int {
    let count = siteCount
    let nodes = world.nodes.count { $0.site < count }
    let (node, site) = (Int(world.random.below(UInt64(nodes))), Int(world.random.below(UInt64(count))))
    log.append("\(world.now.nanoseconds / 1_000_000) ms: node \(node) moves the names to site \(site)")
    chosen.insert(site)
    world.move(names, to: site, at: node)
    return site
  }

  private mutating func moveInPeace() {
    let (site, isExclusive) = (move(), needsMajority || isManual)
    run(for: .seconds(4)) { world, name in
      let ways = world.holders.compactMap { $0.flatMap { world.standing($0, name: name) } }
      let open = zip(world.terms, ways).filter { $1.servesHere || $1.holdsClients }.map(\.0.own)
      if isExclusive, ways.count(where: \.servesHere) > 1 { return "two sites serve in a planned move" }
      return zip(world.terms, ways).allSatisfy { open.contains($1.forwardTo ?? $0.own) }
        ? nil : "a planned move fails requests"
    }
    run(for: .milliseconds(10)) { world, name in
      world.nodes.indices.compactMap { world.standing($0, name: name) }.allSatisfy {
        $0.answer == .active(world.terms[site].own) && $0.movingTo == nil && $0.tenure.isDisputed == nil
      } ? nil : "the move to site \(site) has not finished"
    }
  }

  /// The other sites are cut off, so they could have taken the names meanwhile.
  private mutating func restartAlone() {
    guard let site = world.serving.first else { return violation = violation ?? "no site serves" }
    for other in 0..<siteCount where other != site { world.cut(site, other) }
    for node in world.nodes.indices where world.nodes[node].site == site { world.start(node) }
    run(for: .seconds(3)) {
      $0.serving(name: $1).isEmpty ? nil : "a manual name is served by a site that restarted alone"
    }
  }

  private mutating func loseLaterParts() {
    world.narrowPaths = [[1, 0]]
    run(for: .seconds(2))
    run(for: .milliseconds(10)) { world, name in
      world.standing(0, name: name)?.candidates[1].presence == .silent ? nil : "a part from 2 s ago counts as news"
    }
  }

  private mutating func plantFault() {
    let node = Int(world.random.below(UInt64(world.nodes.count)))
    let (site, other) = (world.nodes[node].site, Int(world.random.below(UInt64(world.holders.count))))
    let kind = world.random.below(13)
    faultCount += 1
    log.append("\(world.now.nanoseconds / 1_000_000) ms: fault \(kind), node \(node) of site \(site), site \(other)")
    switch kind {
    case 0: world.cut(site, other)
    case 1: world.cuts.insert([site, other])
    case 2, 3: (world.cuts, world.narrowPaths) = ([], [])
    case 4: world.kill(node)
    case 5: world.start(node)
    case 6, 7, 8:
      if world.nodes[node].state != nil { world.moveVIP(of: site, to: node, lag: .seconds(Int64(kind) - 6)) }
    case 9: world.nodes[node].health = [.fit, .fit, .unknown, .lacks(requirement: 0)][Int(world.random.below(4))]
    case 10: world.nodes[node].frozenUntil = world.now + .milliseconds(Int64(world.random.below(3_000)))
    case 11: for from in world.holders.indices where from != site { world.narrowPaths.insert([from, site]) }
    default:
      (world.lossPercent, world.replays) = (world.random.below(40), world.random.below(200))
      world.longestDelay = .milliseconds(Int64(1 + world.random.below(600)))
      world.reached = Set(world.holders.indices.filter { _ in world.random.chance(1, in: 2) })
    }
  }

  private mutating func settle() {
    (world.cuts, world.lossPercent, world.replays, world.longestDelay) = ([], 0, 0, .milliseconds(20))
    world.narrowPaths = []
    for node in world.nodes.indices {
      world.nodes[node].health = .fit
      if world.nodes[node].state == nil { world.start(node) }
      if world.holders[world.nodes[node].site] == nil { world.moveVIP(of: world.nodes[node].site, to: node) }
    }
    run(for: .seconds(15))
    run(for: .milliseconds(10)) { world, name in
      let answers = world.nodes.indices.compactMap { world.standing($0, name: name)?.answer }
      if case .active = answers[0], answers.allSatisfy({ $0 == answers[0] }) { return nil }
      return "15 s after the last fault the answers are \(answers)"
    }
  }
}
