// Stories of desks on a simulated network, and a few seeded histories.

import Alerts
import Primitives
import Simulator
import Testing

@Suite struct AlertDeskTests {
  private func started(_ nodeCount: Int) -> AlertWorld {
    var world = AlertWorld(nodeCount: nodeCount)
    world.run(seconds: 6)
    return world
  }

  private func flap(_ world: inout AlertWorld, times: Int, down: Int, up: Int) {
    for _ in 0..<times {
      world.facts = [AlertWorld.down("app/s1")]
      world.run(seconds: down)
      world.facts = []
      world.run(seconds: up)
    }
  }

  @Test("a failure and its end are told once", arguments: 1...3) func once(_ nodeCount: Int) {
    var world = started(nodeCount)
    flap(&world, times: 1, down: 10, up: 10)
    #expect(world.events.map(\.text) == ["server app/s1 is down", "server app/s1 is up"])
  }

  @Test("the last survivor tells, and says that it is a minority") func survivor() {
    var world = started(2)
    world.nodes[0].isUp = false
    world.run(seconds: 15)
    #expect(world.events.map(\.text) == ["n1 is gone", "VIP web moved from n1 to n2"])
    #expect(world.inbox.map(\.notice.isFromMinority) == [true])
  }

  @Test("one short failure is not told, and a series of them is") func blips() {
    var world = started(1)
    flap(&world, times: 1, down: 1, up: 8)
    #expect(world.inbox.isEmpty)
    flap(&world, times: 5, down: 1, up: 8)
    #expect(!world.inbox.isEmpty)
  }

  @Test("flapping stays open, and ends with a summary that counts every failure") func flapping() {
    var world = started(1)
    flap(&world, times: 30, down: 7, up: 7)
    #expect(world.events.map(\.status) == [.firing, .resolved, .firing, .resolved, .firing])
    #expect(world.events.last?.isFlapping == true)
    world.run(seconds: 310)
    #expect(world.events.dropFirst(5).map(\.status) == [.resolved])
    #expect(world.events.map(\.count).reduce(0, +) == 30)
  }

  @Test("more facts than the limit make one short message") func mass() {
    var world = started(2)
    world.nodes[1].ownFacts = (0..<1_100).map { AlertWorld.down("p\($0)/s") }
    world.run(seconds: 16)
    #expect(world.inbox.map { $0.notice.lines(sender: "n1") { "\($0)" }.count } == [Notice.maximumLineCount + 1])
  }

  @Test("a subject that no node can judge has not recovered") func unknown() {
    var world = started(1)
    for fact in [AlertWorld.down("app/s1"), .unknown(.serverDown), .unknown(.serverDown, "app/")] {
      world.facts = [fact]
      world.run(seconds: 10)
    }
    #expect(world.events.map(\.status) == [.firing])
  }

  @Test("a failing receiver is tried less and less often, and then learns of the outage that it missed") func retries()
  {
    var world = started(3)
    world.receiverWorks = false
    flap(&world, times: 1, down: 20, up: 100)
    #expect((5...7).contains(world.attempts))
    #expect(world.nodes.allSatisfy { $0.desk?.standing(of: AlertWorld.receiver).isFailing == true })
    world.receiverWorks = true
    world.run(seconds: 70)
    #expect(world.events.map(\.text) == ["server app/s1 is up; the problem was: server app/s1 is down"])
    #expect(world.nodes.allSatisfy { $0.desk?.standing(of: AlertWorld.receiver).isFailing == false })
  }

  @Test("seeded histories keep the promises", arguments: [1, 2, 95] as [UInt64]) func histories(_ seed: UInt64) {
    #expect(AlertSimulation(seed: seed).violation == nil)
  }
}
