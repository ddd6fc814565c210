// Withdraws the default of `forwarded.client` where it could do harm. A `source` that includes a trusted proxy may be meant for
// that proxy, and could refuse everybody by the visitors' addresses. So the author must choose, and the proxy counts until then.

import Control
import Primitives

extension Lint {
  /// Uses the address lists that are loaded so far.
  mutating func settleClients(of configuration: inout Configuration) {
    let lists: [AddressList] = configuration.addressLists
    func networks(_ files: [String]) -> [AddressPrefix] { lists.filter { files.contains($0.path) }.flatMap(\.networks) }
    for (index, listener) in configuration.listeners.enumerated()
    where configuration.impliedClients.contains(listener.name) && listener.forwardedClient != nil {
      let proxies: [AddressPrefix] = listener.forwardedTrust + networks(listener.forwardedTrustFiles)
      guard proxies.allSatisfy({ $0.length > Self.lengthOfEverybody }) else {
        configuration.listeners[index].forwardedClient = nil
        if listener.isKeepImplied { configuration.listeners[index].keepAllForwarded() }
        continue
      }
      // Many routes may name one long list.
      var results: [[[String]]: (Bool, Bool)] = [:]
      for route in listener.routes {
        // A blocklist refuses no more clients by their own addresses than it did by their proxy's.
        let sides: [Match] =
          route.protects && !route.servesContent ? [route.exception] : [route.exception, route.match]
        let (sources, files) = (sides.flatMap(\.sources), sides.flatMap(\.sourceFiles))
        if sources.isEmpty, files.isEmpty { continue }
        let key: [[String]] = [sources.map(\.description), files]
        let (namesProxy, includesProxy) =
          results[key] ?? Self.compare((sources + networks(files)).filter { $0.length > 0 }, with: proxies)
        results[key] = (namesProxy, includesProxy)
        // A wider network that decides only about some paths is meant for the visitors.
        let hasPaths: Bool =
          !(route.match.paths + route.match.pathPatterns + route.match.pathPrefixes).isEmpty
          && !route.match.pathPrefixes.contains("/")
        guard namesProxy || includesProxy && !hasPaths else { continue }
        configuration.listeners[index].forwardedClient = nil
        position = configuration.routePositions[route.name] ?? position
        subject = route.conditions.joined(separator: "\n")
        add(
          "route \(route.name): match.source includes a trusted proxy, and so every visitor behind it (write `peer` to "
            + "test the proxy's address, or set forwarded.client: x-forwarded-for to test the visitor's)",
          exposing: listener)
      }
    }
  }

  /// Whether an allowed network lies within a proxy's, and whether a proxy's lies within an allowed one.
  private static func compare(_ allowed: [AddressPrefix], with proxies: [AddressPrefix]) -> (Bool, Bool) {
    typealias Entry = (network: AddressPrefix, side: Int)
    var entries: [Entry] = proxies.map { ($0.network, 0) }
    entries += allowed.map { ($0.network, 1) }
    entries.sort { ($0.network.address, $0.network.length, $0.side) < ($1.network.address, $1.network.length, $1.side) }
    // Networks nest or are disjoint, so in this order the latest outermost one of each side suffices.
    var (outermost, isWithinOther): ([AddressPrefix?], [Bool]) = ([nil, nil], [false, false])
    for (network, side) in entries {
      if outermost[1 - side]?.contains(network.address) == true { isWithinOther[side] = true }
      if outermost[side]?.contains(network.address) != true { outermost[side] = network }
    }
    return (isWithinOther[1], isWithinOther[0])
  }
}
