// Names open routes that take some requests of a later access rule. A mistake in the order looks like an intended exemption, so
// the rule counts as void unless the author marks the route with `exempt`.

import Control

extension Lint {
  mutating func reviewExemptions(of listener: ListenerConfiguration, _ references: References) {
    let coverage: MatchCoverage = MatchCoverage(probe: probe)
    let routes: [RouteConfiguration] = listener.routes
    for (place, route) in routes.enumerated()
    where route.servesContent && route.auth == nil && !references.exemptRoutes.contains(route.name) {
      let rules: [Int] = lookup.rules(sharingHostWith: route.match, behind: place)
      let rule: RouteConfiguration? = rules.lazy.map { routes[$0] }.first { rule in
        guard !hiddenRoutes.contains(rule.name), let shared = coverage.overlap(of: route, with: rule)
        else { return false }
        return !Self.isEvident(route, before: rule, coverage)
          && !lookup.wider(than: shared, before: place, coverage).contains {
            coverage.takesAll(routes[$0], of: shared, except: rule.exception)
          }
      }
      guard let rule, !coverage.isExhausted else { continue }
      position = references.routePositions[route.name] ?? position
      subject = (route.conditions + ["before"] + rule.conditions).joined(separator: "\n")
      add(
        "route \(route.name) can let requests bypass the later access rule \(rule.name) "
          + "(move \(rule.name) above it, or add `exempt: yes` to \(route.name) if that is intended)",
        exposing: listener)
    }
  }

  /// Whether the route can have no other purpose than an exemption from this rule.
  private static func isEvident(_ route: RouteConfiguration, before rule: RouteConfiguration, _ coverage: MatchCoverage)
    -> Bool
  {
    guard coverage.takesAll(rule, of: route.match, except: route.exception) else { return false }
    return rule.auth == nil || rule.shares.contains { route.onlyLeads(to: $0.pool) && rule.onlyLeads(to: $0.pool) }
  }
}
