// The findings that can make an access rule void: conditions that match other requests than they seem to, routes that an earlier
// one hides, and a client's address that the client chooses itself.

import Control
import Primitives

extension Lint {
  typealias Match = RouteConfiguration.Match

  /// A network with this prefix length or a shorter one holds visitors, not only proxies.
  static let lengthOfEverybody = 3
  /// No organisation has a network with a shorter prefix.
  static let lengthOfLargestOwner: Int = 8

  mutating func review(_ written: ListenerConfiguration, _ references: References) {
    let listener: ListenerConfiguration = written.refusingStrangers
    position = references.listenerPositions[listener.name] ?? position
    subject = "forwarded"
    lookup = RouteLookup(listener.routes)
    reviewTrust(of: listener)
    for (place, route) in listener.routes.enumerated() {
      position = references.routePositions[route.name] ?? position
      subject = route.conditions.joined(separator: "\n")
      reviewConditions(at: place, of: listener)
      reviewOrder(at: place, of: listener)
      reviewIPv6(at: place, of: listener)
      if !references.exemptRoutes.contains(route.name) { reviewFallThrough(at: place, of: listener) }
      reviewValues(of: written.routes[place], in: listener)
    }
    reviewExemptions(of: listener, references)
    let used = Set(listener.pools)
    for pool in pools where used.contains(pool.name) {
      guard case .hash(.header(let name)) = pool.balance else { continue }
      add("pool \(pool.name)", "balance.hash.header", requestHeader(name, of: listener))
    }
  }

  // MARK: The client's address

  private mutating func reviewTrust(of listener: ListenerConfiguration) {
    let owner = "listener \(listener.name)"
    for prefix in listener.forwardedTrust { add(owner, "forwarded.trust", syntax.network(prefix)) }
    guard let header = listener.forwardedClient else { return }
    add(owner, "forwarded.client.header", syntax.name(header))
    reviewWidth(of: listener.forwardedTrust, trustedBy: listener)
  }

  mutating func reviewWidth(of networks: [AddressPrefix], trustedBy listener: ListenerConfiguration) {
    guard let header = listener.forwardedClient,
      let wide = networks.first(where: { $0.length <= Self.lengthOfEverybody })
    else { return }
    // A CDN overwrites a header of its own, so it is enough to refuse all other peers.
    let first: RouteConfiguration? = listener.routes.first {
      $0.servesContent || $0.match.isEmpty || $0.match.testsSource
    }
    if header != "x-forwarded-for", let first, first.protects, first.match.isEmpty, first.exception.testsPeer {
      return
    }
    let decidesAccess = listener.routes.indices.contains { place in
      let route = listener.routes[place]
      let readsSource = route.match.testsSource || route.exception.testsSource
      return readsSource && (route.protects || isExemption(at: place, of: listener))
    }
    add(
      "listener \(listener.name): forwarded.trust has \(wide), so every visitor can choose its own address in \(header) "
        + "(list only the networks of your proxies)", exposing: decidesAccess ? listener : nil)
  }

  mutating func reviewMisfits(in file: AddressFile, of listeners: [ListenerConfiguration]) {
    if file.misfits.isEmpty { return }
    let admitting: ListenerConfiguration? = listeners.first { admits(by: file.list.path, on: $0.refusingStrangers) }
    for (line, entry) in file.misfits {
      add(
        "\(file.list.path):\(line): \(entry) has bits beyond its prefix, so it matches all of \(entry.network) "
          + "(correct the prefix length, or write \(entry.network))",
        exposing: entry.length < Self.lengthOfLargestOwner ? admitting : nil)
    }
  }

  /// Whether a client gains access by being in this address list.
  private func admits(by path: String, on listener: ListenerConfiguration) -> Bool {
    func names(_ match: Match) -> Bool { (match.sourceFiles + match.peerFiles).contains(path) }
    return listener.forwardedTrustFiles.contains(path)
      || listener.routes.enumerated().contains { place, route in
        names(route.exception) && (route.protects || !route.servesContent)
          || names(route.match) && route.servesContent && (route.auth == nil || isExemption(at: place, of: listener))
      }
  }

  // MARK: Conditions

