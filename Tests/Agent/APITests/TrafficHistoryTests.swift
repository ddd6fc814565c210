// The history behind the dashboard's plots.

import API
import APIModel
import Control
import Primitives
import Testing

@Suite struct TrafficHistoryTests {
  private let n1 = NodeName("n1")!
  private let n2 = NodeName("n2")!

  /// Seconds after the start of some step.
  private func time(_ seconds: Double) -> Int64 { 1_800_000_000_000_000_000 + Int64(seconds * 1e9) }

  private func sample(_ requests: UInt64, seconds: Int64 = 2, latencies: [UInt32] = []) -> TrafficSample {
    TrafficSample(TrafficTally(requests: requests, latencies: latencies), span: .milliseconds(seconds * 1_000))
  }

  private func requests(_ history: TrafficHistory, started: Double = 0, at seconds: Double) -> [UInt64] {
    history.points(started: time(started), now: time(seconds)).map(\.requests)
  }

  @Test func `even traffic gives an even line, although the samples do not fit the steps`() {
    var history = TrafficHistory()
    for second in stride(from: 3.0, through: 45, by: 3) {
      _ = history.record(sample(300, seconds: 3), of: n1, now: time(second))
    }
    #expect(requests(history, at: 45) == [1_000, 1_000, 1_000, 1_000])
  }

  @Test func `a step is shown once its samples have arrived, and a step without traffic is zero`() {
    var history = TrafficHistory()
    _ = history.record(sample(7), of: n1, now: time(15))
    #expect(requests(history, at: 24) == [0])
    #expect(requests(history, at: 35) == [0, 7, 0])
  }

  @Test func `members add up, and repeated or late messages change nothing`() {
    var (here, there) = (TrafficHistory(), TrafficHistory())
    _ = here.record(sample(1), of: n1, now: time(4))
    let first = there.record(sample(10), of: n2, now: time(4))
    let second = there.record(sample(10), of: n2, now: time(6))
    for entries in [first, second, second, first] { here.merge(entries, of: n2, now: time(7)) }
    #expect(requests(here, at: 15) == [21])
  }

  @Test func `a restarted member gets its past back from a peer`() {
    var (peer, restarted) = (TrafficHistory(), TrafficHistory())
    _ = peer.record(sample(5), of: n2, now: time(4))
    _ = restarted.record(sample(3), of: n2, now: time(24))
    restarted.merge(peer.entries(of: n2), of: n2, now: time(25))
    #expect(requests(restarted, started: 21, at: 35) == [5, 0, 3])
  }

  @Test func `only an hour is kept, and only of so many members`() {
    var history = TrafficHistory()
    _ = history.record(sample(1), of: n2, now: time(5))
    for second in stride(from: 5.0, to: 4_000, by: 10) { _ = history.record(sample(1), of: n1, now: time(second)) }
    #expect(history.nodes == [n1] && history.entries(of: n1).count == 362)
    #expect(requests(history, at: 4_000) == Array(repeating: 1, count: 360))
    for number in 0..<100 { _ = history.record(sample(1), of: NodeName("m\(number)")!, now: time(4_005)) }
    #expect(history.nodes.count == TrafficHistory.maximumMemberCount)
  }

  @Test func `impossible steps and histograms are ignored`() {
    var history = TrafficHistory()
    let long = TrafficTally(requests: 1, latencies: Array(repeating: 1, count: TrafficTally.classCount + 1))
    let one = TrafficTally(requests: 1)
    history.merge(
      [.init(step: .min, tally: one), .init(step: .max, tally: one), .init(step: 180_000_000, tally: long)], of: n2,
      now: time(0))
    #expect(history.nodes.isEmpty)
  }

  @Test func `the percentiles cover the requests of all members`() throws {
    func times(_ count: UInt32, microseconds: UInt64) -> [UInt32] {
      Array(repeating: 0, count: LatencyBuckets.index(microseconds: microseconds) / TrafficTally.bucketsPerClass) + [
        count
      ]
    }
    var history = TrafficHistory()
    _ = history.record(sample(950, latencies: times(950, microseconds: 2_500)), of: n1, now: time(5))
    _ = history.record(sample(50, latencies: times(50, microseconds: 900_000)), of: n2, now: time(5))
    let points = history.points(started: time(0), now: time(25))
    #expect((2_048...3_072).contains(try #require(points[0].medianMicroseconds)))
    #expect((786_432...1_048_576).contains(try #require(points[0].p99Microseconds)))
    #expect(points[1].medianMicroseconds == nil)
  }
}
