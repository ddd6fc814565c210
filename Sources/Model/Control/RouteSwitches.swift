// Which pool a route goes to: what the configuration says, and what operators changed of it with `afloat switch`. The
// balancer, the verdict and what VIPs require all go by the same answer.

/// A route that operators sent to another pool than the configuration does.
package struct RouteSwitch: Codable, Equatable, Sendable {
  package var route: String
  package var pool: String
  /// The identity of a route that was meant by its place, LISTENER/INDEX: the place may become another's. Nil for names.
  package var identity: UInt64?
  /// With it, `pool` gets the other clients. A release without splits sends all clients to `pool`.
  package var share: PoolShare?
  /// True: the other clients follow the configured pool or split instead.
  package var keepsSplit: Bool?

  /// The pool that the operator named.
  package var target: String {
    share.flatMap { $0.weight == 0 ? nil : "\($0.pool) for \($0.percent)% of the clients" } ?? pool
  }

  package init(route: String, pool: String, identity: UInt64? = nil, share: PoolShare? = nil, keepsSplit: Bool? = nil) {
    (self.share, self.keepsSplit) = (share, keepsSplit)
    self.route = route
    self.pool = pool
    self.identity = identity
  }

  /// What a configuration lacks for it; a switch with an obstacle is not in force, and its route goes where the
  /// configuration says.
  package func obstacle(_ listeners: [ListenerConfiguration], _ pools: [PoolConfiguration]) -> SwitchObstacle? {
    guard let listener = listeners.first(where: { $0.leadsToPool(by: route) }) else { return .noRoute }
    return obstacle(at: listener, pools)
  }

  fileprivate func obstacle(at listener: ListenerConfiguration, _ pools: [PoolConfiguration]) -> SwitchObstacle? {
    if let identity, listener.identity(of: route) != identity { return .otherRoute }
    let own: [String] = keepsSplit == true ? [] : [pool]
    let lines = (own + [share].compactMap(\.self).pools).map(pools.standIns)
    if lines.contains(where: \.isEmpty) { return .noPool }
    return lines.joined().flatMap { $0.misfits(in: listener.mode) }.first.map { .misfit($0) }
  }
}

package enum SwitchObstacle: Equatable, Sendable {
  case noRoute
  /// Its place belongs to a route for other requests.
  case otherRoute
  case noPool
  case misfit(PoolMisfit)
}

/// Why the routes of a listener cannot go to a pool, and what to do about it.
package struct PoolMisfit: Equatable, Sendable {
  /// Begins with `pool "app"`.
  package var fault: String
  package var remedy: String
}

extension PoolConfiguration {
  /// Empty if routes of a listener in this mode can go to it.
  package func misfits(in mode: ProxyMode) -> [PoolMisfit] {
    guard mode == .tcp else {
      let fault: String = "pool \"\(name)\" has `balance: one`, which an http listener does not support"
      return balance == .one ? [PoolMisfit(fault: fault, remedy: "set `mode: tcp` in the listener")] : []
    }
    var found: [PoolMisfit] = []
    if case .hash(let subject) = balance, subject != .source {
      found.append(
        PoolMisfit(
          fault: "pool \"\(name)\" hashes a part of the HTTP request, which a tcp listener cannot see",
          remedy: "set `balance: {hash: source}` in the pool, or `mode: http` in the listener"))
    }
    if case .cookie = affinity {
      found.append(
        PoolMisfit(
          fault: "pool \"\(name)\" uses cookie affinity, which a tcp listener does not support",
          remedy: "set `affinity: source` in the pool, or `mode: http` in the listener"))
    }
    if takesTLSNameFromHost {
      found.append(
        PoolMisfit(
          fault: "pool \"\(name)\" takes tls.name from the request's host, but a tcp listener has no requests",
          remedy: "write a fixed `tls.name` in the pool, or set `mode: http` in the listener"))
    }
    if `protocol` == .h2 {
      found.append(
        PoolMisfit(
          fault: "pool \"\(name)\" has protocol: h2, but a tcp listener passes bytes on as they are",
          remedy: "remove `protocol` from the pool, or set `mode: http` in the listener"))
    }
    switch whenAllDown {
    case .respond, .files:
      found.append(
        PoolMisfit(
          fault: "pool \"\(name)\" has an HTTP page in when_all_down, which a tcp listener cannot send",
          remedy: "set `when_all_down: {pool: NAME}` in the pool, or `mode: http` in the listener"))
    case .error, .pool: break
    }
    return found
  }
}

