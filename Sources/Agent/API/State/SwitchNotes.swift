// What is said of switches, and of orders to servers, that the configuration in force has no place for, and of what a reload
// does to them: a route must not change its pool, nor a server come back in maintenance, without a word.

internal import APIModel
package import AgentKit
package import Control
package import Settings

package enum SwitchNotes {
  /// Of every switch that is kept and not in force.
  package static func warnings(_ switches: [RouteSwitch], _ configuration: Configuration) -> [String] {
    switches.blocked(in: configuration).compactMap { change in
      change.obstacle(in: configuration).map { obstacle in
        "the switch of route \(change.route) to pool \(change.target) is not in effect: \(words(obstacle, change)) "
          + "(to remove the switch, run afloat switch \(change.route) --back)"
      }
    }
  }

  private static func words(_ obstacle: SwitchObstacle, _ change: RouteSwitch) -> String {
    switch obstacle {
    case .noRoute: "the route no longer exists, or no longer uses a pool"
    case .otherRoute: "the route was edited or moved, and now matches different requests"
    case .noPool: change.share == nil ? "there is no such pool" : "one of its pools no longer exists"
    case .misfit(let misfit): "\(misfit.fault) (\(misfit.remedy))"
    }
  }

  /// Why a reload may not be: switches in force that would end, or whose place would become another route's. A pool or a
  /// named route that is removed is meant to be.
  package static func obstacles(
    _ switches: [RouteSwitch], _ before: Configuration, _ after: Configuration
  ) -> [String] {
    let routes = Dictionary(grouping: switches.isEmpty ? [] : before.listeners.flatMap(\.routes), by: \.name)
    let identified: [RouteSwitch] = switches.map { change in
      // Earlier versions kept the place alone.
      var change = change
      change.identity = change.identity ?? routes[change.route]?.first { !$0.hasOwnName }?.identity
      return change
    }
    return identified.blocked(in: after).compactMap { change in
      guard change.obstacle(in: before) == nil, !change.isConfigured(in: before),
        let obstacle = change.obstacle(in: after)
      else { return nil }
      let start = "route \(change.route) is switched to pool \(change.target)"
      let back = "switch it back first (afloat switch \(change.route) --back)"
      switch obstacle {
      case .noPool: return nil
      case .noRoute where change.identity == nil: return nil
      case .noRoute, .otherRoute:
        return
          "\(start), but the new configuration moves, changes or removes that route: \(back) "
          + "(only named routes can be reordered while switched)"
      case .misfit(let misfit): return "\(start): \(misfit.fault) (\(misfit.remedy)): \(back)"
      }
    }
  }

  /// A switch belongs to the names of a route and a pool, so a rename would send its clients back to the configured pool.
  package static func riskOfRenames(_ switches: [RouteSwitch], _ before: Configuration, _ after: Configuration) -> Risk?
  {
    func pools(_ shares: [PoolShare]?) -> Set<String> { Set((shares ?? []).filter { $0.weight > 0 }.map(\.pool)) }
    let newPools = Set(after.pools.map(\.name)).subtracting(before.pools.map(\.name))
    for change in switches.blocked(in: after)
    where change.obstacle(in: before) == nil && !change.isConfigured(in: before) {
      let known: Set<String> = Set(before.listeners.flatMap(\.sharesByRoute.keys))
      let configured = pools(before.shares(ofRoute: change.route))
      // Another route without a name of its own may only have changed its place.
      let others = Set(before.listeners.flatMap(\.routes).filter { $0.name != change.route }.map(\.identity))
      let newRoutes = after.listeners.flatMap { listener in
        listener.sharesByRoute.filter { name, _ in
          guard !known.contains(name) else { return false }
          return listener.identity(of: name).map { $0 == change.identity || !others.contains($0) } ?? true
        }
      }
      // The file may make the switch permanent under the new names, and then leaves no new pool aside.
      func missesNewPool(_ shares: [PoolShare]?) -> Bool { !newPools.isSubset(of: pools(shares)) }
      let isRenamed =
        switch change.obstacle(in: after) {
        case .noPool?: missesNewPool(after.shares(ofRoute: change.route))
        case .noRoute?: newRoutes.contains { pools($0.value) == configured || missesNewPool($0.value) }
        default: false
        }
      guard isRenamed else { continue }
      return Risk(
        .overrideLost,
        "route \(change.route) is switched to pool \(change.target), and a new name for its listener, route or pool would end that switch",
        remedy: "make that pool the route's configured one first")
    }
    return nil
  }

  /// What a reload changes, and does not, by what operators asked before: switches that come into force or end, or hide
  /// what the file says; servers that come back.
  package static func changes(
    _ switches: [RouteSwitch], _ orders: [ServerOrder], _ before: Configuration, _ after: Configuration
  ) -> [String] {
    let (earlier, later) = orders.isEmpty ? ([:], [:]) : (before.serversByName, after.serversByName)
    func state(_ one: Configuration) -> (blocked: Set<String>, shares: [String: [PoolShare]]) {
      let tables: [[String: [PoolShare]]] = switches.isEmpty ? [] : one.listeners.map(\.sharesByRoute)
      return (
        Set(switches.blocked(in: one).map(\.route)), tables.reduce(into: [:]) { $0.merge($1) { first, _ in first } }
      )
    }
    let (past, next) = (state(before), state(after))
    return switches.compactMap { change in
      let (was, isNow) = (!past.blocked.contains(change.route), !next.blocked.contains(change.route))
      if was && isNow {
        let (old, new) = (past.shares[change.route], next.shares[change.route])
        return old == new || change.isConfigured(in: after)
          ? nil : "route \(change.route) stays with pool \(change.target), because of an earlier `afloat switch`"
      }
      if was == isNow { return nil }
      return isNow
        ? "route \(change.route) goes to pool \(change.target), because of an earlier `afloat switch` "
          + "(to undo it, run afloat switch \(change.route) --back)"
        : "the switch of route \(change.route) to pool \(change.target) is no longer in effect"
    } + orders.compactMap { returning($0, earlier[[$0.pool, $0.server]], later[[$0.pool, $0.server]]) }
      + orders.compactMap { overriding($0, earlier[[$0.pool, $0.server]], later[[$0.pool, $0.server]]) }
  }

  /// The server was enabled when the file last had `maintenance`, and that order still holds.
  private static func overriding(_ order: ServerOrder, _ before: ServerConfiguration?, _ after: ServerConfiguration?)
    -> String?
  {
    guard order.overridesFile == true, order.administration != .maint, after?.startsInMaintenance == true,
      before?.startsInMaintenance != true
    else { return nil }
    let name: String = "\(order.pool)/\(order.server)"
    return
      "server \(name) is not in maintenance, because of an earlier override (to undo it, run `afloat server \(name) maint`)"
  }

  private static func returning(_ order: ServerOrder, _ before: ServerConfiguration?, _ after: ServerConfiguration?)
    -> String?
  {
    guard after != nil, before == nil else { return nil }
    let name = "\(order.pool)/\(order.server)"
    var (words, remedies): ([String], [String]) = ([], [])
    switch order.administration {
    case .ready: break
    case .drain: words.append("is drained")
    case .maint: words.append("is in maintenance")
    }
    if !words.isEmpty { remedies.append("afloat server \(name) ready") }
    if let weight = order.weight {
      words.append("has weight \(weight)")
      remedies.append("afloat server \(name) weight default")
    }
    if words.isEmpty { return nil }
    return "server \(name) \(words.joined(separator: " and ")), because of an earlier override "
      + "(to undo it, run `\(remedies.joined(separator: "` and `"))`)"
  }
}

extension RouteSwitch {
  /// Whether the route would go the same way without this switch.
  func isConfigured(in configuration: Configuration) -> Bool {
    let written = configuration.shares(ofRoute: route)?.filter { $0.weight > 0 }
    return written?.sorted { $0.pool < $1.pool }
      == shares(in: configuration).filter { $0.weight > 0 }.sorted { $0.pool < $1.pool }
  }

  func shares(in configuration: Configuration) -> [PoolShare] {
    [self].applied(to: configuration.listeners, configuration.pools).lazy.compactMap { $0.sharesByRoute[route] }.first
      ?? []
  }

  fileprivate func obstacle(in configuration: Configuration) -> SwitchObstacle? {
    obstacle(configuration.listeners, configuration.pools)
  }
}

extension [RouteSwitch] {
  /// Those with an obstacle. A route has at most one switch.
  fileprivate func blocked(in configuration: Configuration) -> [RouteSwitch] {
    let free: Set<String> = Set(inForce(configuration.listeners, configuration.pools).map(\.route))
    return filter { !free.contains($0.route) }
  }
}

extension Configuration {
  func shares(ofRoute route: String) -> [PoolShare]? {
    listeners.lazy.compactMap { $0.sharesByRoute[route] }.first
  }
}
