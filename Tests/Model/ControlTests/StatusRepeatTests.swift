// A status that repeats the one before need not wake the agent.

import Control
import Primitives
import Testing

@Suite("Statuses that repeat the one before")
struct StatusRepeatTests {
  private static func elector(heardAgo: Int64 = 3, _ change: (inout ElectorStatus) -> Void = { _ in }) -> ElectorStatus
  {
    let name = NodeName("n2")!
    let member = MemberStatus(
      name: name, state: .alive, draining: false, roundTrip: .microseconds(heardAgo), lossIn: 0, lossOut: 0,
      lastHeardAgo: .milliseconds(heardAgo), configurationDigest: 1, intentsDigest: 2, softwareVersion: "1")
    let vip = VIPStatus(
      name: "web", holder: name, role: .candidate, sinceUnixNanoseconds: heardAgo, cause: "", ineligible: nil)
    var status = ElectorStatus(
      vips: [vip], members: [member], dropped: [:], worstStall: .zero, detectionTime: .milliseconds(35), warnings: [])
    change(&status)
    return status
  }

  private static func balancer(_ state: ServerState = .up, passedAt: Int64?, requests: UInt64 = 0) -> BalancerStatus {
    var server = ServerStatus(
      name: "a", endpoint: Endpoint(address: IPAddress(v4: 0xC000_0201), port: 80), state: state, weight: 1,
      connections: 0, requests: requests, failures: 0, lastCheck: "passed at \(passedAt ?? 0)")
    server.passedAt = passedAt.map { Instant(nanoseconds: $0) }
    return BalancerStatus(pools: [PoolStatus(name: "app", servers: [server])], listeners: [], warnings: [])
  }

  @Test func `every fourth repeat passes, and a change passes at once`() {
    var filter = StatusFilter<ElectorStatus>()
    var passed: [Int64] = []
    for turn in 0..<12 as Range<Int64> {
      let status = Self.elector(heardAgo: turn) { $0.members[0].draining = turn >= 6 }
      if filter.passes(status, now: Instant(nanoseconds: 0) + .milliseconds(250 * turn)) { passed.append(turn) }
    }
    #expect(passed == [0, 4, 6, 10])
  }

  @Test func `an elector's status with a problem is no repeat`() {
    let all: [ElectorStatus] = [
      Self.elector(heardAgo: 36), Self.elector { $0.members[0].state = .dead },
      Self.elector { $0.vips[0].ineligible = "it is draining" },
    ]
    for status in all { #expect(!status.repeats(status)) }
    #expect(!Self.elector { $0.warnings = ["late"] }.repeats(Self.elector()))
  }

  @Test func `a further passed check is a repeat, but traffic, a first check and a drain are not`() {
    #expect(Self.balancer(passedAt: 9).repeats(Self.balancer(passedAt: 5)))
    #expect(!Self.balancer(passedAt: 9, requests: 1).repeats(Self.balancer(passedAt: 9)))
    #expect(!Self.balancer(passedAt: 9).repeats(Self.balancer(passedAt: 0)))
    #expect(!Self.balancer(passedAt: nil).repeats(Self.balancer(passedAt: nil)))
    #expect(!Self.balancer(.drain, passedAt: 9).repeats(Self.balancer(.drain, passedAt: 9)))
  }
}
