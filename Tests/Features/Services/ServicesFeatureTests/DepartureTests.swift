// Whether a member may leave without taking the only copy of a write along.

import APIModel
import Primitives
import ServicesFeature
import Testing

@Suite struct `The removal of a member` {
  /// n1 led last. Only the `present` nodes report.
  private func loss(
    without node: String, present: [String], copies: [String], leading: Bool = false,
    _ change: (inout ServiceView) -> Void = { _ in }
  ) -> String? {
    let views = present.map { name in
      var view = ServiceView(
        name: "db", phase: leading && name == "n1" ? .leading : .following, role: .follower, term: "5.n1",
        leader: NodeName("n1"),
        position: 100, copies: copies.compactMap { NodeName($0) }, acknowledgements: min(1, copies.count - 1))
      change(&view)
      return (NodeName(name)!, [view])
    }
    return ServiceViews(Dictionary(uniqueKeysWithValues: views)).loss(without: NodeName(node)!, in: "db")
  }

  @Test func `loses nothing while another node leads`() {
    #expect(loss(without: "n3", present: ["n1", "n2"], copies: ["n1", "n2", "n3"], leading: true) == nil)
  }

  @Test func `loses the writes of a leader that went on alone`() {
    #expect(loss(without: "n1", present: ["n2", "n3"], copies: ["n1"]) != nil)
    #expect(loss(without: "n3", present: ["n2", "n3"], copies: ["n1"]) == nil)
  }

  @Test func `needs enough synchronous replicas without the last leader`() {
    #expect(loss(without: "n1", present: ["n2", "n3"], copies: ["n1", "n2", "n3"]) == nil)
    #expect(loss(without: "n1", present: ["n2"], copies: ["n1", "n2", "n3"]) != nil)
    #expect(loss(without: "n3", present: ["n2", "n3"], copies: ["n1", "n2", "n3"]) != nil)
  }

  @Test func `loses writes that the leader lacks`() {
    #expect(
      loss(without: "n2", present: ["n1", "n2"], copies: ["n1"], leading: true) { $0.hasOwnWrites = true } != nil)
    #expect(
      loss(without: "n3", present: ["n1", "n2"], copies: ["n1"], leading: true) { $0.knowsLostWrites = true } != nil)
  }

  @Test func `loses the writes that any member remembers`() {
    #expect(
      loss(without: "n3", present: ["n1", "n2"], copies: ["n1"], leading: true) {
        if $0.phase == .leading { $0.nodesAhead = [NodeName("n3")!] }
      } != nil)
  }

  @Test func `loses the writes of a second primary`() {
    #expect(loss(without: "n2", present: ["n1", "n2"], copies: ["n1"], leading: true) { $0.role = .leader } != nil)
  }

  @Test func `may lose anything before the first start, unless the member has no data`() {
    #expect(loss(without: "n1", present: ["n2", "n3"], copies: ["n1"]) { $0.term = nil } != nil)
    #expect(
      loss(without: "n2", present: ["n2", "n3"], copies: ["n1"]) { ($0.term, $0.holdsUserData) = (nil, false) } == nil)
  }
}
