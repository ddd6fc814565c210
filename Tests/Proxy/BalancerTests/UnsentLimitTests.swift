// The limit of unsent bytes follows the receiver's rate.

import Balancer
import Testing

@Suite("The limit of unsent bytes") struct UnsentLimitTests {
  /// The receiver takes 64 KiB at a time, at this rate.
  private func send(_ limit: inout UnsentLimit, kibibytesPerSecond rate: Int, seconds: Range<Int>) {
    for step in (seconds.lowerBound * rate / 64)..<(seconds.upperBound * rate / 64) {
      _ = limit.noteSending(64 * 1024)
      _ = limit.noteFull(atMillisecond: UInt32(1 + step * 64_000 / rate))
    }
  }

  @Test("a short connection gets none") func short() {
    var limit = UnsentLimit()
    let changes = [limit.noteSending(100_000), limit.noteSending(100_000), limit.noteSending(100_000)]
    #expect(changes == [false, true, false] && limit.byteCount == UnsentLimit.smallest)
  }

  @Test("it grows with the rate", arguments: [(100, 128), (1_500, 128), (3_000, 256), (10_000, 1024), (100_000, 2048)])
  func grows(rate: Int, kibibytes: Int) {
    var limit = UnsentLimit()
    send(&limit, kibibytesPerSecond: rate, seconds: 0..<10)
    #expect(Int(limit.byteCount) == kibibytes * 1024)
  }

  @Test("it stays below its ceiling, and shrinks when the receiver slows down") func shrinks() {
    var limit = UnsentLimit()
    limit.ceiling = 512 * 1024
    send(&limit, kibibytesPerSecond: 100_000, seconds: 0..<1)
    #expect(limit.byteCount == limit.ceiling)
    send(&limit, kibibytesPerSecond: 100, seconds: 1..<20)
    #expect(limit.byteCount == UnsentLimit.smallest)
  }
}
