// The balancer's orders that follow from the operators' overrides and from the roles in services.

package import Control
package import Intents
package import Primitives

/// What every node does about the intents: pure, so that it is the same everywhere.
package enum DrainOrders {
  /// The balancer's orders: what was asked of single servers, and `drain` for servers of draining members (`maint`, which
  /// waits for nobody, for those of `forced`: the deadline of their drain has passed). Sorted; the stricter of two wins.
  package static func orders(
    _ intents: Intents, drains: [NodeName: DrainIntent]? = nil, pools: [PoolConfiguration], forced: Set<NodeName> = []
  ) -> [ServerOrder] {
    let asked = intents.servers(in: pools)
    let drains = drains ?? intents.drains
    let weights = intents.weights
    var orders: [ServerOrder] = []
    for pool in pools {
      for server in pool.servers {
        var administration = ServerAdministration.ready
        if let member = server.member, drains[member] != nil {
          administration = forced.contains(member) ? .maint : .drain
        }
        switch asked[ServerName(pool: pool.name, server: server.name)] {
        case .maint: administration = .maint
        case .drain: if administration == .ready { administration = .drain }
        case .ready, nil: break
        }
        let weight = weights[ServerName(pool: pool.name, server: server.name)]
        let overridesFile: Bool =
          server.startsInMaintenance && intents.overridesFile(ServerName(pool: pool.name, server: server.name))
        if administration != .ready || weight != nil || overridesFile {
          orders.append(
            ServerOrder(
              pool: pool.name, server: server.name, administration: administration, weight: weight,
              overridesFile: overridesFile))
        }
      }
    }
    return orders.sorted { ($0.pool, $0.server) < ($1.pool, $1.server) }
  }

  /// Sorted by route.
  package static func switches(_ intents: Intents) -> [RouteSwitch] {
    intents.switches.sorted { $0.key < $1.key }.map {
      let intent = $0.value
      let share = intent.sharedWith.map { PoolShare(pool: $0, percent: intent.percent ?? 0) }
      return RouteSwitch(
        route: $0.key, pool: intent.pool, identity: intent.identity, share: share, keepsSplit: intent.keepsSplit)
    }
  }

  /// What operators asked of single servers, wherever those are: what is to become of servers that come back.
  package static func serverOrders(_ intents: Intents) -> [ServerOrder] {
    let (states, weights) = (intents.servers, intents.weights)
    return Set(states.keys).union(weights.keys).union(intents.serversOverridingFile).sorted().map { name in
      let administration: ServerAdministration =
        switch states[name] {
        case .maint: .maint
        case .drain: .drain
        case .ready, nil: .ready
        }
      return ServerOrder(
        pool: name.pool, server: name.server, administration: administration, weight: weights[name],
        overridesFile: intents.overridesFile(name))
    }
  }

  /// A dead member counts as down, which resets its clients. An operator's own order for a server stays.
  package static func orders(besides given: [ServerOrder], excluding excluded: [ServerName: RoleExclusion])
    -> [ServerOrder]
  {
    let named = Set(given.map { ServerName(pool: $0.pool, server: $0.server) })
    let added = excluded.keys.filter { !named.contains($0) }.sorted().map {
      ServerOrder(pool: $0.pool, server: $0.server, administration: .ready)
    }
    return (given + added).map { order in
      var order = order
      let exclusion: RoleExclusion? = excluded[ServerName(pool: order.pool, server: order.server)]
      if case .stale = exclusion { order.isStale = true }
      switch exclusion {
      case .dead, .stale(isDead: true): order.isSilent = true
      case .outOfRole, .stale(isDead: false): if order.administration == .ready { order.administration = .maint }
      case nil: break
      }
      return order
    }
  }
}

extension Intents {
  /// Like `servers`, with the servers that the file keeps in maintenance.
  package func servers(in pools: [PoolConfiguration]) -> [ServerName: ServerIntent] {
    var states: [ServerName: ServerIntent] = servers
    for pool in pools {
      for server in pool.servers where server.startsInMaintenance {
        let name: ServerName = ServerName(pool: pool.name, server: server.name)
        if !overridesFile(name) { states[name] = .maint }
      }
    }
    return states
  }
}
