// The events that a member logs about the moves of VIPs to other members.

import Agent
import Control
import Primitives
import Testing

@Suite struct MoveTrackerTests {
  private struct Member {
    var tracker: MoveTracker = MoveTracker(node: NodeName("n3")!)
    var now: Instant = Instant(nanoseconds: 1_000_000_000)

    var vip: VIPStatus = VIPStatus(
      name: "web", holder: nil, role: .idle, sinceUnixNanoseconds: 0, cause: "", ineligible: nil)

    var shown: String { tracker.cause(of: vip) }

    mutating func sees(_ holder: String?, _ cause: String = "seen") -> [MoveTracker.Effect] {
      (vip.holder, vip.cause) = (holder.flatMap { NodeName($0) }, cause)
      return tracker.observe([vip], now: now)
    }

    mutating func hears(_ holder: String, _ cause: String) -> [MoveTracker.Effect] {
      tracker.hear(vip: "web", from: NodeName(holder)!, cause: cause, now: now)
    }
  }

  private func moved(_ cause: String) -> [MoveTracker.Effect] { [.record(vip: "web", cause: cause)] }

  @Test func `a move is logged once with the new holder's cause, whether that comes first or last`() {
    var member: Member = Member()
    #expect(member.sees("n1") + member.hears("n1", "nobody held it") == [])
    #expect(member.sees(nil) + member.sees("n2") == [])
    #expect(member.hears("n2", "drained") == moved("from n1 to n2: drained"))
    #expect(member.hears("n1", "failback") + member.sees("n2") == [])
    #expect(member.sees("n1") == moved("from n2 to n1: failback"))
    #expect(member.sees(nil) + member.sees("n1") == [])
  }

  @Test func `without a fitting announcement, a move gets this member's own cause`() {
    var member: Member = Member()
    #expect(member.sees("n1") + member.hears("n2", "stale") == [])
    member.now = member.now + MoveTracker.timeout
    #expect(member.sees("n2", "n1 left") + member.hears("n4", "split brain") == [])
    #expect(member.sees("n1", "n2 left") == moved("from n1 to n2: n1 left"))
    member.now = member.now + MoveTracker.timeout
    #expect(member.tracker.observe(nil, now: member.now) == moved("from n2 to n1: n2 left"))
  }

  @Test func `the status shows the holder's own cause, and never that of its earlier gain`() {
    var member: Member = Member()
    _ = member.hears("n1", "failback") + member.sees("n1") + member.hears("n4", "split brain")
    #expect(member.shown == "failback")
    _ = member.sees("n2") + member.hears("n2", "n1 left")
    #expect(member.shown == "n1 left")
    member.now = member.now + MoveTracker.timeout
    _ = member.sees("n1")
    #expect(member.shown == "seen")
    _ = member.hears("n1", "n2 left")
    #expect(member.shown == "n2 left")
    member.tracker.lose(NodeName("n1")!)
    #expect(member.shown == "seen")
  }

  @Test func `the taker of a vacant VIP says why it was the one`() {
    var member: Member = Member()
    member.vip.wasVacant = true
    _ = member.sees(nil, "nobody held it")
    #expect(member.shown == "nobody held it")
    let cause: String = "nobody held it, and n3 was first in line"
    #expect(member.sees("n3", "nobody held it") == [.announce(vip: "web", cause: cause)] && member.shown == cause)
  }

  @Test func `the new holder announces its gain once, and logs no move`() {
    var member: Member = Member()
    #expect(member.sees("n1") + member.sees("n3", "n1 left") == [.announce(vip: "web", cause: "n1 left")])
    #expect(member.sees("n3") == [])
  }
}
