// The heartbeat thread reads every datagram at once after a bell, and during a flood.

import Primitives
import Testing

@testable import Elector

@Suite("Lazy reading of heartbeats")
struct LazyReadingTests {
  private let start = Instant(nanoseconds: 1_000_000_000)

  @Test func `the heartbeats of the largest cluster are no flood`() {
    var reading = LazyReading()
    for tick in 0..<1_000 as Range<Int64> {
      reading.noteDatagrams(63, now: start + .milliseconds(10 * tick))
      #expect(reading.isAllowed(now: start + .milliseconds(10 * tick)))
    }
  }

  @Test func `the sockets are watched for a while after a bell`() {
    var reading = LazyReading()
    reading.noteBell(now: start)
    #expect(!reading.isAllowed(now: start + .milliseconds(49)))
    #expect(reading.isAllowed(now: start + .milliseconds(50)))
  }

  @Test func `a flood counts although each pass reads one datagram, and a bell does not shorten its effect`() {
    var reading = LazyReading()
    for number in 0..<1_000 as Range<Int64> { reading.noteDatagrams(1, now: start + .microseconds(50 * number)) }
    reading.noteBell(now: start + .seconds(1))
    #expect(!reading.isAllowed(now: start + .seconds(9)))
    #expect(reading.isAllowed(now: start + .seconds(11)))
  }
}
