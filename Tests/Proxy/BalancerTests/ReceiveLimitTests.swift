// The window of a sender, in a model of a path with delay and a receiver with a rate.

import Balancer
import Primitives
import Testing

/// It advances by milliseconds. Its kernel doubles a window that has had no limit for a whole round trip.
private struct Path {
  var limit = ReceiveLimit()
  private var unsent = UnsentLimit()
  private var random: SeededRandom
  /// The ends of the windows that are on their way, one for each millisecond of the round trip.
  private var offers: [Int]
  private var (window, windowSince) = (64 * 1024, 0)
  private var (now, arrived, passed, waiting, isFull) = (0, 0, 0, 0, false)

  init(roundTrip: Int) {
    random = SeededRandom(seed: UInt64(roundTrip))
    offers = Array(repeating: 0, count: roundTrip)
  }

  /// Returns the percentage of its rate that the receiver got.
  mutating func run(kilobytesPerSecond rate: Int, seconds: Int) -> Int {
    var taken = 0
    for _ in 0..<(seconds * 1_000) {
      now += 1
      arrived = max(arrived, offers[now % offers.count])
      let count = min(waiting, Int.random(in: (rate / 2)...(rate * 3 / 2), using: &random))
      (taken, waiting) = (taken + count, waiting - count)
      if waiting < Int(unsent.byteCount) / 2 { isFull = false }
      if !isFull { pass() }
      if limit.byteCount != 0 {
        (window, windowSince) = (Int(limit.byteCount), now)
      } else if now - windowSince > offers.count {
        (window, windowSince) = (min(6 << 20, 2 * window), now)
      }
      offers[now % offers.count] = passed + window
    }
    return taken / (rate * seconds * 10)
  }

  private mutating func pass() {
    while !isFull {
      let count = min(arrived - passed, 64 * 1024)
      if count == 0 { return limit.noteDry(atMillisecond: UInt32(now)) }
      (passed, waiting) = (passed + count, waiting + count)
      _ = unsent.noteSending(count)
      isFull = waiting > Int(max(unsent.byteCount, UnsentLimit.smallest))
    }
    _ = unsent.noteFull(atMillisecond: UInt32(now))
    limit.noteFull(unsent, atMillisecond: UInt32(now))
  }
}

@Suite("The limit of a sender's window") struct ReceiveLimitTests {
  @Test(
    "a distant sender keeps its receiver busy", arguments: [(50, 12_000), (150, 12_000), (250, 12_000), (600, 2_000)])
  func distant(roundTrip: Int, rate: Int) {
    var path = Path(roundTrip: roundTrip)
    _ = path.run(kilobytesPerSecond: rate, seconds: 5)
    let percentage = path.run(kilobytesPerSecond: rate, seconds: 20)
    #expect(percentage >= 90)
  }

  @Test(
    "a slow receiver keeps the window small", arguments: [(1, 100), (1, 1_500), (50, 1_000), (250, 100), (600, 100)])
  func slow(roundTrip: Int, rate: Int) {
    var path = Path(roundTrip: roundTrip)
    _ = path.run(kilobytesPerSecond: rate, seconds: 20)
    #expect(path.limit.byteCount == 2 * UnsentLimit.smallest)
  }

  @Test("the window shrinks when the receiver slows down") func shrinks() {
    var path = Path(roundTrip: 250)
    _ = path.run(kilobytesPerSecond: 12_000, seconds: 5)
    _ = path.run(kilobytesPerSecond: 100, seconds: 60)
    #expect(path.limit.byteCount == 2 * UnsentLimit.smallest)
  }

  @Test("only a sender that keeps the receiver waiting gets more", arguments: [(1, 2), (100, 4)])
  func waits(milliseconds: UInt32, factor: Int32) {
    var limit = ReceiveLimit()
    limit.noteFull(UnsentLimit(), atMillisecond: .max)
    limit.noteDry(atMillisecond: .max)
    #expect(limit.byteCount == 0)
    limit.noteFull(UnsentLimit(), atMillisecond: .max &+ milliseconds)
    #expect(limit.byteCount == factor * UnsentLimit.smallest)
  }
}
