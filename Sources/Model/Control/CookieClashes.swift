// Finds the pools that would overwrite each other's affinity cookie, because one browser uses both. Each of them sets its cookie
// under a name of its own. A pool reads both its names, so cookies stay valid when a clash begins or ends.

internal import Primitives

package struct CookieClashes {
  private struct Use {
    let shares: [PoolShare]
    /// Empty for all hosts.
    let hosts: [String]
    let listener: Int

    func mayShareHost(with other: Use) -> Bool {
      hosts.isEmpty || other.hosts.isEmpty || (hosts + other.hosts).contains { $0.hasPrefix("*") }
        || hosts.contains(where: other.hosts.contains)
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
      let neighbours: [Use] = ofOtherPorts.filter { use in
        listeners[use.listener].bind.contains { one in
          listener.bind.contains {
            $0.address == one.address || $0.port != one.port && ($0.address.isUnspecified || one.address.isUnspecified)
          }
        }
      }
      // The earlier routes whose hosts still have requests left for later routes.
      var earlier: [Use] = []
      for route in listener.routes + [RouteConfiguration(name: "", action: .pool(listener.pool))] {
        let use = Use(shares: route.shares, hosts: route.match.hosts, listener: place)
        var rest: RouteConfiguration.Match = route.match
        rest.hosts = []
        let takesAll: Bool = rest.isEmpty && route.exception.isEmpty
        if use.shares.contains(where: { names[$0.pool] != nil }) {
          for other in earlier + neighbours { compare(use, other) }
          ofOtherPorts.append(use)
          if !takesAll { earlier.append(use) }
        }
        guard takesAll else { continue }
        if use.hosts.isEmpty { break }
        earlier.removeAll { !$0.hosts.isEmpty && $0.hosts.allSatisfy(use.hosts.contains) }
      }
    }
  }

  private mutating func compare(_ use: Use, _ other: Use) {
    // Equal splits send a client to the same pool.
    guard use.mayShareHost(with: other), !other.shares.allSatisfy(use.shares.contains) else { return }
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
