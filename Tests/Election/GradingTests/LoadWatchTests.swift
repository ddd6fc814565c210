// When the load of a link explains its losses.

import Grading
import Testing

struct LoadWatchTests {
  @Test func `a link may be full only near its peak, and never with little traffic`() {
    var watch = LoadWatch()
    let seen = ([50_000, 50_900, 54_900, 58_000, 60_000, 7, nil] as [UInt64?]).map {
      watch.record($0)
      return watch.mayBeFull
    }
    #expect(seen == [false, false, true, true, false, false, false])
  }
}
