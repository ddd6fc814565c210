// The listeners and routes behind each pool, as they are switched. An outage of many pools asks for them once for each pool.

internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

/// Its tables are made at the first question, since most statuses ask none.
final class PoolUses {
  private let sources: APISources
  private lazy var listeners: [ListenerConfiguration] = sources.switches.applied(
    to: sources.configuration.listeners, sources.configuration.pools)

  /// By pool: the listeners that name it, each with only the routes that do.
  private lazy var direct: [String: [ListenerConfiguration]] = listeners.reduce(into: [:]) { table, listener in
    var routes: [String: [RouteConfiguration]] = listener.pool.isEmpty ? [:] : [listener.pool: []]
    for route in listener.routes {
      for pool in Set(route.shares.pools + [route.auth?.pool].compactMap(\.self)) {
        routes[pool, default: []].append(route)
      }
    }
    for (pool, own) in routes {
      var reduced: ListenerConfiguration = listener
      reduced.routes = own
      table[pool, default: []].append(reduced)
    }
  }

  /// By pool: the pools whose clients can reach it, including itself.
  private lazy var feeders: [String: [String]] = direct.keys.reduce(into: [:]) { table, name in
    for pool in sources.configuration.pools.standIns(behind: name) { table[pool.name, default: []].append(name) }
  }

  /// By VIP.
  lazy var holders: [String: NodeName] = (sources.view.elector?.vips ?? []).reduce(into: [:]) {
    $0[$1.name] = $1.holder
  }

  init(_ sources: APISources) { self.sources = sources }

  func fallbacks(of pool: String) -> [PoolConfiguration] {
    (direct[pool] ?? []).fallbacks(of: pool, among: sources.configuration.pools)
  }

  /// A listener may appear several times, and lacks the routes to other pools.
  func listeners(reaching pool: String) -> [ListenerConfiguration] {
    (feeders[pool] ?? []).flatMap { direct[$0] ?? [] }
  }
}
