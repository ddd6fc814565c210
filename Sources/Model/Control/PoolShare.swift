// A pool's part of the clients of a route.

package struct PoolShare: Codable, Hashable, Sendable, CustomStringConvertible {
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

extension RouteSwitch {
  /// The switch that gives a pool its share and leaves the other clients where they are. Nil if they would have no pool.
  /// `earlier` is the route's switch in force.
  package func giving(_ share: PoolShare, configured: [PoolShare], earlier: RouteSwitch?) -> RouteSwitch? {
    guard var change = dividing(share, configured: configured, earlier: earlier) else {
      return share.percent == 100 ? self : nil
    }
    // A pool without clients may be removed, and an older member must not use it.
    if let whole = change.share, whole.percent == 100 {
      change.share = change.keepsSplit == true ? nil : PoolShare(pool: change.pool, percent: 0)
      (change.pool, change.keepsSplit) = (whole.pool, nil)
    }
    return change
  }

  private func dividing(_ share: PoolShare, configured: [PoolShare], earlier: RouteSwitch?) -> RouteSwitch? {
    var change = RouteSwitch(route: route, pool: pool, identity: identity, share: share)
    if let earlier, earlier.keepsSplit != true {
      change.pool = earlier.pool
      if earlier.pool != share.pool { return change }
      if let other = earlier.share {
        change.share = PoolShare(pool: other.pool, percent: 100 - share.percent)
        return change
      }
    }
    guard let rest = configured.filter({ $0.pool != share.pool }).max(by: { $0.weight < $1.weight }) else {
      // The route's only configured pool gets its share from the canary.
      guard let other = earlier?.share, other.pool != share.pool else { return nil }
      (change.share, change.keepsSplit) = (PoolShare(pool: other.pool, percent: 100 - share.percent), true)
      return change
    }
    (change.pool, change.keepsSplit) = (rest.pool, true)
    return change
  }
}

extension [ListenerConfiguration] {
  /// The pools that get all clients of a pool without servers: the other sides of its splits, then its fallback pools.
  package func fallbacks(of pool: String, among pools: [PoolConfiguration]) -> [PoolConfiguration] {
    if authenticates(by: pool) { return [] }
    return sides(of: pool).flatMap(pools.standIns).filter { $0.name != pool } + pools.standIns(behind: pool).dropFirst()
  }

  private func authenticates(by pool: String) -> Bool { contains { $0.routes.contains { $0.auth?.pool == pool } } }

  /// The other pools that every route to this pool also uses.
  package func sides(of pool: String) -> [String] {
    if authenticates(by: pool) { return [] }
    let uses = flatMap(\.sharesByRoute.values).map(\.pools).filter { $0.contains(pool) }
    return (uses.first ?? []).filter { side in side != pool && uses.allSatisfy { $0.contains(side) } }.sorted()
  }
}
