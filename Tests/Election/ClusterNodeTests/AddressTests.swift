// Nodes whose configurations give a VIP other addresses: none takes it from a holder that serves, all do from one that is gone.

import ClusterNode
import Election
import Membership
import Primitives
import Testing

@Suite("A VIP with other addresses on some node")
struct AddressTests {
  private let web = VIPIndex(0)

  /// Nodes with these digests in turn.
  private func bench(_ addresses: [UInt32], failback: FailbackRule = .never) -> Bench {
    var bench = Bench(count: addresses.count, failback: failback)
    for (index, digest) in addresses.enumerated() { give(&bench, index, digest) }
    bench.run(.milliseconds(500))
    return bench
  }

  private func give(_ bench: inout Bench, _ index: Int, _ digest: UInt32) {
    var changed = bench.configurations[index]
    changed.vips[0].addresses = digest
    bench.reload(index, changed)
  }

  private func differing(_ bench: Bench, _ index: Int) -> [Int] {
    var status = StatusSnapshot()
    bench.nodes[index]!.node.snapshot(into: &status, now: bench.now)
    let mask = status.vips[0].otherAddresses
    return bench.nodes.indices.filter { mask >> UInt64(bench.index($0).value) & 1 == 1 }
  }

  @Test("goes on a drain to a node that has the same, and stays where there is none")
  func drain() {
    var bench = bench([1, 2, 1])
    #expect(bench.holders() == [0])
    bench.command(0, .draining(true))
    bench.run(.seconds(1))
    #expect(bench.holders() == [2], "not the second, which ranks higher")
    var other = self.bench([1, 2])
    other.command(0, .draining(true))
    other.run(.seconds(1))
    #expect(other.holders() == [0])
  }

  @Test("goes to a last resort that has the same, and not to a healthy node with others", arguments: [true, false])
  func lastResort(isDrain: Bool) {
    var bench = bench([1, 2, 1])
    func fail(_ node: Int, _ bad: Checks) {
      bench.command(node, .checks(web, CheckResults(bad: bad, good: Checks.requirements.subtracting(bad))))
      bench.requirements(node, .unmet(strict: false))
    }
    for node in [2, 0] { fail(node, .requirement(0)) }
    bench.run(.seconds(1))
    #expect(bench.holders() == [0])
    bench.clear()
    if isDrain { bench.command(0, .draining(true)) } else { fail(0, [.requirement(0), .requirement(1)]) }
    bench.run(.seconds(1))
    #expect(bench.acquisitions().map(\.node) == [2])
  }

  @Test("is not moved or given back to a node that has others, and every node knows which differ")
  func move() {
    var bench = bench([2, 1, 1], failback: .atOnce)
    bench.nodes[0] = nil
    bench.run(.milliseconds(500))
    #expect(bench.holders() == [1])
    bench.start(0)
    give(&bench, 0, 2)
    bench.run(.seconds(2))
    #expect(bench.holders() == [1], "no failback")
    #expect(differing(bench, 0) == [1, 2] && differing(bench, 1) == [0] && differing(bench, 2) == [0])
    bench.clear()
    bench.command(1, .move(web, to: bench.index(0)))
    #expect(bench.made.contains { $0.effect == .moveRefused(web, .targetHasOtherAddresses) })
    give(&bench, 0, 1)
    bench.run(.seconds(1))
    #expect(bench.holders() == [0], "as soon as they agree")
    #expect((0..<3).allSatisfy { differing(bench, $0).isEmpty })
  }

  @Test("is taken by a node with others when its holder is gone, or leaves")
  func death() {
    var bench = bench([1, 2, 2])
    bench.nodes[0] = nil
    bench.run(.milliseconds(200))
    #expect(bench.holders() == [1])
    #expect(differing(bench, 1) == [0], "what the dead holder had is still known")
    give(&bench, 2, 3)
    bench.run(.milliseconds(200))
    bench.command(1, .shutdown(quieten: false))
    bench.run(.milliseconds(200))
    #expect(bench.holders() == [2])
  }

  @Test("stays where it is while its addresses change node by node", arguments: [[0, 1, 2], [2, 1, 0]])
  func rolling(order: [Int]) {
    var bench = bench([1, 1, 1], failback: .atOnce)
    bench.clear()
    for index in order {
      give(&bench, index, 2)
      bench.run(.seconds(1))
    }
    #expect(bench.holders() == [0] && bench.acquisitions().isEmpty)
  }
}
