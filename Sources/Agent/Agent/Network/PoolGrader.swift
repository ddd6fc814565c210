// Grades this node's reach of its pools. A pool that no member reaches has failed itself, and says nothing about this node.

internal import AgentKit
internal import Control
internal import Primitives

struct PoolGrader: Sendable {
  /// Reports lag behind the checks.
  private static let shortestDelay: TimeSpan = .seconds(4)

  private var failedSince: [String: Instant] = [:]
  /// The pools in which only other members have a server up.
  private var unreached: Set<String> = []

  mutating func follow(_ pools: [PoolStatus], others: [ServingState], now: Instant) {
    unreached = Set(others.flatMap(\.livePools)).subtracting(ServingState.live(among: pools))
    let before: [String: Instant] = exchange(&failedSince, with: [:])
    for pool in pools where unreached.contains(pool.name) && !pool.servers.isEmpty {
      // Failed requests eject servers only on the holder, and would do so on the next holder too.
      if pool.servers.allSatisfy({ $0.state == .down && $0.passedAt == nil }) {
        failedSince[pool.name] = before[pool.name] ?? now
      }
    }
  }

  /// - Parameter shared: the pools whose servers are the same machines for every member.
  func grade(
    _ vip: VIPConfiguration, _ plan: ClusterPlan, shared: () -> Set<String>, now: Instant, into facts: inout CheckFacts
  ) {
    let listeners: [ListenerConfiguration] = unreached.isEmpty ? [] : plan.balancer?.listeners ?? []
    var lacking: Set<String> = unreached.intersection(listeners.filter { $0.receives(at: vip) }.flatMap(\.pools))
    if !lacking.isEmpty { lacking.formIntersection(shared()) }
    if lacking.isEmpty { facts.good.insert(.pools) }
    for pool in plan.balancer?.pools ?? [] where plan.paths == .act && lacking.contains(pool.name) {
      // By then the other members have checked again, and would have found a fault of the servers too.
      let delay: TimeSpan = max(Self.shortestDelay, pool.check.every * 2 + pool.check.timeout)
      if now - (failedSince[pool.name] ?? now) >= delay { facts.faults[.pools] = Self.cause(pool.name) }
    }
  }

  static func cause(_ pool: String) -> String { "it cannot reach any server of pool \(pool)" }
}
