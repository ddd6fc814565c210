// The count of failed connections.

import Health
import Primitives
import Testing

@Suite struct `Failed connections` {
  /// The verdict of each round, which is its second, its failures and the requests so far.
  private func verdicts(_ rounds: [(Double, Int, UInt64)]) -> [Bool] {
    var failures = ConnectionFailures(settings: PassiveSettings())
    return rounds.map { failures.handle(failures: $1, requests: $2, now: Instant(nanoseconds: Int64($0 * 1e9))) }
  }

  @Test func `eject at the configured number within the time, and not in a slower row`() {
    let rounds: [(Double, Int, UInt64)] = [(0, 1, 0), (1, 1, 1), (2, 1, 2), (3, 1, 3), (10.5, 1, 5), (10.6, 1, 6)]
    #expect(verdicts(rounds) == [false, false, false, false, false, true])
    #expect(verdicts([(1, 1000, 1000)]) == [true])
  }

  @Test func `eject no busy server for a few among many requests`() {
    #expect(!verdicts((0..<20).map { (Double($0) / 10, 1, UInt64($0 * 1000)) }).contains(true))
    #expect(verdicts((0..<5).map { (Double($0) / 10, 1, UInt64($0 * 10)) }).last == true)
  }

  @Test func `in a burst are measured by the requests of the time before`() {
    let busy: [(Double, Int, UInt64)] = (1...5).map { (Double($0), 0, UInt64($0) * 10_000) }
    #expect(verdicts(busy + [(5.5, 30, 55_000), (5.6, 500, 55_500)]).suffix(2) == [false, true])
    #expect(verdicts((1...5).map { (Double($0), 0, 10) } + [(5.5, 5, 15)]).last == true)
  }

  @Test(arguments: [(50, 1, 0), (50, 2, 1), (50, 3, 1), (50, 4, 2), (100, 3, 2), (0, 9, 0), (34, 3, 1), (33, 3, 0)])
  func `eject a share of the pool at most, never the last server, and each time for as long`(
    _ percent: Int, _ count: Int, _ expected: Int
  ) {
    var group = EjectionGroup()
    for second in [1, 32, 63] as [Int64] {
      var members = (0..<count).map {
        EjectionGroup.Member(
          identity: UInt64($0), role: .serving, weight: 1, settings: PassiveSettings(atMostPercent: percent),
          sample: ResponseSample())
      }
      let now = Instant(nanoseconds: second * 1_000_000_000)
      group.judge(members, window: .seconds(10), now: now)
      #expect(!members.contains { group.isEjected($0.identity) })
      for place in members.indices.dropFirst(count > 1 ? 1 : 0) { members[place].failsToConnect = true }
      group.judge(members, window: .seconds(10), now: now)
      #expect(members.count { group.isEjected($0.identity) } == expected)
    }
  }
}
