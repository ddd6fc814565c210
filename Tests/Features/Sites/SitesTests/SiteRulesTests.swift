// The rules of failover between sites, played on a simulated network.

import Primitives
import Simulator
import Sites
import Testing

private let (berlin, helsinki) = (SiteID("berlin"), SiteID("helsinki"))

extension SiteWorld {
  fileprivate static func settled(_ sizes: [Int], failback: TimeSpan? = .seconds(10)) -> SiteWorld {
    let hasWitness = sizes.count == 3
    var world = SiteWorld(sizes: sizes, needsMajority: hasWitness, hasWitness: hasWitness, failback: failback, seed: 1)
    world.run(for: .seconds(6))
    return world
  }

  fileprivate var answers: [NameStanding.Answer] { nodes.indices.compactMap { standing($0)?.answer } }
}

@Suite("Sites") struct SiteRulesTests {
  @Test(
    "a dead site loses its name within 1.5 s, and gets it back after the failback", arguments: [[1, 1], [1, 1, 1]])
  func failoverAndBack(_ sizes: [Int]) {
    var world = SiteWorld.settled(sizes)
    #expect(world.answers == [.active(berlin), .active(berlin)])
    world.kill(0)
    world.run(for: .milliseconds(1_500))
    #expect(world.answers == [.active(helsinki)])
    world.start(0)
    world.moveVIP(of: 0, to: 0)
    world.run(for: .seconds(9)) { #expect(!$0.answers.contains(.active(berlin))) }
    var unserved = 0
    world.run(for: .seconds(3)) { if $0.serving.isEmpty { unserved += 10 } }
    #expect(world.answers == [.active(berlin), .active(berlin)] && unserved <= 400)
  }

  @Test(
    "a relapse begins the wait anew, and `never` waits for the next failure", arguments: [TimeSpan.seconds(10), nil])
  func relapse(_ failback: TimeSpan?) {
    var world = SiteWorld.settled([1, 1], failback: failback)
    for _ in 0..<3 {
      world.nodes[0].health = .lacks(requirement: 0)
      world.run(for: .seconds(1))
      #expect(world.standing(0)?.forwardTo == helsinki)
      world.nodes[0].health = .fit
      world.run(for: .seconds(8))
      #expect(world.answers == [.active(helsinki), .active(helsinki)])
    }
    world.run(for: .seconds(5))
    #expect(world.answers[0] == .active(failback == nil ? helsinki : berlin))
  }

  @Test(
    "a site that stops in order gets its name back within a minute, and not later",
    arguments: [[1, 1], [1, 1, 1]], [Int64(20), 70])
  func restart(_ sizes: [Int], _ seconds: Int64) {
    var world = SiteWorld.settled(sizes, failback: nil)
    world.nodes[0].health = .lacks(requirement: 0)
    world.run(for: .seconds(3))
    world.nodes[0].health = .fit
    world.nodes[1].health = .stopping
    world.run(for: .milliseconds(300))
    world.kill(1)
    world.run(for: .seconds(seconds))
    #expect(world.answers == [.active(berlin)])
    world.nodes[1].health = .fit
    world.start(1)
    world.moveVIP(of: 1, to: 1)
    world.run(for: .seconds(8))
    #expect(world.answers == Array(repeating: .active(seconds < 60 ? helsinki : berlin), count: 2))
  }

  @Test("after a power cut of both sites, the one with the newer tenure gets the name, also if it starts later")
  func bothStart() {
    var world = SiteWorld.settled([1, 1], failback: nil)
    world.kill(0)
    world.run(for: .seconds(5))
    world.kill(1)
    for site in 0..<2 {
      world.start(site)
      world.moveVIP(of: site, to: site)
      world.run(for: .seconds(10))
    }
    #expect(world.answers == [.active(helsinki), .active(helsinki)])
  }

  @Test("the better site need not wait if it only starts a little later") func lateStart() {
    var world = SiteWorld(sizes: [1, 1], needsMajority: false, hasWitness: false, failback: nil, seed: 1)
    world.kill(0)
    world.run(for: .seconds(10))
    #expect(world.answers == [.active(helsinki)])
    world.start(0)
    world.moveVIP(of: 0, to: 0)
    world.run(for: .seconds(1))
    #expect(world.answers == [.active(berlin), .active(berlin)])
  }

  @Test(
    "after a split the site that resolvers reached keeps the name", arguments: [[], [0], [1], [0, 1]] as [Set<Int>])
  func healing(_ reached: Set<Int>) {
    var world = SiteWorld.settled([1, 1])
    world.reached = reached
    world.cut(0, 1)
    world.run(for: .seconds(3))
    #expect(world.answers == [.active(berlin), .active(helsinki)])
    (world.cuts, world.reached) = ([], [0, 1])
    world.run(for: .seconds(3))
    #expect(world.answers == Array(repeating: .active(reached == [1] ? helsinki : berlin), count: 2))
  }

  @Test("with a majority a cut between the sites changes nothing, and a lone site has no answer") func cuts() {
    var world = SiteWorld.settled([1, 1, 1])
    world.cut(0, 1)
    world.run(for: .seconds(5)) { #expect($0.serving == [0]) }
    #expect(world.answers == [.active(berlin), .active(berlin)])
    world.cut(0, 2)
    world.run(for: .seconds(2)) { #expect($0.serving.count <= 1) }
    #expect(world.answers == [.unknown(.outvoted), .active(helsinki)])
  }

  @Test("a move of the VIP costs a site nothing, also with one voter gone", arguments: [[2, 2], [2, 2, 1]])
  func moves(_ sizes: [Int]) {
    var world = SiteWorld.settled(sizes, failback: nil)
    for node in 0..<2 { world.nodes[node].health = .lacks(requirement: 0) }
    world.run(for: .seconds(2))
    for node in 0..<2 { world.nodes[node].health = .fit }
    if sizes.count == 3 { world.kill(4) }
    for holder in [3, 2, 3] {
      world.moveVIP(of: 1, to: holder)
      world.run(for: .seconds(2)) { #expect($0.answers.allSatisfy { $0 == .active(helsinki) }) }
    }
  }

  @Test("unknown health gives no answer, and no fit site gives one steady answer") func unknownHealth() {
    var world = SiteWorld(sizes: [1, 1], needsMajority: false, hasWitness: false, failback: nil, seed: 1)
    world.kill(1)
    world.nodes[0].health = .unknown
    world.run(for: .seconds(5)) { world in
      #expect([.waiting(.health), .unknown(.health), .unknown(.noSpeaker)].contains(world.answers[0]))
    }
    world.nodes[0].health = .lacks(requirement: 0)
    world.run(for: .milliseconds(200))
    #expect(world.answers == [.noneFit(berlin)])
  }

  @Test("seeded histories keep the promises", arguments: 1...4 as ClosedRange<UInt64>)
  func histories(_ seed: UInt64) { #expect(SiteSimulation(seed: seed).violation == nil) }
}
