// Stories of VIPs with `quorum: majority`: who holds them when the network falls apart, and when.

import ClusterNode
import Election
import Primitives
import Testing

private let lease = TimeSpan.milliseconds(60)

@Suite("A VIP that needs a majority")
struct QuorumStories {
  /// Settled; the first node holds it.
  private func settled(_ count: Int) -> Bench {
    var bench = Bench(count: count, lease: lease)
    bench.run(.milliseconds(500))
    #expect(bench.holders() == [0])
    bench.clear()
    return bench
  }

  /// Only these pairs hear each other.
  private func links(_ count: Int, _ pairs: [Set<Int>]) -> Set<[Int]> {
    var cut: Set<[Int]> = []
    for from in 0..<count {
      for to in 0..<count where from != to && !pairs.contains([from, to]) { cut.insert([from, to]) }
    }
    return cut
  }

  private func losses(_ bench: Bench) -> [(node: Int, at: Instant)] {
    bench.made.compactMap { if case .release = $0.effect { ($0.node, $0.at) } else { nil } }
  }

  @Test("stays where it is while a majority is there")
  func calm() {
    var bench = settled(3)
    bench.nodes[2] = nil
    bench.run(.seconds(1))
    #expect(bench.holders() == [0] && bench.acquisitions().isEmpty && losses(bench).isEmpty)
  }

  @Test("is let go by a minority before anybody else has it")
  func minority() throws {
    var bench = settled(3)
    let cutAt = bench.now
    bench.cut = links(3, [[1, 2]])
    bench.run(.seconds(1))
    #expect(bench.holders() == [1])
    let loss = try #require(losses(bench).first)
    let gain = try #require(bench.acquisitions().first)
    #expect(loss.node == 0 && loss.at <= cutAt + lease)
    #expect(gain.node == 1 && gain.at > loss.at)
    // The promises to the last holder, and not much more.
    #expect(gain.at - cutAt <= lease + lease / 4 + .milliseconds(10))
    let view = try #require(bench.nodes[0])
    var status = StatusSnapshot()
    view.node.snapshot(into: &status, now: bench.now)
    #expect(status.vips[0].ineligible == .noMajority && status.voters.missing == 1)
    bench.cut = []
    bench.run(.seconds(1))
    #expect(bench.holders() == [1], "nobody displaces a healthy holder")
  }

  @Test("is held by nobody where nobody has a majority")
  func nobody() {
    var bench = settled(3)
    bench.cut = links(3, [])
    bench.run(.seconds(1))
    #expect(bench.holders() == [])
  }

  @Test("does not move when only one node loses the holder")
  func chain() {
    var bench = settled(3)
    bench.cut = [[0, 2], [2, 0]]
    bench.run(.seconds(2))
    #expect(bench.holders() == [0] && bench.acquisitions().isEmpty)
  }

  @Test("finds the only node that a majority hears, whoever ranks higher")
  func quorumLoss() {
    var bench = settled(5)
    // The holder still hears that node, which hears everybody.
    bench.cut = links(5, [[2, 0], [2, 1], [2, 3], [2, 4]])
    bench.run(.seconds(3))
    #expect(bench.holders() == [2])
  }

  @Test("finds it after the holder's death too")
  func constrained() {
    var bench = settled(5)
    bench.nodes[0] = nil
    bench.cut = links(5, [[3, 1], [3, 2], [3, 4]])
    bench.run(.seconds(3))
    #expect(bench.holders() == [3])
  }

  @Test("is moved without waiting for a lease to end")
  func move() {
    var bench = settled(3)
    let began = bench.now
    bench.command(0, .move(VIPIndex(0), to: bench.index(2)))
    bench.command(0, .handoverReady(VIPIndex(0)))
    #expect(bench.holders() == [2] && bench.now == began)
  }

  @Test("is handed on at once by a node that leaves")
  func leave() {
    var bench = settled(3)
    let began = bench.now
    bench.command(0, .shutdown(quieten: false))
    bench.run(.milliseconds(5))
    #expect(bench.holders() == [1])
    #expect(bench.acquisitions().allSatisfy { $0.at - began <= .milliseconds(1) })
  }

  @Test("is not taken by a node without a fence")
  func ungated() {
    var bench = Bench(count: 3, lease: lease)
    for node in 0..<3 {
      var open = bench.configurations[node]
      open.vips[0].isGated = false
      bench.reload(node, open)
    }
    bench.run(.seconds(1))
    #expect(bench.holders() == [])
  }

  @Test("goes on when the configuration begins to ask for a majority")
  func enabled() {
    var bench = Bench(count: 3, lease: lease)
    for node in 0..<3 {
      var plain = bench.configurations[node]
      plain.vips[0].lease = nil
      bench.reload(node, plain)
    }
    bench.run(.milliseconds(500))
    #expect(bench.holders() == [0])
    bench.clear()
    for node in 0..<3 {
      bench.reload(node, bench.configurations[node])
      bench.run(.milliseconds(100))
    }
    #expect(bench.holders() == [0] && bench.acquisitions().isEmpty && losses(bench).isEmpty)
    // By now it has a lease, and needs it.
    bench.cut = links(3, [])
    bench.run(.milliseconds(100))
    #expect(bench.holders() == [])
  }

  @Test("has one holder when a machine goes on whose clocks stood still")
  func frozenClocks() {
    var bench = settled(3)
    bench.standStill(0, .seconds(1))
    #expect(bench.holders() == [0, 1])
    bench.run(lease + .milliseconds(1))
    #expect(bench.holders() == [1])
  }
}
