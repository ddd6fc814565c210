// A node that lacks a holder's listener, or reaches no server of a pool that others reach, is found before a failover.

internal import Control
internal import Primitives

/// A voter's own account of what it could serve.
struct ServingState: Codable, Equatable, Sendable {
  var holdsVIP: Bool
  /// The lowest ports of its listeners at VIPs.
  var ports: [UInt16]
  /// The pools whose servers are all down, as seen from there.
  var deadPools: [String]
  /// The first pools in which it finds a server up.
  var livePools: [String]
  /// The reason why it could not serve what another member serves.
  var gap: String?

  init(holdsVIP: Bool, binds: [Endpoint], pools: [PoolStatus]) {
    self.holdsVIP = holdsVIP
    ports = Array(Set(binds.map(\.port)).sorted().prefix(Self.maximumPortCount))
    let dead = pools.filter { !$0.servers.isEmpty && $0.servers.allSatisfy { $0.state == .down } }
    deadPools = dead.prefix(NetworkBook.maximumPoolCount).map(\.name)
    livePools = Array(Self.live(among: pools).prefix(Self.maximumLiveCount))
  }

  static func live(among pools: [PoolStatus]) -> [String] {
    pools.filter { $0.servers.contains { $0.state == .up || $0.state == .backup } }.map(\.name)
  }

  static let maximumPortCount = 64
  private static let maximumLiveCount = 32
}

/// Finds this node's gap. One that it had as a standby lasts when it gets a VIP; a holder that has served gets no new one.
struct ServingJudge: Sendable {
  private(set) var gap: String?
  private var lackingPorts: Set<UInt16> = []
  /// The pools that have had a server since this node last found them dead as a standby.
  private var reachedPools: Set<String> = []

  /// - Parameter sharedPools: the pools in use whose servers are the same machines for every member.
  mutating func note(
    _ own: ServingState, pools: [PoolStatus], others: [ServingState], hearsAll: Bool, sharedPools: () -> Set<String>
  ) {
    if !own.holdsVIP {
      reachedPools.subtract(own.deadPools)
      if own.ports.count < ServingState.maximumPortCount {
        lackingPorts.formUnion(others.filter(\.holdsVIP).flatMap(\.ports))
      }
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
      ?? pool.map { "it reaches no server of pool \($0)" }
  }
}
