// The blocked networks, for lookups by the workers. The networks are spread over many small address sets by a hash of their first
// bits. So a change rebuilds only one small set, and a lookup asks at most three.

package import Primitives

package final class BlockFilter: @unchecked Sendable {
  // Unchecked: no table changes after it is built.
  private let shards: [AddressTable?]
  private let exempt: AddressTable

  fileprivate init(_ shards: [AddressTable?], exempt: AddressTable) { (self.shards, self.exempt) = (shards, exempt) }

  package func blocks(_ client: IPAddress) -> Bool {
    let address: IPAddress = client.isMapped ? IPAddress(v4: UInt32(truncatingIfNeeded: client.low)) : client
    func isIn(_ width: Width) -> Bool { shards[width.shard(of: address)]?.set.contains(address) == true }
    return (isIn(.host) || isIn(.subnet) || isIn(.wide)) && !exempt.set.contains(address)
  }
}

/// Makes a filter after each change. Successive filters share their unchanged sets.
package struct BlockFilterBuilder {
  private var networks: [Set<AddressPrefix>] = Array(repeating: [], count: Width.shardCount)
  private var shards: [AddressTable?] = Array(repeating: nil, count: Width.shardCount)
  private var exempt: AddressTable = AddressTable([])

  package init() {}

  /// Nil without blocks.
  package var filter: BlockFilter? { shards.contains { $0 != nil } ? BlockFilter(shards, exempt: exempt) : nil }

  /// No network is wider than a /8, or a /32 of IPv6. Without `exempt`, the former exemptions stay.
  package mutating func change(
    adding added: [AddressPrefix], removing removed: [AddressPrefix], exempt: [AddressPrefix]?
  ) {
    var changed: Set<Int> = []
    for network in removed {
      let shard: Int = Width(network).shard(of: network.address)
      if networks[shard].remove(network) != nil { changed.insert(shard) }
    }
    for network in added {
      let shard: Int = Width(network).shard(of: network.address)
      if networks[shard].insert(network).inserted { changed.insert(shard) }
    }
    for shard in changed { shards[shard] = networks[shard].isEmpty ? nil : AddressTable(Array(networks[shard])) }
    if let exempt { self.exempt = AddressTable(exempt) }
  }
}

/// Decides the number of first bits that choose a network's set. All addresses of the network have these bits in common.
private enum Width {
  case host, subnet, wide

  static let shardCount: Int = 128

  init(_ network: AddressPrefix) {
    let subnetLength: Int = network.address.family == .v4 ? 24 : 64
    self = network.length == network.address.bitCount ? .host : network.length >= subnetLength ? .subnet : .wide
  }

  func shard(of address: IPAddress) -> Int {
    let bits: UInt64 =
      switch self {
      case .host: address.high ^ address.low
      case .subnet: address.family == .v4 ? address.low >> 8 : address.high
      case .wide: address.family == .v4 ? address.low >> 24 : address.high >> 32
      }
    return Int(StableHash.mix(bits) % UInt64(Self.shardCount))
  }
}
