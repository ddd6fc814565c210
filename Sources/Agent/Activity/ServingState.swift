// A standby that lacks a holder's listener, or reaches no server of its pool, is found before a failover.

internal import Control
internal import Primitives

/// A voter's own account of what it could serve.
struct ServingState: Codable, Equatable, Sendable {
  struct Gap: Hashable {
    var member: NodeName
    var cause: String
  }

  var holdsVIP: Bool
  /// The lowest ports of its listeners at VIPs.
  var ports: [UInt16]
  /// The pools whose servers are all down, as seen from there.
  var deadPools: [String]

  init(holdsVIP: Bool, binds: [Endpoint], pools: [PoolStatus]) {
    self.holdsVIP = holdsVIP
    ports = Array(Set(binds.map(\.port)).sorted().prefix(Self.maximumPortCount))
    let dead = pools.filter { !$0.servers.isEmpty && $0.servers.allSatisfy { $0.state == .down } }
    deadPools = dead.prefix(NetworkBook.maximumPoolCount).map(\.name)
  }

  private static let maximumPortCount = 64

  /// - Parameter sharedPools: the pools in use whose servers are the same machines for every member.
  static func gaps(among members: [NodeName: ServingState], sharedPools: Set<String>) -> [Gap] {
    let holders = members.values.filter(\.holdsVIP)
    guard !holders.isEmpty else { return [] }
    return members.filter { !$0.value.holdsVIP }.compactMap { member, standby in
      let lacking = Set(holders.flatMap(\.ports)).subtracting(standby.ports).min()
      if let lacking, standby.ports.count < maximumPortCount {
        return Gap(member: member, cause: "its configuration has no listener on port \(lacking)")
      }
      let pool = standby.deadPools.first { name in
        sharedPools.contains(name) && !holders.contains { $0.deadPools.contains(name) }
      }
      return pool.map { Gap(member: member, cause: "it reaches no server of pool \($0)") }
    }
  }
}
