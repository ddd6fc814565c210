// The findings in allow-lists and blocklists: networks that miss the clients, and allow-lists that refuse nobody.

import Control
import Primitives

extension Lint {
  mutating func reviewIPv6(at place: Int, of listener: ListenerConfiguration) {
    let route: RouteConfiguration = listener.routes[place]
    guard route.match.sources.contains(where: { $0.length == 0 }), guardsContent(at: place, of: listener),
      listener.forwardedClient != nil || listener.bind.contains(where: { $0.address.family == .v6 })
    else { return }
    var others: Match = route.match
    (others.sources, others.sourceFiles) = ([AddressPrefix("2000::/3")].compactMap(\.self), [])
    let isRefused: Bool = listener.routes.contains {
      $0.protects && !$0.admitsMore(than: route) && coverage.covers($0.match, others)
    }
    guard !isRefused, !coverage.isExhausted else { return }
    add("route \(route.name): match.source 0.0.0.0/0 misses all IPv6 clients (add \"::/0\")", exposing: listener)
  }

  /// Not for a route with `exempt`, which may exist for its statistics, or ask only these clients for a password.
  mutating func reviewFallThrough(at place: Int, of listener: ListenerConfiguration) {
    let route: RouteConfiguration = listener.routes[place]
    var anyClient: Match = route.match
    (anyClient.sources, anyClient.peers, anyClient.clientCertificate) = ([], [], nil)
    (anyClient.sourceFiles, anyClient.peerFiles) = ([], [])
    guard anyClient != route.match, route.auth == nil || !anyClient.isEmpty, route.onlyLeads(to: listener.pool),
      route.match.sources.allSatisfy({ $0.length > 0 }),
      case let earlier = lookup.wider(than: anyClient, before: place, coverage).map({ listener.routes[$0] }),
      !earlier.contains(where: { coverage.takesAll($0, of: route.match, except: route.exception) }),
      !earlier.contains(where: { $0.protects && coverage.covers($0.match, anyClient) }),
      !listener.routes[(place + 1)...].contains(where: { coverage.mayOverlap(route.match, $0.match) })
    else { return }
    let remedy: String =
      listener.mode == .tcp ? "remove that `pool`" : "add a route below it that responds to them with 403"
    add(
      "route \(route.name) refuses nobody: other clients reach the same pool by the listener's `pool` "
        + "(for an allow-list, \(remedy); otherwise add `exempt: yes` to \(route.name))", exposing: listener)
  }
}
