// The listeners, pools and servers that a request for statistics concerns, as places in the configuration.

internal import Control

struct FiguresSelection {
  let listeners: [Int]
  let pools: [(place: Int, servers: [Int])]
  let hasRoutes: Bool
  /// Of pools and backends. They cost as much as all their servers.
  let hasTotals: Bool

  /// Nil selects everything.
  init(_ scope: FiguresScope?, in configuration: BalancerConfiguration) {
    let wanted: FiguresScope.Servers = scope?.servers ?? .all
    (hasRoutes, hasTotals) = (scope == nil, wanted == .all)
    listeners = configuration.listeners.indices.filter {
      scope?.listeners.contains(configuration.listeners[$0].name) ?? true
    }
    var passedCount: Int = 0
    pools = configuration.pools.indices.filter { scope?.pools.contains(configuration.pools[$0].name) ?? true }.map {
      let servers: [ServerConfiguration] = configuration.pools[$0].servers
      defer { passedCount += servers.count }
      switch wanted {
      case .all: return ($0, Array(servers.indices))
      case .named(let names): return ($0, names.compactMap { name in servers.firstIndex { $0.name == name } }.sorted())
      case .place(let place):
        return ($0, (passedCount..<passedCount + servers.count).contains(place) ? [place - passedCount] : [])
      }
    }
  }
}

extension DataPlane {
  /// The slots of the servers of the pool at this place, with the removed ones that still finish requests.
  func serverSlots(ofPoolAt place: Int, retired: [Int: [Int]]) -> [Int] {
    layout.servers[place] + (retired[layout.pools[place]] ?? [])
  }

  /// The traffic of those servers, and of the pool's former ones.
  func traffic(ofPoolAt place: Int, retired: [Int: [Int]]) -> TrafficSum {
    serverSlots(ofPoolAt: place, retired: retired).reduce(into: pastTraffic[layout.pools[place]] ?? TrafficSum()) {
      $0.add(traffic(ofServer: $1))
    }
  }
}
