// Decides whether one match takes every request of another. Only a certain answer is yes, so doubtful cases pass without a warning.

import Control
import Primitives

final class MatchCoverage {
  typealias Match = RouteConfiguration.Match
  private typealias Addresses = (networks: [AddressPrefix], files: [String])

  /// Comparisons of two values. Beyond it, nothing covers anything, so the remaining routes are taken to be reachable.
  private static let maximumComparisonCount = 1_000_000
  /// A search by a regular expression counts as this many comparisons.
  private static let costOfSearch = 8

  /// The paths of one alternative.
  private enum Paths {
    case exact(String)
    /// Every path that begins with this text.
    case starting(String)
  }

  private let probe: PatternProbe
  private var comparisonCount = 0
  private var lastBounds: (match: Match, bounds: [[Paths]])?

  init(probe: PatternProbe) { self.probe = probe }

  /// Whether `route` matches every request that matches `match` but not `exception`.
  func takesAll(_ route: RouteConfiguration, of match: Match, except exception: Match) -> Bool {
    covers(route.match, match) && (route.exception.isEmpty || !exception.isEmpty && covers(exception, route.exception))
  }

  func covers(_ wide: Match, _ narrow: Match) -> Bool {
    spend() && holds(wide.hosts, narrow.hosts, Self.covers(host:_:)) && coversPaths(wide, narrow)
      && holds(wide.serverNames, narrow.serverNames, Self.covers(host:_:))
      && holds(wide.serverNamePatterns, narrow.serverNamePatterns, ==)
      && holds(wide.methods, narrow.methods, ==)
      && coversNetworks((wide.sources, wide.sourceFiles), (narrow.sources, narrow.sourceFiles))
      && coversNetworks((wide.peers, wide.peerFiles), (narrow.peers, narrow.peerFiles))
      && coversValues(wide.fields, narrow.fields, ignoresCase: true)
      && coversValues(wide.fieldPatterns, narrow.fieldPatterns, ignoresCase: true)
      && coversValues(wide.query, narrow.query) && coversValues(wide.cookies, narrow.cookies)
      && wide.clientCertificate.map { names in narrow.clientCertificate.map { holds(names, $0, ==) } ?? false } ?? true
  }

  /// Whether some host may fit both.
  func sharesHost(_ first: Match, _ second: Match) -> Bool {
    first.hosts.isEmpty || second.hosts.isEmpty
      || first.hosts.contains { one in
        second.hosts.contains { !spend() || Self.covers(host: one, $0) || Self.covers(host: $0, one) }
      }
  }

  /// Whether some host and path may fit both.
  func mayOverlap(_ first: Match, _ second: Match) -> Bool {
    let (own, others) = (bounds(of: first), bounds(of: second))
    return sharesHost(first, second) && own.allSatisfy { list in others.allSatisfy { mayOverlap(list, $0) } }
  }

  /// A match that holds for all requests which fit both routes. Nil if there surely is none.
  func overlap(of route: RouteConfiguration, with other: RouteConfiguration) -> Match? {
    guard !isExhausted, mayOverlap(route.match, other.match) else { return nil }
    let methods: [String] = other.match.methods
    guard methods.isEmpty || route.match.methods.isEmpty || route.match.methods.contains(where: methods.contains) else {
      return nil
    }
    let lists: [WritableKeyPath<Match, [String]>] = [\.hosts, \.paths, \.pathPrefixes, \.pathPatterns, \.methods]
    var both: Match = other.match
    for list in lists where both[keyPath: list].isEmpty { both[keyPath: list] = route.match[keyPath: list] }
    let isExcepted: Bool = [route.exception, other.exception].contains {
      !$0.isEmpty && (covers($0, both) || covers($0, route.match))
    }
    return isExcepted || hasContradictingPatterns(both) ? nil : both
  }

  /// Whether `path_regex` surely misses all paths of `path` or `path_prefix` in the same match.
  func hasContradictingPatterns(_ match: Match) -> Bool {
    guard !match.pathPatterns.isEmpty else { return false }
    guard match.paths.isEmpty else {
      return !match.paths.contains { path in
        match.pathPatterns.contains { covers(pattern: $0, .exact(path)) || isExhausted }
      }
    }
    let lists: [[Paths]] = bounds(of: match)
    return lists.count == 2 && !mayOverlap(lists[0], lists[1])
  }

  /// Whether `path` and `path_prefix` of one match have no path in common.
  func hasContradictingPaths(_ match: Match) -> Bool {
    !match.paths.isEmpty && !match.pathPrefixes.isEmpty
      && !match.paths.contains { path in
        match.pathPrefixes.contains { !spend() || Self.covers(prefix: $0, .exact(path)) }
      }
  }

  var isExhausted: Bool { comparisonCount > Self.maximumComparisonCount }

  private func spend(_ count: Int = 1) -> Bool {
    comparisonCount += count
    return !isExhausted
  }

