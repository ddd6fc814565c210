// The rule for the leader of a service.

import Fitness
import Primitives
import Testing

@Suite struct ServiceFitnessTests {
  let nodes = ["n1", "n2"].compactMap { (text: String) in NodeName(text) }

  /// Plays five minutes, and counts the handovers.
  func moves(isLossy: (_ node: Int, _ leader: Int) -> Bool) -> Int {
    var (members, leader, count) = ([ServiceFitness(), ServiceFitness()], 0, 0)
    for round in 0..<30 {
      let now = Instant(nanoseconds: 0) + .seconds(Int64(round) * 10)
      let grades = nodes.indices.map { isLossy($0, leader) ? Grades(bad: .link) : Grades(good: .link) }
      let all = Dictionary(uniqueKeysWithValues: zip(nodes, grades))
      let named = nodes.indices.flatMap {
        members[$0].successors(of: nodes[$0], among: all, leader: nodes[leader], now: now)
      }
      if let next = named.first.flatMap(nodes.firstIndex) { (leader, count) = (next, count + 1) }
    }
    return count
  }

  @Test func aLeaderWithABadLinkHandsOverOnce() { #expect(moves { node, _ in node == 0 } == 1) }
  @Test func aSharedFaultMovesNothing() { #expect(moves { _, _ in true } == 0) }
  @Test func aFaultThatFollowsTheServiceStopsMovingIt() { #expect(moves { $0 == $1 } == 3) }
}
