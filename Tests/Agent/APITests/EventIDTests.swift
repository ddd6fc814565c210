// A stream of events resumes at the right place, or admits a gap.

import API
import APIModel
import Control
import Testing

@Suite struct EventIDTests {
  private static func event(_ nanoseconds: Int64, _ subject: String, node: String = "n1") -> APIEvent {
    APIEvent(time: APITime(unixNanoseconds: nanoseconds), node: node, kind: "k", subject: subject, cause: "")
  }

  /// Two share a millisecond, and then the clock is set back.
  private let events = [event(5_000_001, "a"), event(5_000_002, "b"), event(2_000_000, "c"), event(9_000_000, "d")]

  @Test func `the order of the log counts, not the clock`() {
    for (place, event) in events.enumerated() {
      let rest = EventID.resume(events, after: EventID.of(event))
      #expect(rest.events == Array(events[(place + 1)...]) && !rest.hasGap)
    }
  }

  @Test func `another node's id is placed by its time`() {
    let rest = EventID.resume(events, after: EventID.of(Self.event(6_000_000, "a", node: "n2")))
    #expect(rest.events == [events[3]] && rest.hasGap)
  }

  @Test(arguments: ["-", "x", "99999999999999999999999-0"]) func `an unreadable id loses nothing`(id: String) {
    let rest = EventID.resume(events, after: id)
    #expect(rest.events == events && rest.hasGap)
  }
}
