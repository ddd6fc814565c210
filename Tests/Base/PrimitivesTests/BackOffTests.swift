// Pauses between attempts.

import Primitives
import Testing

@Suite struct `A back-off` {
  @Test func `doubles up to its limit, and starts again after a success`() {
    var backOff = BackOff(from: .seconds(1), to: .seconds(5))
    #expect((0..<5).map { _ in backOff.next() } == [1, 2, 4, 5, 5].map(TimeSpan.seconds))
    backOff.reset()
    #expect(backOff.next() == .seconds(1))
  }

  @Test(arguments: [40, 62, 63, Int.max]) func `does not overflow`(_ failures: Int) {
    #expect(BackOff(from: .seconds(1), to: .seconds(60)).delay(afterFailures: failures) == .seconds(60))
  }
}