  /// Each entry of a list is an alternative, and an empty list fits everything.
  private func holds<Wide, Narrow>(_ wide: [Wide], _ narrow: [Narrow], _ covers: (Wide, Narrow) -> Bool) -> Bool {
    wide.isEmpty || !narrow.isEmpty && narrow.allSatisfy { one in wide.contains { spend() && covers($0, one) } }
  }

  private static func covers(host: String, _ other: String) -> Bool {
    host == other || host.hasPrefix("*.") && other.hasSuffix(host.dropFirst())
  }

  /// A file may hold any address, so only the same file or the networks of everybody cover it.
  private func coversNetworks(_ wide: Addresses, _ narrow: Addresses) -> Bool {
    if wide.networks.isEmpty && wide.files.isEmpty { return true }
    let everybody = [IPAddress.anyV4, .anyV6].compactMap { AddressPrefix(address: $0, length: 0) }
    let isOpen = narrow.networks.isEmpty && narrow.files.isEmpty || !narrow.files.allSatisfy(wide.files.contains)
    return (isOpen ? everybody : narrow.networks).allSatisfy { one in
      wide.networks.contains { spend() && $0.length <= one.length && $0.contains(one.address) }
    }
  }

  private func coversValues(_ wide: [Match.Field], _ narrow: [Match.Field], ignoresCase: Bool = false) -> Bool {
    wide.allSatisfy { field in
      narrow.contains {
        spend() && (ignoresCase ? $0.name.lowercased() == field.name.lowercased() : $0.name == field.name)
          && holds(field.values, $0.values, ==)
      }
    }
  }

  // MARK: Paths

  private func coversPaths(_ wide: Match, _ narrow: Match) -> Bool {
    guard !(wide.paths.isEmpty && wide.pathPrefixes.isEmpty && wide.pathPatterns.isEmpty) else { return true }
    let bounds = bounds(of: narrow)
    func isCovered(by list: [String], _ covers: (String, Paths) -> Bool) -> Bool {
      bounds.contains { holds(list, $0, covers) }
    }
    return isCovered(by: wide.pathPrefixes, Self.covers(prefix:_:))
      && isCovered(by: wide.paths) { if case .exact($0) = $1 { true } else { false } }
      && (holds(wide.pathPatterns, narrow.pathPatterns, ==) || isCovered(by: wide.pathPatterns, covers(pattern:_:)))
  }

  /// A request meets all conditions of a match, so each of these lists holds all of its paths.
  private func bounds(of match: Match) -> [[Paths]] {
    if let lastBounds, lastBounds.match == match { return lastBounds.bounds }
    let lists: [[Paths]] = [
      match.paths.map(Paths.exact),
      match.pathPrefixes.flatMap { $0.hasSuffix("/") ? [Paths.starting($0)] : [.exact($0), .starting($0 + "/")] },
      match.pathPatterns.map { .starting(literalStart(of: $0)) },
    ].filter { !$0.isEmpty }
    let bounds = lists.isEmpty ? [[.starting("/")]] : lists
    lastBounds = (match, bounds)
    return bounds
  }

  /// A route that covers the match takes one of these paths, or the paths that begin with it.
  func firstPaths(of match: Match) -> [String] {
    bounds(of: match).map {
      switch $0[0] {
      case .exact(let path), .starting(let path): path
      }
    }
  }

  private func mayOverlap(_ first: [Paths], _ second: [Paths]) -> Bool {
    first.contains { one in
      second.contains { other in
        guard spend() else { return true }
        return switch (one, other) {
        case (.exact(let path), .exact(let otherPath)): path == otherPath
        case (.exact(let path), .starting(let start)), (.starting(let start), .exact(let path)): path.hasPrefix(start)
        case (.starting(let start), .starting(let next)): start.hasPrefix(next) || next.hasPrefix(start)
        }
      }
    }
  }

  private static func covers(prefix: String, _ paths: Paths) -> Bool {
    switch paths {
    case .exact(prefix): true
    case .exact(let path), .starting(let path): path.hasPrefix(prefix.hasSuffix("/") ? prefix : prefix + "/")
    }
  }

  private func covers(pattern: String, _ paths: Paths) -> Bool {
    guard spend(Self.costOfSearch) else { return false }
    switch paths {
    case .exact(let path): return probe.finds(pattern, in: path)
    case .starting(let start):
      // A match survives any continuation, unless the expression looks ahead or does not backtrack.
      var open = pattern.hasSuffix(".*$") && !pattern.hasSuffix("\\.*$") ? String(pattern.dropLast()) : pattern
      if open.hasSuffix("(/|$)") { open = open.dropLast(5) + "/" }
      return probe.finds(open, in: start) && !probe.finds(#"\$|\\[bBzZRX]|\((?:\*|\?(?!i\)|:))|[*+?}]\+"#, in: open)
    }
  }

  /// The text with which every path of the expression begins.
  private func literalStart(of pattern: String) -> String {
    guard !probe.hasAlternatives(pattern) else { return "/" }
    return probe.group(#"^\^(/[\w/-]*)(?![?*{])"#, in: pattern) ?? "/"
  }
}
