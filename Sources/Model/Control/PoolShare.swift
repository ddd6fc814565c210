// A pool's part of the clients of a route.

package struct PoolShare: Codable, Equatable, Sendable, CustomStringConvertible {
  package var pool: String
  /// In hundredths of a percent.
  package var weight: Int

  package init(pool: String, percent: Int) {
    self.pool = pool
    weight = percent * 100
  }

  package var percent: Int { (weight + 50) / 100 }
  package var description: String { "\(pool) \(percent)%" }
}

extension [PoolShare] {
  /// The other pools divide the rest in their present ratio, so no client moves between them.
  package func setting(_ share: PoolShare) -> [PoolShare] {
    let others = filter { $0.pool != share.pool }
    let (total, rest) = (others.reduce(0) { $0 + $1.weight }, 10_000 - share.weight)
    if others.isEmpty { return self }
    return others.map { other in
      var other = other
      other.weight = total == 0 ? rest / others.count : rest * other.weight / total
      return other
    } + [share]
  }

  /// Those with a share above 0.
  package var pools: [String] { filter { $0.weight > 0 }.map(\.pool) }
}

extension RouteConfiguration {
  /// Empty if the route forwards to no pool.
  package var shares: [PoolShare] {
    if case .pool(let name) = action { split ?? [PoolShare(pool: name, percent: 100)] } else { [] }
  }
}
