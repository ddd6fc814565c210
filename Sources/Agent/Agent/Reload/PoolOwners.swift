// Finds the member that runs each server of a pool.

internal import Control
internal import Primitives

extension [PoolConfiguration] {
  /// The file knows only a member's first address. A server on another one is drained with the member too.
  func owned(by members: [MemberConfiguration], otherAddresses: [NodeName: [IPAddress]] = [:]) -> Self {
    let claims = members.flatMap { member in
      Set(member.addresses.dropFirst() + (otherAddresses[member.name] ?? [])).map { ($0, member.name) }
    }
    // An address that several members have belongs to none.
    let owners = Dictionary(grouping: claims, by: \.0).compactMapValues { $0.count == 1 ? $0[0].1 : nil }
    guard !owners.isEmpty else { return self }
    return map { pool in
      var pool = pool
      for index in pool.servers.indices where pool.servers[index].member == nil {
        pool.servers[index].member = owners[pool.servers[index].endpoint.address]
      }
      return pool
    }
  }
}
