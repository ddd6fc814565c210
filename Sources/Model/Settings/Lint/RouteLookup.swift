// Finds the few routes that a route has to be compared with. Comparing all pairs of a large map would take seconds, and would
// use up the limit of `MatchCoverage` before the access rules behind the map are reviewed.

import Control

struct RouteLookup {
  /// A domain, and a path without its last slash. Empty texts stand for all hosts and all paths.
  private struct Key: Hashable {
    let domain: Substring
    let directory: Substring
  }

  /// A route with more pairs of a host and a path is filed under its hosts alone.
  private static let maximumPairCount = 256

  /// The headers that some route takes from its authentication server.
  private(set) var copiedHeaders: Set<String> = []
  private var places: [Key: [Int]] = [:]
  private var rules: [Int] = []
  private var rulesByDomain: [Substring: [Int]] = [:]

  init(_ routes: [RouteConfiguration]) {
    for (place, route) in routes.enumerated() {
      let domains: [Substring] = route.match.hosts.map { $0.dropFirst($0.hasPrefix("*.") ? 2 : 0) }
      var paths: [String] = route.match.paths.isEmpty ? route.match.pathPrefixes : route.match.paths
      if paths.isEmpty || domains.count * paths.count > Self.maximumPairCount { paths = [""] }
      if route.protects { rules.append(place) }
      if case .forward(_, _, let copy)? = route.auth { copiedHeaders.formUnion(copy) }
      for domain in domains.isEmpty ? [""] : domains {
        if route.protects { rulesByDomain[domain, default: []].append(place) }
        for path in paths {
          places[Key(domain: domain, directory: path.dropLast(path.hasSuffix("/") ? 1 : 0)), default: []].append(place)
        }
      }
    }
  }

  /// The places before `end`, in order, of all routes that may cover the match.
  func wider(than match: RouteConfiguration.Match, before end: Int, _ coverage: MatchCoverage) -> [Int] {
    let directories: [Substring] = coverage.firstPaths(of: match).flatMap { path in
      path.indices.filter { path[$0] == "/" }.map { path[..<$0] } + [path[...]]
    }
    var found: Set<Int> = []
    for domain in Self.domains(of: match.hosts.first ?? "") {
      for directory in Set(directories + [""]) {
        found.formUnion(places[Key(domain: domain, directory: directory)]?.prefix { $0 < end } ?? [])
      }
    }
    return found.sorted()
  }

  /// The places behind `place`, in order, of all access rules that may share a host with the match.
  func rules(sharingHostWith match: RouteConfiguration.Match, behind place: Int) -> [Int] {
    if match.hosts.isEmpty || match.hosts.contains(where: { $0.hasPrefix("*") }) { return rules.filter { $0 > place } }
    return Set(match.hosts.flatMap(Self.domains).flatMap { rulesByDomain[$0] ?? [] }).filter { $0 > place }.sorted()
  }

  private static func domains(of host: String) -> Set<Substring> {
    Set(host.indices.filter { host[$0] == "." }.map { host[$0...].dropFirst() } + [host[...], ""])
  }
}
