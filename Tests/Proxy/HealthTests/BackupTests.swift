// A backup replaces a server only when most of that server's requests fail.

import Health
import Primitives
import Testing

/// Gives each round's requests and failures, 50 ms apart. Returns the rounds in which most requests fail.
private func majorities(_ rounds: [(Int, Int)]) -> [Int] {
  var surplus = FailureSurplus()
  return rounds.indices.filter { place in
    var counts = PoolJudge.Counts()
    (counts.requests, counts.failures) = rounds[place]
    let now = Instant(nanoseconds: Int64(place) * 50_000_000)
    return surplus.observe(counts, hasSuccess: counts.requests > counts.failures, needed: 5, now: now)
  }
}

@Suite struct `A backup` {
  @Test func `sees a breakdown after five failures, whatever has succeeded before`() {
    #expect(majorities([(1_000, 0), (1_000, 1)] + Array(repeating: (1, 1), count: 4)) == [5])
  }

  @Test func `needs a clear lead of failures after mixed responses, and forgets those after a minute`() {
    let mixed = [(1, 1), (2, 0)]
    #expect(majorities(mixed + Array(repeating: (1, 1), count: 20)) == [21])
    #expect(majorities(mixed + Array(repeating: (0, 0), count: 1_200) + Array(repeating: (1, 1), count: 5)) == [1_206])
  }

  @Test(arguments: [(1, true, false), (6, true, true), (1, false, true)])
  func `takes the clients only if most connections fail, unlike a regular peer`(
    failed: Int, isBackup: Bool, ejects: Bool
  ) {
    var (pool, surplus) = (PoolJudge(), FailureSurplus())
    var members = [0, 1].map {
      EjectionGroup.Member(
        identity: $0, role: .serving, weight: 1, settings: PassiveSettings(), sample: ResponseSample())
    }
    (members[0].failsToConnect, members[1].isBackup) = (true, isBackup)
    for round in 0..<Int64(20) {
      let now = Instant(nanoseconds: round * 50_000_000)
      var counts = PoolJudge.Counts()
      (counts.requests, counts.failedConnections) = (10, failed)
      counts.failsMost = surplus.observe(counts, hasSuccess: true, needed: 5, now: now)
      pool.judge(zip(members, [counts, PoolJudge.Counts()]).map(PoolJudge.Server.init), window: .seconds(10), now: now)
    }
    #expect(pool.group.isEjected(0) == ejects)
  }
}
