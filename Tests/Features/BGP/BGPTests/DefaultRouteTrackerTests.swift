// When a missing default route counts as lost.

import BGP
import Primitives
import Testing

struct DefaultRouteTrackerTests {
  /// The looks at the route are a second apart.
  private func isHindered(after looks: Bool...) -> Bool {
    var (tracker, now) = (DefaultRouteTracker(), Instant(nanoseconds: 0))
    for hasRoute in looks {
      now = now + .seconds(1)
      tracker.take(hasRoute ? [.v4] : [], now: now)
    }
    return tracker.lost == [.v4]
  }

  @Test func `a lasting loss counts until the route returns`() {
    #expect(isHindered(after: true, false, false, false))
    #expect(!isHindered(after: true, false, false, true, false))
    #expect(!isHindered(after: true, false, false, false, true))
  }

  @Test func `a route that this node never had does not count`() {
    #expect(!isHindered(after: false, false, false, false))
  }
}
