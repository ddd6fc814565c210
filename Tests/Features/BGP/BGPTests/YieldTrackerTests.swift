// When a holder without sessions gives way to an ineligible member.

import BGP
import Primitives
import Testing

struct YieldTrackerTests {
  /// The steps are two seconds apart.
  private func withholding(_ steps: (isOutdone: Bool, holdsVIP: Bool)...) -> [Bool] {
    var (tracker, now) = (YieldTracker(), Instant(nanoseconds: 0))
    return steps.map {
      now = now + .seconds(2)
      tracker.follow(isOutdone: $0.isOutdone, holdsVIP: $0.holdsVIP, now: now)
      return tracker.withholdsRoutes
    }
  }

  @Test func `a stuck holder gives way until it has a session`() {
    let found = withholding((true, true), (true, true), (true, true), (true, false), (false, false))
    #expect(found == [false, false, true, true, false])
  }

  @Test func `a handover or a short fault withholds nothing`() {
    #expect(!withholding((true, true), (true, false), (true, false), (true, false)).contains(true))
    #expect(!withholding((true, true), (true, true), (false, true), (true, true)).contains(true))
  }
}
