// The agent's parts step seldom while nothing changes, and at once when something does.

import AgentKit
import Primitives
import Testing

@Suite("The pace of the parts' steps")
struct StepPaceTests {
  @Test
  func `steps are frequent after the start, after a change and before a deadline, and otherwise come once a second`() {
    let start = Instant(nanoseconds: 1_000_000_000)
    var pace = StepPace(now: start)
    func pause(at second: Int64, isChange: Bool = false, hasDeadline: Bool = false) -> Int64 {
      let now: Instant = start + .seconds(second)
      return (pace.next(after: now, isChange: isChange, hasDeadline: hasDeadline) - now).milliseconds
    }
    let pauses: [Int64] = [
      pause(at: 15), pause(at: 16), pause(at: 20, hasDeadline: true), pause(at: 21), pause(at: 30, isChange: true),
      pause(at: 45), pause(at: 46),
    ]
    #expect(pauses == [150, 1_000, 150, 1_000, 150, 150, 1_000])
  }

  @Test func `requests between two steps share one timer, and an earlier step cancels it`() {
    let start = Instant(nanoseconds: 1_000_000_000)
    let due: Instant = start + .milliseconds(100)
    var spacing = StepSpacing()
    spacing.beginStep(now: start)
    let timers: [Instant] = (0..<63).compactMap { _ in spacing.request() }
    #expect(timers == [due])
    #expect(spacing.isWaiting(for: due))
    spacing.beginStep(now: start + .milliseconds(40))
    #expect(!spacing.isWaiting(for: due))
    let next: Instant? = spacing.request()
    #expect(next == start + .milliseconds(140))
    #expect(!spacing.isWaiting(for: due))
  }
}
