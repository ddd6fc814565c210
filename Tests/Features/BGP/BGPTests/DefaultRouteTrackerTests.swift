// When a missing default route makes a node ineligible.

import BGP
import Primitives
import Testing

struct DefaultRouteTrackerTests {
  /// The looks at the route are a second apart.
  private func isHindered(after looks: Bool..., elsewhere: [IPAddress.Family] = [.v4]) -> Bool {
    var (tracker, now) = (DefaultRouteTracker(), Instant(nanoseconds: 0))
    for hasRoute in looks {
      now = now + .seconds(1)
      tracker.take(hasRoute ? [.v4] : [], now: now)
    }
    return tracker.obstacle(to: [IPAddress(v4: 0xcb00_710a)], elsewhere: elsewhere) != nil
  }

  @Test func `a lasting loss counts until the route returns`() {
    #expect(isHindered(after: true, false, false, false))
    #expect(!isHindered(after: true, false, false, true, false))
    #expect(!isHindered(after: true, false, false, false, true))
  }

  @Test func `a route that this node never had, or that all have lost, does not count`() {
    #expect(!isHindered(after: false, false, false, false))
    #expect(!isHindered(after: true, false, false, false, elsewhere: [.v6]))
  }
}
