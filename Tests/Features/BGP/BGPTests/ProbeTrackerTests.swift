// The standbys' probes through the routers, from their results to the condition.

import APIModel
import BGP
import BGPFeature
import Primitives
import Testing

struct ProbeTrackerTests {
  private let holder = NodeName("n1")!

  private func report(after results: [Bool], others: [IPAddress] = [], movesTo next: String = "n1") -> MemberReport {
    var (tracker, report) = (ProbeTracker(), MemberReport())
    tracker.follow([v4: holder], reachedByOthers: others)
    for result in results { tracker.note(v4, at: holder, isReached: result) }
    tracker.follow([v4: NodeName(next)!], reachedByOthers: [])
    tracker.add(to: &report)
    return report
  }

  @Test func `only lasting silence of a proven address counts`() {
    #expect(report(after: [true, false, false, false]).unreached == [v4])
    #expect(report(after: [false, false, false], others: [v4]).unreached == [v4])
    #expect(report(after: [false, false, false]).unreached == [])
    #expect(report(after: [false, true, false, false]).unreached == [])
    #expect(report(after: [true, false, false, false], movesTo: "n2").unreached == [])
  }

  @Test func `an address that no standby has ever reached is a warning`() {
    func codes(_ second: [Bool], _ third: [Bool]) -> [Condition.Code] {
      BGPStatus(reports: [NodeName("n2")!: report(after: second), NodeName("n3")!: report(after: third)])
        .probeConditions(of: "web", addresses: [v4], holder: holder).map(\.code)
    }
    #expect(codes([false, false], []) == [])
    #expect(codes([false, false, false], []) == [.bgpUnverified])
    #expect(codes([false, false, false], [true]) == [])
    #expect(codes([false, false, false], [true, false, false, false]) == [.bgpFailing])
  }

  @Test func `a standby that alone gets no response never counts`() {
    var (tracker, report) = (ProbeTracker(), MemberReport())
    for others in [[v4], [v4], [v4], [v4], []] {
      tracker.follow([v4: holder], reachedByOthers: others)
      tracker.note(v4, at: holder, isReached: false)
    }
    tracker.add(to: &report)
    #expect(report.unreached == [])
  }

  @Test(arguments: [false, true]) func `one standby's response clears the holder`(responds: Bool) {
    let status = BGPStatus(reports: [
      NodeName("n2")!: report(after: [true, false, false, false]), NodeName("n3")!: report(after: [responds]),
    ])
    #expect(status.probeConditions(of: "web", addresses: [v4, v6], holder: holder).isEmpty == responds)
  }
}
