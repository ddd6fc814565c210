// Members notice a pool's outage and its end at different times. So a holder keeps its VIP until another member has gone on
// meeting the requirement for longer than that difference.

internal import Control
internal import Fitness
internal import Primitives

struct PoolOutages: Sendable {
  /// False while the balancer does not serve, which is this node's own fault.
  var hasChecks: Bool = false
  /// By pool. Servers at a loopback address are not the same for all members.
  private var checks: [String: HealthCheckConfiguration] = [:]
  private var faults: OwnFaults = OwnFaults()
  /// The VIPs whose outage all members have seen, and those whose outage is this node's own.
  private var shared: Set<String> = []
  private var own: Set<String> = []

  mutating func configure(_ pools: [PoolConfiguration]) {
    checks = pools.filter { !$0.servers.contains(where: \.endpoint.address.isLoopback) }.reduce(into: [:]) {
      $0[$1.name] = $1.check
    }
  }

  /// `failing` has the pool of each failed requirement, by VIP. True if `mayBeShared` has changed.
  mutating func follow(_ failing: [String: [Checks: String]], _ status: ElectorStatus, node: NodeName, now: Instant)
    -> Bool
  {
    let passing: Set<String> = Set(
      status.vips.filter { vip in
        vip.eligible.contains { $0 != node }
          || status.grades(for: vip).contains {
            $0.member != node && $0.grades.isAvailable
              && !$0.grades.good.isDisjoint(with: Checks((failing[vip.name] ?? [:]).keys))
          }
      }.map(\.name))
    faults.follow(failing: Set(failing.keys), passingElsewhere: passing, now: now)
    shared = Set(failing.keys.filter { shared.contains($0) || !passing.contains($0) })
    let lasting: [String] = failing.keys.filter { vip in
      let lags: [TimeSpan] = (failing[vip] ?? [:]).compactMap { checks[$0.value] }.map { check in
        max(check.every + check.fast * Int64(check.fall), shared.contains(vip) ? check.down : .zero) + check.timeout
      }
      return faults.lasting(lags.max() ?? .zero, now: now).contains(vip)
    }
    return exchange(&own, with: Set(lasting)) != own
  }

  func mayBeShared(_ pool: String, at vip: String) -> Bool { hasChecks && checks[pool] != nil && !own.contains(vip) }
}
