// The order of successors, and the member that relieves a drained holder.

import Fitness
import Primitives
import Testing

@Suite struct `A placement` {
  private func member(_ name: String, priority: UInt16 = 1, _ change: (inout Contender) -> Void = { _ in }) -> Contender
  {
    var one = Contender(
      NodeName(name)!, priority: priority, isHealthy: true, grades: .beforeFirstResults(isEligible: true))
    change(&one)
    return one
  }

  private func unfit(_ name: String, priority: UInt16 = 1, isStrict: Bool = false) -> Contender {
    member(name, priority: priority) { $0.fail(.requirement(0), isStrict: isStrict) }
  }

  private func place(_ all: Contender..., keepsMajority: Bool = true) -> Placement {
    Placement(holder: NodeName("n1"), all, keepsMajority: keepsMajority, isPair: all.count == 2)
  }

  @Test func `orders by priority, then by name, with last resorts at the end`() {
    let placement = place(member("n1"), member("n4"), member("n3"), member("n5", priority: 2), unfit("n2", priority: 9))
    #expect(placement.successors.map(\.text) == ["n5", "n3", "n4", "n2"])
    #expect(placement.standbys.map(\.text) == ["n5", "n3", "n4"] && placement.relief?.text == "n5")
  }

  @Test func `names no member that is drained or fails a strict requirement`() {
    let placement = place(member("n1"), member("n2") { $0.exclude(.drained) }, unfit("n3", isStrict: true))
    #expect(placement.successors.isEmpty && placement.relief == nil)
    #expect(placement.contenders.map(placement.exclusion) == [nil, .drained, .requirements])
  }

  @Test func `hands over to a last resort only if the holder shares its fault`() {
    #expect(place(member("n1"), unfit("n2")).relief == nil)
    #expect(place(unfit("n1"), unfit("n2")).relief?.text == "n2")
  }

  @Test func `passes over a member that the holder cannot hand over to, but lets it take over`() {
    let placement = place(member("n1"), member("n2") { $0.handoverObstacle = .unlinked }, member("n3"))
    #expect(placement.successors.first?.text == "n2" && placement.relief?.text == "n3")
  }

  @Test func `has no successor without a majority`() {
    let placement = place(member("n1"), member("n2"), keepsMajority: false)
    #expect(placement.successors.isEmpty && placement.contenders.map(placement.exclusion) == [nil, .noMajority])
  }
}
