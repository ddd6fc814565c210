// Pools that overwrite each other's affinity cookie because of a split or a switch. The configuration's own warning covers only
// the main pool of each route.

package import Control
package import Settings

package enum CookieClashes {
  private struct Use {
    var shares: [PoolShare]
    /// Empty for all hosts.
    var hosts: Set<String>
  }

  /// At most one for each listener, and none that the configuration already has.
  package static func warnings(_ switches: [RouteSwitch], _ configuration: Configuration) -> [String] {
    var cookies: [String: String] = [:]
    for pool in configuration.pools {
      if case .cookie(let name, _, _, _) = pool.affinity { cookies[pool.name] = name }
    }
    guard Set(cookies.values).count < cookies.count else { return [] }
    return switches.applied(to: configuration.listeners, configuration.pools).compactMap { listener in
      guard let (first, second) = clash(in: listener, cookies), let name = cookies[first] else { return nil }
      let messages = [(first, second), (second, first)].map { one, other in
        "pools \"\(one)\" and \"\(other)\" of listener \"\(listener.name)\" share the affinity cookie \(name): "
          + "each pool overwrites the other's cookie, so clients lose their sticky server "
          + "(set `affinity: {cookie: {name: OTHER}}` in one pool)"
      }
      return messages.contains { configuration.warnings.contains($0) } ? nil : messages[0]
    }
  }

  private static func clash(in listener: ListenerConfiguration, _ cookies: [String: String]) -> (String, String)? {
    // The earlier routes whose hosts still have requests left for later routes.
    var earlier: [Use] = []
    for route in listener.routes + [RouteConfiguration(name: listener.defaultRoute, action: .pool(listener.pool))] {
      let use = Use(shares: route.shares, hosts: Set(route.match.hosts))
      let sticky = use.shares.pools.filter { cookies[$0] != nil }
      for pool in sticky {
        // Equal splits send a client to the same pool.
        for other in earlier where !other.shares.allSatisfy(use.shares.contains) {
          guard other.hosts.isEmpty || use.hosts.isEmpty || !other.hosts.isDisjoint(with: use.hosts) else { continue }
          if let first = other.shares.pools.first(where: { $0 != pool && cookies[$0] == cookies[pool] }) {
            return (first, pool)
          }
        }
      }
      var rest = route.match
      rest.hosts = []
      if rest.isEmpty, route.exception.isEmpty {
        if use.hosts.isEmpty { break }
        earlier.removeAll { !$0.hosts.isEmpty && $0.hosts.isSubset(of: use.hosts) }
      } else if !sticky.isEmpty {
        earlier.append(use)
      }
    }
    return nil
  }
}