extension [RouteSwitch] {
  /// The listeners with their routes going where the switches in force send them.
  package func applied(
    to listeners: [ListenerConfiguration], _ pools: [PoolConfiguration]
  ) -> [ListenerConfiguration] {
    let switches: [RouteSwitch] = inForce(listeners, pools)
    if switches.isEmpty { return listeners }
    let byRoute: [String: [RouteSwitch]] = Dictionary(grouping: switches, by: \.route)
    return listeners.map { listener in
      var result: ListenerConfiguration = listener
      for change in byRoute[listener.defaultRoute] ?? [] { result.applyToDefault(change) }
      for index in result.routes.indices {
        for change in byRoute[result.routes[index].name] ?? [] { result.routes[index].apply(change) }
      }
      return result
    }
  }

  /// Those without an obstacle. It goes through the routes once, however many switches there are.
  package func inForce(_ listeners: [ListenerConfiguration], _ pools: [PoolConfiguration]) -> [RouteSwitch] {
    if isEmpty { return [] }
    let names: Set<String> = Set(map(\.route))
    // By route: its listener, without the other routes.
    var owners: [String: ListenerConfiguration] = [:]
    for listener in listeners.reversed() {
      var bare: ListenerConfiguration = listener
      bare.routes = []
      if !listener.pool.isEmpty { owners[listener.defaultRoute] = bare }
      for route in listener.routes.reversed() where names.contains(route.name) && !route.shares.isEmpty {
        bare.routes = [route]
        owners[route.name] = bare
      }
    }
    return filter { change in owners[change.route].map { change.obstacle(at: $0, pools) == nil } ?? false }
  }

  /// Where the clients go that the configuration sends to `pool`: the pools of its routes as they are switched. Just
  /// `pool` where no route goes to it.
  package func destinations(
    of pool: String, _ listeners: [ListenerConfiguration], _ pools: [PoolConfiguration]
  ) -> Set<String> {
    if isEmpty { return [pool] }
    var found: Set<String> = []
    for (before, after) in zip(listeners, applied(to: listeners, pools)) {
      let goesTo = after.sharesByRoute
      for (route, shares) in before.sharesByRoute where shares.pools.contains(pool) {
        // A failed canary must not make a node ineligible while the main pool still serves.
        let now = (goesTo[route] ?? shares).pools
        let main = [pool, after.poolsByRoute[route] ?? pool].first(where: now.contains)
        found.formUnion(main.map { [$0] } ?? now)
      }
    }
    return found.isEmpty ? [pool] : found
  }
}

extension ListenerConfiguration {
  /// The name of the route that takes what no other does, for `switch`.
  package var defaultRoute: String { "\(name)/default" }

  /// Where each of its routes that goes to a pool goes to, by the route's name.
  package var poolsByRoute: [String: String] {
    var result: [String: String] = [:]
    for route in routes { if case .pool(let name) = route.action { result[route.name] = name } }
    if !pool.isEmpty { result[defaultRoute] = pool }
    return result
  }

  /// The same with all pools of splits.
  package var sharesByRoute: [String: [PoolShare]] {
    var result = pool.isEmpty ? [:] : [defaultRoute: [PoolShare(pool: pool, percent: 100)]]
    for route in routes where !route.shares.isEmpty { result[route.name] = route.shares }
    return result
  }

  /// That of its route with this name; nil if the name is not a place, but the route's own or that of the default.
  package func identity(of route: String) -> UInt64? {
    routes.first { $0.name == route && !$0.hasOwnName && route != defaultRoute }?.identity
  }

  /// All that its clients may be sent to.
  package var pools: [String] {
    let usual = pool.isEmpty ? [] : [pool]
    return usual + routes.flatMap(\.shares.pools) + routes.compactMap(\.auth?.pool)
  }

  fileprivate func leadsToPool(by route: String) -> Bool {
    route == defaultRoute && !pool.isEmpty || routes.contains { $0.name == route && !$0.shares.isEmpty }
  }

  /// A share gets a route at the end, to which the switch then applies.
  fileprivate mutating func applyToDefault(_ change: RouteSwitch) {
    guard !pool.isEmpty else { return }
    if change.keepsSplit != true { pool = change.pool }
    if change.share != nil { routes.append(RouteConfiguration(name: defaultRoute, action: .pool(pool))) }
  }
}

extension RouteConfiguration {
  fileprivate mutating func apply(_ change: RouteSwitch) {
    guard !shares.isEmpty else { return }
    let base = change.keepsSplit == true ? shares : [PoolShare(pool: change.pool, percent: 100)]
    split = change.share.map(base.setting)
    let main = base.filter { $0.pool != change.share?.pool }.max { $0.weight < $1.weight } ?? base[0]
    action = .pool(main.pool)
  }
}

extension BalancerConfiguration {
  /// The pools of the routes as they are switched, and those of direct listeners.
  package func poolsInUse(_ switches: [RouteSwitch]) -> Set<String> {
    Set(switches.applied(to: listeners, pools).flatMap(\.pools) + directPools)
  }
}
