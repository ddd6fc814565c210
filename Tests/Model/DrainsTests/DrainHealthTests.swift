// Which failed checks and requirements keep a node drained, and which do not.

import Control
import Drains
import Intents
import Primitives
import Testing

@Suite struct DrainHealthTests {
  private let nginx: Requirement = Requirement(.process("nginx"))
  private let cron: Requirement = Requirement(.process("cron"))

  private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

  /// Server `a` fails its check, and `passing` others pass it.
  private func isExcused(passing: Int, state: ServerState = .up, _ edit: (inout PoolConfiguration) -> Void) -> Bool {
    var pool = PoolConfiguration(
      name: "db", balance: .roundRobin, affinity: .none, servers: [], check: .init(kind: .none))
    edit(&pool)
    let servers: [ServerStatus] = ["a", "b", "c"].enumerated().map { index, name in
      var server = ServerStatus(
        name: name, endpoint: Endpoint("192.0.2.1:80")!, state: index == 0 ? .down : state, weight: 1, connections: 0,
        requests: 0,
        failures: 0, lastCheck: "")
      server.passedAt = index > 0 && index <= passing ? at(1) : nil
      return server
    }
    return pool.excuses("a", in: PoolStatus(name: "db", servers: servers))
  }

  @Test func `only a pool that has its expected servers excuses a failed check`() {
    #expect(!isExcused(passing: 2) { _ in })
    #expect(isExcused(passing: 1) { $0.expectUp = 1 } && !isExcused(passing: 0) { $0.expectUp = 1 })
    #expect(isExcused(passing: 2) { $0.expectUp = 2 } && !isExcused(passing: 1) { $0.expectUp = 2 })
    #expect(!isExcused(passing: 1, state: .maint) { $0.expectUp = 1 })
  }

  @Test func `a pool with one writer excuses it only if the writer alone passes`() {
    #expect((0...2).map { isExcused(passing: $0) { $0.balance = .one } } == [false, true, false])
  }

  @Test func `a drain demands the requirements that the node met before`() {
    let change = DrainChange(by: "root", at: NodeName("n1")!, isFromServer: false, usualDeadline: .seconds(1))
    let drain: DrainIntent = change.newDrain(unmet: [cron.kind.words], unixNow: 0)
    #expect(drain.demands(nginx) && !drain.demands(cron))
    #expect(!change.newDrain(unmet: nil, unixNow: 0).demands(nginx))
    #expect(!change.newDrain(unmet: (0...16).map { "process \($0)" }, unixNow: 0).demands(nginx))
  }

  @Test func `a requirement has to hold for its detection time, and a failure begins that time anew`() {
    var wait: HealthWait = HealthWait(since: at(0))
    let states: [HealthWait.State] = (Int64(1)...6).map { second in
      var health: DrainHealth = DrainHealth()
      health.heardAt = at(second)
      health.demand(nginx, of: "web", isFailing: second == 3)
      health.demand(Requirement(.balancer), of: "web", isFailing: true)
      return wait.observe(health, now: at(second))
    }
    #expect(states[2] == .unhealthy("for VIP web, it fails the requirement `\(nginx.kind.words)`"))
    #expect(states.firstIndex(of: .healthy) == 5)
  }
}
