// Finds the pools that would overwrite each other's affinity cookie, because one browser uses both. Each of them sets its cookie
// under a name of its own. A pool reads both its names, so cookies stay valid when a clash begins or ends.

internal import Primitives

package struct CookieClashes {
  private struct Use: Hashable {
    let shares: [PoolShare]
    /// Empty for all hosts.
    let hosts: [String]
    let listener: Int

    /// Nil stands for every host.
    var keys: [String?] { hosts.isEmpty || hosts.contains { $0.hasPrefix("*") } ? [nil] : hosts }
  }

  /// Filed by host, so that a map of many hosts is not compared pair by pair.
  private struct Uses {
    private var byHost: [String?: Set<Use>] = [:]

    mutating func insert(_ use: Use) { for key in use.keys { byHost[key, default: []].insert(use) } }

    func sharingHost(with use: Use) -> [Use] {
      use.keys == [nil] ? byHost.values.flatMap(\.self) : (use.keys + [nil]).flatMap { byHost[$0] ?? [] }
    }

    /// Removes the uses that have no other hosts than these.
    mutating func remove(within hosts: [String]) {
      for use in (hosts + [nil]).flatMap({ byHost[$0] ?? [] })
      where !use.hosts.isEmpty && use.hosts.allSatisfy(hosts.contains) {
        for key in use.keys { byHost[key]?.remove(use) }
      }
    }
  }

  package private(set) var pools: Set<String> = []
  /// By pool: the cookie's configured name, and the name by which its values are hashed.
  private var names: [String: String] = [:]
  private var groups: [String: String] = [:]

  /// The listeners have their switches applied.
  package init(_ listeners: [ListenerConfiguration], _ all: [PoolConfiguration]) {
    for pool in all {
      if case .cookie(let name, _, _, _) = pool.affinity {
        (names[pool.name], groups[pool.name]) = (name, pool.affinityGroup ?? pool.name)
      }
    }
    // Browsers send a host's cookies to all its ports.
    var ofOtherPorts: [Use] = []
    for (place, listener) in listeners.enumerated() where listener.mode == .http && names.count > 1 {
      var neighbours = Uses()
      for use in ofOtherPorts {
        let isNeighbour: Bool = listeners[use.listener].bind.contains { one in
          listener.bind.contains {
            $0.address == one.address || $0.port != one.port && ($0.address.isUnspecified || one.address.isUnspecified)
          }
        }
        if isNeighbour { neighbours.insert(use) }
      }
      // The earlier routes whose hosts still have requests left for later routes.
      var earlier = Uses()
      for route in listener.routes + [RouteConfiguration(name: "", action: .pool(listener.pool))] {
        let use = Use(shares: route.shares, hosts: route.match.hosts, listener: place)
        var rest: RouteConfiguration.Match = route.match
        rest.hosts = []
        let takesAll: Bool = rest.isEmpty && route.exception.isEmpty
        if use.shares.contains(where: { names[$0.pool] != nil }) {
          for other in earlier.sharingHost(with: use) + neighbours.sharingHost(with: use) { compare(use, other) }
          ofOtherPorts.append(use)
          if !takesAll { earlier.insert(use) }
        }
        guard takesAll else { continue }
        if use.hosts.isEmpty { break }
        earlier.remove(within: use.hosts)
      }
    }
  }

  private mutating func compare(_ use: Use, _ other: Use) {
    // Equal splits send a client to the same pool.
    guard !other.shares.allSatisfy(use.shares.contains) else { return }
    for one in use.shares.pools where names[one] != nil {
      for second in other.shares.pools where names[second] == names[one] && groups[second] != groups[one] {
        pools.insert(one)
        pools.insert(second)
      }
    }
  }
}

extension PoolConfiguration {
  /// The name of the affinity cookie during a clash. Nil unless the balancer sets that cookie.
  package var distinctCookieName: String? {
    guard case .cookie(let name, _, _, _) = affinity, !cookieSetByServer else { return nil }
    return "\(name)-\(String(StableHash.fold(StableHash.hash(affinityGroup ?? self.name)), radix: 16))"
  }
}
