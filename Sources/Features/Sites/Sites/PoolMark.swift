// The pools of a name in eight bytes. With them, a site can tell whether an unknown name competes with one of its own.

internal import Primitives

/// A Bloom filter of the pools' names, so it misses none. Zero: no pool.
struct PoolMark: Hashable, Sendable {
  var raw: UInt64 = 0

  func overlaps(_ pools: PoolHashes) -> Bool { pools.all.contains { raw & $0 == $0 } }
}

/// The pools behind one of a site's marks. It rules out the filter's false matches.
struct PoolList: Equatable, Sendable {
  /// A longer list is not sent, so its mark decides.
  static let maximumPoolCount = 256
  /// From one site. The marks with the fewest bits get no list.
  static let maximumCount = 16

  var mark: PoolMark
  var pools: [UInt32]
}

package struct PoolHashes: Equatable, Sendable {
  private static let bitsPerPool = 7

  fileprivate let all: Set<UInt64>
  let mark: PoolMark
  let ids: Set<UInt32>

  package init(_ pools: [String]) {
    all = Set(pools.map(Self.bits))
    ids = Set(pools.map { StableHash.fold(StableHash.hash($0)) })
    mark = PoolMark(raw: all.reduce(0, |))
  }

  /// The hash seeds Knuth's linear congruential generator, whose highest bits choose the positions.
  private static func bits(of pool: String) -> UInt64 {
    var (state, bits) = (StableHash.hash(pool), UInt64(0))
    while bits.nonzeroBitCount < bitsPerPool {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      bits |= 1 << (state >> 58)
    }
    return bits
  }
}
