// Two members behind a load balancer that probes every 5 s.

import Cloud
import Primitives
import Testing

private let names = [NodeName("n1")!, NodeName("n2")!]

private struct Probed {
  var nodes = names.map(ProbeTracker.init)
  var now = Instant(nanoseconds: 0)

  mutating func run(seconds: Int, holder: Int, reaching: Set<Int>, atVIP: Bool = false) {
    for second in 0..<seconds {
      now = now + .seconds(1)
      for index in 0...1 {
        nodes[index].follow(Holding(holder: names[holder]), now: now)
        if second % 5 == 0, reaching.contains(index) {
          nodes[index].noteProbe(isAtVIP: nodes[index].isOpen ? atVIP : nil, now: now)
        }
        nodes[1 - index].hear(nodes[index].report(now: now), from: names[index], now: now)
      }
    }
  }

  var eligible: [Bool] { nodes.map { $0.problem == nil } }
}

struct ProbeTrackerTests {
  @Test func `a member is ineligible while only others are probed`() {
    var pair = Probed()
    for reaching: Set<Int> in [[], [0], [0, 1], [1], [0, 1], []] {
      pair.run(seconds: 40, holder: 0, reaching: reaching)
      #expect(pair.eligible == [0, 1].map { reaching.isEmpty || reaching.contains($0) })
    }
  }

  @Test func `a shared pause of the probes is no lag`() {
    var pair = Probed()
    pair.run(seconds: 10, holder: 0, reaching: [0, 1])
    pair.run(seconds: 20, holder: 0, reaching: [])
    pair.run(seconds: 3, holder: 0, reaching: [1])
    #expect(pair.eligible == [true, true])
  }

  @Test func `a member that twice sees probes but completes none stays ineligible`() {
    var pair = Probed()
    for isEligible in [true, false] {
      pair.run(seconds: 30, holder: 0, reaching: [1])
      pair.run(seconds: 15, holder: 1, reaching: [1])
      pair.run(seconds: 300, holder: 1, reaching: [0, 1])
      #expect(pair.eligible == [isEligible, true])
    }
  }

  @Test func `a holder without a majority and without servers closes its port`() {
    var (tracker, holding) = (ProbeTracker(node: names[0]), Holding(holder: names[0]))
    for (isOutnumbered, hasServers) in [(true, true), (true, false), (false, false)] {
      (holding.isOutnumbered, holding.hasServers) = (isOutnumbered, hasServers)
      tracker.follow(holding, now: Instant(nanoseconds: 0))
      #expect(tracker.isOpen == (hasServers || !isOutnumbered))
    }
  }

  @Test func `the previous holder's port stays open until its successor is probed`() {
    var pair = Probed()
    pair.run(seconds: 10, holder: 0, reaching: [0, 1])
    pair.run(seconds: 100, holder: 1, reaching: [0])
    #expect(pair.nodes[0].isOpen && pair.nodes[0].blocker != nil)
    pair.run(seconds: 15, holder: 1, reaching: [0, 1])
    #expect(!pair.nodes[0].isOpen && pair.nodes[0].blocker != nil)
    pair.run(seconds: 30, holder: 1, reaching: [0, 1])
    #expect(pair.nodes[0].blocker == nil)
  }

  @Test func `an unprobed first holder with quorum gives way until a probe arrives`() {
    var pair = Probed()
    for index in 0...1 { pair.nodes[index].hasQuorum = true }
    pair.run(seconds: 35, holder: 0, reaching: [])
    #expect(pair.eligible == [false, true])
    pair.run(seconds: 10, holder: 1, reaching: [0, 1])
    #expect(pair.eligible == [true, true])
  }

  @Test func `a standby that cannot see probes is judged by its time as the holder`() {
    var pair = Probed()
    for index in 0...1 { pair.nodes[index].hasQuorum = true }
    pair.run(seconds: 60, holder: 0, reaching: [0], atVIP: true)
    #expect(pair.eligible == [true, true])
    pair.run(seconds: 35, holder: 1, reaching: [])
    pair.run(seconds: 60, holder: 0, reaching: [0], atVIP: true)
    #expect(pair.eligible == [true, false])
  }
}
