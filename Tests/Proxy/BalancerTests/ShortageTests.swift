// Which refusals make a shortage, and when it ends.

import Control
import Primitives
import Testing

@testable import Balancer

@Suite struct `A shortage` {
  /// The seconds in which the status shows it, for refusals in the given seconds.
  private func shown(_ refusals: [Int64]) -> [Int64] {
    let tracker = ShortageTracker()
    return (0..<200).filter { second in
      let now = Instant(nanoseconds: 0) + .seconds(second)
      for _ in refusals.filter({ $0 == second }) { tracker.note(.descriptors, now: now) }
      return !tracker.current(now: now).isEmpty
    }
  }

  @Test(arguments: [[1], [1, 10, 20, 30], Array(repeating: 1, count: 1_000), [0, 30, 60, 90, 120, 150]] as [[Int64]])
  func `needs more than a few refusals, one burst or rare ones`(refusals: [Int64]) { #expect(shown(refusals) == []) }

  @Test func `ends before an alert's 20 s if it was short`() { #expect(shown(Array(0...10)) == Array(4..<20)) }

  @Test func `has no gaps at a quiet site, and ends 30 s after the last refusal`() {
    #expect(shown(Array(stride(from: 0, through: 120, by: 20))) == Array(80..<150))
  }

  @Test func `counts each listener apart`() {
    let tracker = ShortageTracker()
    let times = (0..<8).map { Instant(nanoseconds: 0) + .seconds($0) }
    for (number, now) in times.enumerated() { tracker.note(.listenerConnections, slot: number % 2, limit: 9, now: now) }
    #expect(tracker.current(now: times[7]).isEmpty)
    tracker.note(.listenerConnections, slot: 1, limit: 9, now: times[7])
    #expect(tracker.current(now: times[7]) == [ShortageTracker.Key(kind: .listenerConnections, slot: 1): 9])
  }
}
