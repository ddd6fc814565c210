// A node that lacks a holder's listener, or reaches no server of a pool that others reach, is found before a failover.

package import Control
package import Primitives

/// A voter's own account of what it could serve.
package struct ServingState: Codable, Equatable, Sendable {
  package var holdsVIP: Bool
  /// The lowest ports of its listeners at VIPs.
  package var ports: [UInt16]
  /// The pools whose servers are all down, as seen from there.
  package var deadPools: [String]
  /// The first pools in which it finds a server up.
  package var livePools: [String]
  /// The reason why it could not serve what another member serves.
  package var gap: String?
  /// The gap is only a missed version or a missing static root, so the member still beats one with any other obstacle.
  package var isGapPartial: Bool?

  package init(holdsVIP: Bool, binds: [Endpoint], pools: [PoolStatus]) {
    self.holdsVIP = holdsVIP
    ports = Array(Set(binds.map(\.port)).sorted().prefix(Self.maximumPortCount))
    let dead = pools.filter { !$0.servers.isEmpty && $0.servers.allSatisfy { $0.state == .down } }
    deadPools = dead.prefix(NetworkSights.maximumPoolCount).map(\.name)
    livePools = Array(Self.live(among: pools).prefix(Self.maximumLiveCount))
  }

  package static func live(among pools: [PoolStatus]) -> [String] {
    pools.filter { $0.servers.contains { $0.state == .up || $0.state == .backup } }.map(\.name)
  }

  package static let maximumPortCount = 64
  private static let maximumLiveCount = 32
}