  /// Whether the route admits requests that the listener might otherwise refuse.
  func isExemption(at place: Int, of listener: ListenerConfiguration) -> Bool {
    let (route, later) = (listener.routes[place], listener.routes[(place + 1)...])
    guard route.servesContent else { return false }
    if later.isEmpty { return listener.pool.isEmpty }
    return later.contains { route.admitsMore(than: $0) && coverage.sharesHost(route.match, $0.match) }
  }

  /// Whether the requests that this route misses can reach content which the route would have refused them.
  func guardsContent(at place: Int, of listener: ListenerConfiguration) -> Bool {
    let rule = listener.routes[place]
    guard rule.protects else { return false }
    for route in listener.routes[(place + 1)...] {
      if route.admitsMore(than: rule) { return true }
      if case .respond(..<300, _, _) = route.action, route.auth == nil { return true }
      if route.match.isEmpty && route.exception.isEmpty { return false }
    }
    return !listener.pool.isEmpty
  }

  /// Whether another alternative of the rule, or another rule, takes all paths that a misread path can have meant.
  private func isRedundant(_ found: Misreading, at place: Int, of listener: ListenerConfiguration) -> Bool {
    guard let directory = found.directory, !partCoverage.isExhausted else { return false }
    let rule = listener.routes[place]
    var meant = rule.match
    (meant.paths, meant.pathPrefixes) = ([], [directory])
    let later: ArraySlice<RouteConfiguration> = listener.routes[(place + 1)...].prefix {
      $0.protects && !$0.admitsMore(than: rule)
    }
    return (listener.routes[...place] + later).contains {
      !$0.admitsMore(than: rule) && partCoverage.takesAll($0, of: meant, except: rule.exception)
    }
  }

  private mutating func reviewConditions(at place: Int, of listener: ListenerConfiguration) {
    let route = listener.routes[place]
    let owner = "route \(route.name)"
    var guards: Bool { guardsContent(at: place, of: listener) }
    for (match, isNegated) in [(route.match, false), (route.exception, true)] {
      var all = misreadings(in: match, of: listener) + misreadHeaders(in: match, isNegated: isNegated, of: listener)
      var chosen = headersOfClients(in: match, isNegated: isNegated, of: listener)
      if all.isEmpty, let found = contradictingPattern(in: match, of: listener) { chosen.append(("path_regex", found)) }
      if !chosen.isEmpty, route.protects || isExemption(at: place, of: listener) { all += chosen }
      for (key, found) in all {
        let takesTooLittle = [.matchesOthers, isNegated ? .matchesTooMuch : .matchesTooLittle].contains(found.effect)
        let takesTooMuch = [.matchesOthers, isNegated ? .matchesTooLittle : .matchesTooMuch].contains(found.effect)
        let isVoid =
          takesTooLittle && guards && !isRedundant(found, at: place, of: listener)
          || takesTooMuch && isExemption(at: place, of: listener)
        add(owner, "match.\(isNegated ? "not." : "")\(key)", found, exposing: isVoid ? listener : nil)
      }
    }
    if !route.exception.isEmpty, coverage.covers(route.exception, route.match) {
      add(
        "\(owner) matches nothing: match.not excludes all of its requests (narrow the conditions under `not`)",
        exposing: guards ? listener : nil)
    }
  }

  private func misreadings(in match: Match, of listener: ListenerConfiguration) -> [(key: String, Misreading)] {
    var all: [(key: String, Misreading)] = []
    func test<Value>(_ key: String, _ values: [Value]?, _ judge: (Value) -> Misreading?) {
      all += (values ?? []).compactMap(judge).map { (key, $0) }
    }
    test("host", match.hosts, syntax.host)
    test("sni", match.serverNames, syntax.host)
    test("sni_regex", match.serverNamePatterns, syntax.serverNamePattern)
    test("path", match.paths) { syntax.path($0, isPrefix: false) }
    test("path_prefix", match.pathPrefixes) { syntax.path($0, isPrefix: true) }
    test("path_regex", match.pathPatterns, syntax.pathPattern)
    if match.paths.count + match.pathPrefixes.count + match.pathPatterns.count > 1 {
      for index in all.indices where all[index].1.remedy.hasPrefix("write path") {
        all[index].1.remedy += " in a route of its own"
      }
    }
    if all.isEmpty, coverage.hasContradictingPaths(match) {
      let fact = "never fits path_prefix, and all conditions must hold"
      all.append(("path", Misreading(.matchesTooLittle, fact, "write one route for each alternative")))
    }
    test("method", match.methods, syntax.method)
    test("source", match.sources, syntax.network)
    test("peer", match.peers, syntax.network)
    test("client_certificate", match.clientCertificate, commonName)
    for (key, fields) in [("query", match.query), ("cookie", match.cookies)] {
      test(key, fields) { syntax.name($0.name) }
      for field in fields {
        test("\(key).\(field.name.abbreviated)", field.values) {
          parameter($0, named: field.name, isOfQuery: key == "query")
        }
      }
    }
    return all
  }

