// A node's eligibility and conditions over a series of polls, one each second.

import APIModel
import BGP
import BGPFeature
import Control
import Primitives
import Testing

private struct Node {
  static let name = NodeName("n1")!
  var tracker = AnnouncementTracker(daemon: "BIRD")
  var vip = AnnouncementTracker.VIP(addresses: [v4], isHeld: true)
  var now = Instant(nanoseconds: 0)
  var revision = ""

  var problem: String? { tracker.report.problem(of: "web") }
  var codes: [Condition.Code] {
    BGPStatus(reports: [Self.name: tracker.report]).conditions(
      of: "web", holder: vip.isHeld ? Self.name : nil
    ).map(\.code)
  }

  mutating func poll(_ count: Int = 1, exports: Bool = false, error: DaemonError? = nil) throws {
    var session = Session(name: "leaf", state: "Established")
    session.families = [.v4]
    var state = try DaemonState([session], wanted: [])
    (state.exports, state.revision) = ([v4: exports ? ["leaf"] : []], revision)
    for _ in 0..<count {
      now = now + .seconds(1)
      tracker.follow(["web": vip], now: now)
      tracker.take(error.map { .failure($0) } ?? .success(state), startedAt: now)
    }
  }
}

struct AnnouncementTrackerTests {
  @Test func `a shared route has an outage only if nobody announces it`() {
    func check(_ holder: MemberReport.Export, _ other: MemberReport.Export, _ codes: [Condition.Code]) {
      var (first, second) = (MemberReport(), MemberReport())
      (first.exports["web"], second.exports["web"]) = (holder, other)
      let status = BGPStatus(reports: [Node.name: first, NodeName("n2")!: second], shared: ["web"])
      #expect(status.conditions(of: "web", holder: Node.name).map(\.code) == codes)
      #expect(status.reach(of: "web", holder: Node.name).confirmed == codes.isEmpty)
    }
    check(.announced, .announced, [])
    check(.announced, .missing, [.bgpFailing])
    check(.announced, .stray, [.bgpFailing])
    check(.missing, .announced, [.bgpFailing])
    check(.missing, .missing, [.bgpOutage, .bgpFailing])
  }

  @Test func `a holder with a hung daemon keeps the VIP while the standbys reach it`() throws {
    var node = Node()
    try node.poll(exports: true)
    for isReached in [true, false] {
      node.vip.isReached = isReached
      try node.poll(5, error: DaemonError("no response"))
      #expect(node.tracker.keepsStaleRoute("web") == isReached)
      #expect(node.codes == [isReached ? .bgpFailing : .bgpOutage])
    }
  }

  @Test func `a node needs a session for each family`() throws {
    var node = Node()
    node.vip.addresses = [v4, v6]
    node.tracker.follow(["web": node.vip], now: node.now)
    #expect(node.problem == "waiting for BIRD")
    try node.poll()
    #expect(node.problem == "BIRD has no established IPv6 session" && node.codes == [.bgpOutage])
  }

  @Test(arguments: [(false, 2), (true, 0)])
  func `only an absent daemon counts at once`(isAbsent: Bool, tolerated: Int) throws {
    var node = Node()
    try node.poll(exports: true)
    try node.poll(tolerated, error: DaemonError("no", isAbsent: isAbsent))
    #expect(node.problem == nil && node.codes == [])
    try node.poll(error: DaemonError("no", isAbsent: isAbsent))
    #expect(node.problem != nil)
  }

  @Test(arguments: [false, true])
  func `a failed export is retried only after a change or in an outage`(isReconfigured: Bool) throws {
    var node = Node()
    try node.poll(2)
    #expect(node.problem == nil && node.codes == [.bgpOutage])
    try node.poll(2)
    (node.vip.isHeld, node.vip.isAnnouncedElsewhere) = (false, true)
    try node.poll(1_000)
    #expect(node.problem == "BIRD did not export the route" && node.codes == [.bgpFailing])
    if isReconfigured { node.revision = "new" } else { node.vip.isAnnouncedElsewhere = false }
    try node.poll(3)
    #expect(node.problem == nil)
  }

  @Test(arguments: [1, 4]) func `a holder's changed daemon gets a whole timeout to export`(polls: Int) throws {
    var node = Node()
    try node.poll(4)
    node.revision = "new"
    try node.poll(polls)
    (node.vip.isHeld, node.vip.isAnnouncedElsewhere) = (false, true)
    try node.poll()
    #expect((node.problem == nil) == (polls == 1))
  }

  @Test func `a reload lets a standby try its export again`() throws {
    var node = Node()
    try node.poll(4)
    (node.vip.isHeld, node.vip.isAnnouncedElsewhere) = (false, true)
    try node.poll()
    #expect(node.problem != nil)
    node.tracker.retry()
    #expect(node.problem == nil)
  }

  @Test(arguments: [false, true], [false, true])
  func `a holder outlasts a router's graceful restart while probes reach it`(isGraceful: Bool, isReached: Bool) throws {
    var node = Node()
    node.vip.isReached = isReached
    try node.poll(exports: true)
    var session = Session(name: "leaf", state: "Active")
    (session.families, session.isRouterRestarting) = ([.v4], isGraceful)
    node.tracker.take(.success(try DaemonState([session], wanted: [])), startedAt: node.now)
    let keeps = isGraceful && isReached
    #expect(node.tracker.keepsStaleRoute("web") == keeps)
    #expect(node.codes == [keeps ? .bgpFailing : .bgpOutage])
  }

  @Test func `a standby may export only for a moment`() throws {
    var node = Node()
    node.vip.isHeld = false
    try node.poll(3, exports: true)
    #expect(node.codes == [])
    try node.poll(exports: true)
    #expect(node.codes == [.bgpFailing])
  }
}
