// Compares this node's listeners and pools with those of the other voters.

internal import AgentKit
internal import Control

/// Finds this node's gap. One that it had as a standby lasts when it gets a VIP; a holder that has served gets no new one.
struct ServingJudge: Sendable {
  private(set) var gap: String?
  private(set) var isPoolGap: Bool = false
  /// The gap, if this node has never reached the pool, as after a boot.
  private(set) var initialGap: String?
  /// Every VIP that this node holds has `serve: all`. Their moves cost no connection, so its pools count like a standby's.
  var movesFreely = false
  private var everReachedPools: Set<String> = []
  private var lackingPorts: Set<UInt16> = []
  /// The pools that have had a server since this node last found them dead as a standby.
  private var reachedPools: Set<String> = []

  /// - Parameter sharedPools: the pools in use whose servers are the same machines for every member.
  mutating func note(
    _ own: ServingState, pools: [PoolStatus], others: [ServingState], hearsAll: Bool, sharedPools: () -> Set<String>
  ) {
    if !own.holdsVIP || movesFreely { reachedPools.subtract(own.deadPools) }
    if !own.holdsVIP, own.ports.count < ServingState.maximumPortCount {
      lackingPorts.formUnion(others.filter(\.holdsVIP).flatMap(\.ports))
    }
    lackingPorts.subtract(own.ports)
    if hearsAll { lackingPorts.formIntersection(others.flatMap(\.ports)) }
    reachedPools.formUnion(ServingState.live(among: pools))
    reachedPools.formIntersection(pools.map(\.name))
    let port = lackingPorts.filter { port in others.contains { $0.ports.contains(port) } }.min()
    let pool = own.deadPools.first { name in
      !reachedPools.contains(name) && others.contains { $0.livePools.contains(name) } && sharedPools().contains(name)
    }
    gap =
      port.map { "its configuration has no listener on port \($0)" }
      ?? pool.map(PoolGrader.cause)
    isPoolGap = port == nil && pool != nil
    everReachedPools = everReachedPools.union(reachedPools).intersection(pools.map(\.name))
    initialGap = pool.flatMap { everReachedPools.contains($0) ? nil : gap }
  }
}
