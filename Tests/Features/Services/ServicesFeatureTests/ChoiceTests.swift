// `resume --from NODE --accept-loss`: the statement of the loss, and the refusal of a needless one.

import APIModel
import Primitives
import Services
import ServicesFeature
import Testing

@Suite struct `An accepted loss` {
  private let n2 = NodeName("n2")!
  private let n3 = NodeName("n3")!
  private let leaders = ["n1", "n2", "n3"].map { NodeName($0)! }

  private func replica(_ marks: [(term: String, start: UInt64)], end: UInt64, identity: String = "7") -> ServiceView {
    var view = ServiceView(
      name: "db", role: .follower, term: "5.n1", leader: leaders[0], position: end, isFit: true, copies: [leaders[0]])
    let stretches = marks.map { Stretch(term: Term($0.term), start: $0.start) }
    view.lineage = ServiceView.Lineage(History(identity: identity, stretches: stretches, end: end))
    return view
  }

  /// The last leader n1 is lost, and the operator chooses n2.
  private func better(_ other: ServiceView, _ change: (inout ServiceView) -> Void = { _ in }) -> NodeName? {
    var own = replica([("3.n1", 0)], end: 100)
    change(&own)
    return ServiceViews([n2: [own], n3: [other]]).betterChoice(than: n2, among: leaders, in: "db")
  }

  @Test func `is refused beside a node with the same data and more`() {
    #expect(better(replica([("3.n1", 0)], end: 101)) == n3)
    #expect(better(replica([("3.n1", 0), ("5.n1", 100)], end: 200)) == n3)
  }

  @Test func `is allowed beside a node with as much, or with other data`() {
    #expect(better(replica([("3.n1", 0)], end: 100)) == nil)
    #expect(better(replica([("3.n1", 0), ("5.n1", 90)], end: 200)) == nil)
    #expect(better(replica([("3.n1", 0)], end: 200, identity: "8")) == nil)
  }

  @Test func `is allowed beside a node that cannot lead`() {
    var other = replica([("3.n1", 0)], end: 200)
    let views = ServiceViews([n2: [replica([("3.n1", 0)], end: 100)], n3: [other]])
    #expect(views.betterChoice(than: n2, among: [n2], in: "db") == nil)
    other.isFit = false
    #expect(better(other) == nil)
  }

  @Test func `is allowed after a restore`() {
    let other = replica([("3.n1", 0)], end: 200)
    #expect(better(other) { $0.isPaused = true } == nil)
    #expect(better(other) { $0.lineage = nil } == nil)
    #expect(better(other) { $0.isRolledBack = true } == n3, "a replica that only lags is below the watermark too")
  }

  @Test func `waits for the position of a replica that starts`() {
    func unknown(_ change: (inout ServiceView, inout ServiceView) -> Void) -> NodeName? {
      var (own, other) = (replica([("3.n1", 0)], end: 100), replica([("3.n1", 0)], end: 100))
      change(&own, &other)
      return ServiceViews([n2: [own], n3: [other]]).unknownPosition(for: n2, among: leaders, in: "db")
    }
    #expect(unknown { own, _ in (own.position, own.role) = (nil, .stopped) } == n2)
    #expect(unknown { _, other in other.position = nil } == n3)
    #expect(unknown { _, other in (other.position, other.role, other.hook) = (nil, .stopped, "demote") } == n3)
    #expect(unknown { _, other in (other.position, other.role) = (nil, .stopped) } == nil)
    #expect(unknown { own, _ in (own.position, own.isPaused) = (nil, true) } == nil)
    #expect(unknown { _, _ in } == nil)
  }

  @Test func `names the nodes that have more, or may have more`() {
    let views = ServiceViews([n2: [replica([("3.n1", 0)], end: 100)], n3: [replica([("3.n1", 0)], end: 130)]])
    #expect(
      views.cost(of: n2, in: "db")
        == "writes that n2 lacks are lost (n3 is 30 bytes ahead; the last leader n1 reports no position, and may be ahead)"
    )
  }
}
