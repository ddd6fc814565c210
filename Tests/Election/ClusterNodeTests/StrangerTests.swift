// Members whose datagrams arrive and are not believed: shown, and nothing else.

import ClusterNode
import Election
import Membership
import Primitives
import Testing
import Wire

@Suite("Members that are not believed")
struct StrangerTests {
  private func status(_ bench: Bench, _ index: Int) -> StatusSnapshot {
    var status = StatusSnapshot()
    bench.nodes[index]!.node.snapshot(into: &status, now: bench.now)
    return status
  }

  private func rivals(_ bench: Bench, _ index: Int) -> Set<Int> {
    let mask = status(bench, index).vips[0].rivals
    return Set(bench.nodes.indices.filter { mask >> UInt64(bench.index($0).value) & 1 == 1 })
  }

  @Test("a member with another key is named by all, and so is what it holds besides the others")
  func otherKey() {
    var bench = Bench(count: 3)
    bench.run(.milliseconds(500))
    #expect((0..<3).allSatisfy { rivals(bench, $0).isEmpty })
    bench.exchangeKeys(2, [8])
    bench.run(.seconds(3))
    #expect(bench.holders() == [0, 2])
    #expect(rivals(bench, 0) == [2] && rivals(bench, 2) == [0])
    #expect(rivals(bench, 1).union([0]) == [0, 2], "who holds nothing hears both")
    let seen = status(bench, 1).members[bench.index(2).value]
    #expect(seen.disbelief == .otherKey && seen.otherKeyID == 8)
    #expect(bench.now - seen.disbelievedSince! > .seconds(2))
    #expect(status(bench, 1).members[bench.index(0).value].disbelief == nil)
    #expect(status(bench, 2).members[bench.index(1).value].disbelief == .otherKey)
    bench.exchangeKeys(2, [7])
    bench.run(.milliseconds(200))
    #expect(bench.holders().count == 1)
    for index in 0..<3 {
      #expect(rivals(bench, index).isEmpty)
      #expect(status(bench, index).members.allSatisfy { $0.disbelief == nil })
    }
  }

  @Test("a copy in another key, as an exchange of keys brings them, makes no stranger of a member that is heard")
  func copies() {
    var bench = Bench(count: 2)
    bench.run(.milliseconds(500))
    bench.exchangeKeys(0, [8, 7])
    bench.run(.seconds(3))
    let seen = status(bench, 1).members[bench.index(0).value]
    #expect(seen.disbelief == nil && seen.otherKeyID == 8)
    #expect(bench.holders() == [0])
    bench.nodes[0] = nil
    bench.run(.milliseconds(200))
    #expect(bench.holders() == [1] && rivals(bench, 1).isEmpty)
    #expect(status(bench, 1).members[bench.index(0).value].disbelief == nil, "it is dead, and no stranger")
  }

  @Test("a node that the others have removed learns it from them, also after a restart, and until they list it again")
  func removed() {
    var bench = Bench(count: 3)
    bench.run(.milliseconds(500))
    let size = bench.sent[0].count
    for index in 0..<2 {
      var changed = bench.configurations[index]
      changed.members.removeLast()
      bench.reload(index, changed)
    }
    bench.run(.milliseconds(500))
    func disbeliefs() -> [Disbelief?] { (0..<2).map { status(bench, 2).members[bench.index($0).value].disbelief } }
    #expect(disbeliefs() == [.unlisted, .unlisted])
    bench.start(2)
    bench.run(.milliseconds(500))
    #expect(disbeliefs() == [.unlisted, .unlisted])
    #expect(bench.holders() == [0])
    for index in 0..<2 { bench.reload(index, bench.configurations[index]) }
    // Both sides forget after two seconds.
    bench.run(.seconds(5))
    #expect(disbeliefs() == [nil, nil])
    #expect(bench.sent[0].count <= size, "heartbeats are as short as before")
  }

  @Test("a member that hears nobody, and is heard, is named with what it holds")
  func deaf() {
    var bench = Bench(count: 3)
    bench.run(.milliseconds(500))
    bench.cut = [[0, 2], [1, 2]]
    bench.run(.seconds(1))
    #expect(bench.holders() == [0, 2])
    #expect(rivals(bench, 0) == [2] && rivals(bench, 1).union([0]) == [0, 2])
    // As a new boot nobody believes it.
    bench.start(2)
    bench.run(.seconds(8))
    #expect(bench.holders() == [0, 2] && rivals(bench, 0) == [2])
    #expect(status(bench, 1).members[bench.index(2).value].disbelief == .unconfirmed)
    bench.nodes[2] = nil
    bench.run(.seconds(3))
    #expect(rivals(bench, 0).isEmpty && rivals(bench, 1).isEmpty, "what is not repeated is forgotten")
  }

  @Test func `a node that starts unheard takes no VIP while another machine answers for it`() {
    var bench = Bench(count: 2)
    bench.run(.milliseconds(500))
    bench.cut = [[0, 1], [1, 0]]
    bench.start(1)
    for _ in 0..<8 {
      bench.command(1, .answeredElsewhere(VIPIndex(0)))
      bench.run(.seconds(1))
    }
    #expect(bench.holders() == [0])
    bench.nodes[0] = nil
    bench.run(.seconds(3))
    #expect(bench.holders() == [1])
  }

  @Test func `responses to ARP delay no failover`() {
    var bench = Bench(count: 2)
    bench.run(.milliseconds(500))
    bench.nodes[0] = nil
    bench.command(1, .answeredElsewhere(VIPIndex(0)))
    bench.run(.milliseconds(200))
    #expect(bench.holders() == [1])
  }

  @Test(arguments: [2, 3]) func `only a holder that is cut off from several members yields to a claim`(count: Int) {
    var bench = Bench(count: count)
    bench.run(.milliseconds(500))
    bench.cut = [[0, 1], [1, 0], [2, 1], [1, 2]]
    bench.run(.milliseconds(500))
    bench.command(0, .disputed(VIPIndex(0), by: bench.index(1)))
    bench.command(1, .disputed(VIPIndex(0), by: bench.index(0)))
    bench.run(.seconds(1))
    #expect(bench.holders() == (count == 2 ? [0, 1] : [0]))
    bench.cut = []
    bench.run(.milliseconds(500))
    bench.nodes[0] = nil
    bench.run(.milliseconds(200))
    #expect(bench.holders() == [1])
  }
}
