// Stories of services and their leases: who has them, and whose VIP and ports are open.

import ClusterNode
import Election
import Primitives
import Testing

private let lease = TimeSpan.milliseconds(60)
private let thing = StableHash.hash("service db")

@Suite("The lease of a service")
struct ServiceStories {
  /// Three nodes with a service that the VIP follows. Nobody stands yet.
  private func bench() -> Bench {
    var bench = Bench(count: 3, lease: lease)
    for node in 0..<3 {
      var changed = bench.configurations[node]
      changed.services = [.init(name: "service db", lease: lease, node: changed.node)]
      changed.vips[0].service = thing
      changed.vips[0].isConditional = false
      bench.reload(node, changed)
    }
    bench.run(.seconds(1))
    #expect(bench.holders() == [])
    bench.clear()
    return bench
  }

  /// The numbers that the shells were told, by node.
  private func leases(_ bench: Bench) -> [(node: Int, number: UInt64, at: Instant)] {
    bench.made.compactMap { if case .lease(thing, let number) = $0.effect { ($0.node, number, $0.at) } else { nil } }
  }

  private func stand(_ bench: inout Bench, _ node: Int, openIn: UInt64 = 0) {
    bench.command(node, .service(ServiceOrder(thing: thing, stands: true, openIn: openIn)))
  }

  @Test("goes to a node that stands for it, whose VIP opens when the agent says so")
  func gain() throws {
    var bench = bench()
    stand(&bench, 1)
    bench.run(.milliseconds(20))
    let gained = try #require(leases(bench).first)
    #expect(leases(bench).count == 1 && gained.node == 1 && gained.number > 0)
    #expect(bench.holders() == [], "the agent has not opened it")
    stand(&bench, 1, openIn: gained.number)
    bench.run(.milliseconds(1))
    #expect(bench.holders() == [1])
  }

  /// Node 0 leads, the others wait for their turn.
  private func led() -> Bench {
    var bench = bench()
    stand(&bench, 0)
    bench.run(.milliseconds(20))
    let number = leases(bench).last?.number ?? 0
    stand(&bench, 0, openIn: number)
    stand(&bench, 1)
    stand(&bench, 2)
    bench.run(.seconds(1))
    #expect(bench.holders() == [0] && leases(bench).count == 1)
    bench.clear()
    return bench
  }

  @Test("comes back to its holder after an interruption, and opens nothing by itself")
  func interruption() {
    var bench = led()
    for other in 1...2 { bench.cut.formUnion([[0, other], [other, 0]]) }
    bench.run(.milliseconds(150))
    #expect(leases(bench).map(\.number) == [0] && bench.holders() == [])
    bench.cut = []
    bench.run(.milliseconds(100))
    let again = leases(bench).last?.number ?? 0
    #expect(leases(bench).map(\.node) == [0, 0] && again > 0)
    #expect(bench.holders() == [], "the order was for the first lease")
    stand(&bench, 0, openIn: again)
    bench.run(.milliseconds(1))
    #expect(bench.holders() == [0])
  }

  @Test("goes to another node when its holder has been silent for a while")
  func death() throws {
    var bench = led()
    let began = bench.now
    bench.nodes[0] = nil
    bench.run(.seconds(1))
    let gained = try #require(leases(bench).first)
    #expect(leases(bench).count == 1 && gained.node != 0)
    #expect(gained.at - began >= ServiceLimits.patience)
    #expect(gained.at - began <= ServiceLimits.patience + lease * 2 + .milliseconds(50))
  }

  @Test("goes to the preferred node, whichever notices first", arguments: [[0, 1, 2], [0, 2, 1]], [false, true])
  func preference(order: [Int], isLetGo: Bool) {
    var bench = led()
    let names = bench.configurations.map(\.node)
    for node in 0..<3 {
      var changed = bench.configurations[node]
      changed.services = [
        .init(name: "service db", lease: lease, node: changed.node, prefer: order.map { names[$0] }, among: names)
      ]
      bench.reload(node, changed)
    }
    if isLetGo { bench.command(0, .service(ServiceOrder(thing: thing, stands: false))) } else { bench.nodes[0] = nil }
    bench.run(.seconds(1))
    #expect(leases(bench).filter { $0.number != 0 }.map(\.node) == [order[1]])
  }

  @Test("goes to the node that is named, without waiting")
  func handover() throws {
    for successor in 1...2 {
      var bench = led()
      let began = bench.now
      let name = StableHash.hash("n\(successor + 1)")
      bench.command(0, .service(ServiceOrder(thing: thing, stands: false, successor: name)))
      bench.run(.milliseconds(100))
      let gained = try #require(leases(bench).last)
      #expect(gained.node == successor && gained.at - began <= .milliseconds(1))
      // Shut before anybody hears that it is free.
      let shut = bench.made.firstIndex { $0.effect == .shutService(0) }
      let told = bench.made.firstIndex { $0.effect == .send }
      #expect(try #require(shut) < #require(told))
    }
  }

  @Test("is given up by a minority before another node has it")
  func minority() throws {
    var bench = led()
    for other in 1...2 { bench.cut.formUnion([[0, other], [other, 0]]) }
    bench.run(.seconds(1))
    let lost = try #require(leases(bench).first { $0.number == 0 })
    let gained = try #require(leases(bench).first { $0.number > 0 })
    #expect(lost.node == 0 && gained.node != 0 && lost.at < gained.at)
  }

  @Test("goes to another node when its holder hears nobody, and is heard")
  func deaf() {
    var bench = led()
    for other in 1...2 { bench.cut.insert([other, 0]) }
    bench.run(.seconds(2))
    #expect(leases(bench).last.map { $0.node != 0 && $0.number > 0 } ?? false)
  }
}