  /// The importer crosses the paths of its rules. Such a route is harmless, and another one repeats its expressions.
  private func contradictingPattern(in match: Match, of listener: ListenerConfiguration) -> Misreading? {
    guard coverage.hasContradictingPatterns(match),
      listener.routes.count(where: { [$0.match.pathPatterns, $0.exception.pathPatterns].contains(match.pathPatterns) })
        == 1
    else { return nil }
    let fact = "never fits the route's other paths, and all conditions must hold"
    return Misreading(.matchesTooLittle, fact, "write one route for each alternative")
  }

  private func commonName(_ text: String) -> Misreading? {
    if probe.finds("^(?:!|(?:NONE|SUCCESS|FAILED)$)", in: text) {
      return .missing(text, "is read as a common name", "write yes for any valid certificate, and negate it with `not`")
    }
    if let name = probe.group(#"(?:^|[/,] ?)CN ?= ?([^,/]+)"#, in: text) {
      return .missing(text, "is a whole subject, but only the common name is compared", "write \(name.abbreviated)")
    }
    // A wildcard certificate has such a common name.
    return text.hasPrefix("*.") ? nil : syntax.exactValue(text) { _ in "list each common name, or write yes for all" }
  }

  // MARK: The order of routes

  private mutating func reviewOrder(at place: Int, of listener: ListenerConfiguration) {
    let route = listener.routes[place]
    func taker(of match: Match, by coverage: MatchCoverage) -> RouteConfiguration? {
      lookup.wider(than: match, before: place, coverage).lazy.map { listener.routes[$0] }
        .first { coverage.takesAll($0, of: match, except: route.exception) }
    }
    if let other = taker(of: route.match, by: coverage) {
      hiddenRoutes.insert(route.name)
      return add(
        "route \(route.name) is never reached: the earlier route \(other.name) matches all of its requests "
          + "(move \(route.name) above \(other.name))",
        exposing: exposes(at: place, to: other, of: listener) ? listener : nil)
    }
    guard route.protects else { return }
    let lists: [(key: String, path: WritableKeyPath<Match, [String]>)] = [
      ("host", \.hosts), ("path", \.paths), ("path_prefix", \.pathPrefixes), ("path_regex", \.pathPatterns),
      ("method", \.methods),
    ]
    for (key, list) in lists where route.match[keyPath: list].count > 1 {
      for value in route.match[keyPath: list] where !partCoverage.isExhausted {
        var part = route.match
        part[keyPath: list] = [value]
        guard let other = taker(of: part, by: partCoverage), other.admitsMore(than: route) else { continue }
        hiddenRoutes.insert(route.name)
        return add(
          "route \(route.name) is never reached for \(key) \(value.abbreviated): the earlier route \(other.name) "
            + "matches those requests (move \(route.name) above \(other.name))",
          exposing: exposes(at: place, to: other, of: listener) ? listener : nil)
      }
    }
  }

  /// Whether an earlier route that takes a rule's requests surely serves the content behind that rule.
  private func exposes(at place: Int, to other: RouteConfiguration, of listener: ListenerConfiguration) -> Bool {
    let rule = listener.routes[place]
    guard other.admitsMore(than: rule) else { return false }
    if rule.servesContent { return other.sharesContent(with: rule) }
    // A refusal without conditions is a default, and names no content.
    if rule.auth == nil, rule.match.isEmpty, rule.exception.isEmpty { return false }
    // A route that diverts everything, as for maintenance, leaves the usual content unreachable.
    let usual: [RouteConfiguration] = listener.routes[place...].filter(\.servesContent)
    return usual.isEmpty && listener.pool.isEmpty || usual.contains(where: other.sharesContent)
      || other.shares.contains { $0.pool == listener.pool } || !coverage.covers(other.match, Match())
  }
}
