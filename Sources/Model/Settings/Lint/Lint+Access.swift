// The findings that can make an access rule void: conditions that match other requests than they seem to, routes that an earlier
// one hides, and a client's address that the client chooses itself.

import Control
import Primitives

extension Lint {
  private typealias Match = RouteConfiguration.Match

  /// A network with this prefix length or a shorter one holds visitors, not only proxies.
  private static let lengthOfEverybody = 3

  mutating func review(_ listener: ListenerConfiguration) {
    reviewTrust(of: listener)
    for (place, route) in listener.routes.enumerated() {
      reviewConditions(at: place, of: listener)
      reviewOrder(at: place, of: listener)
      reviewValues(of: route, in: listener)
    }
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
    guard let wide = listener.forwardedTrust.first(where: { $0.length <= Self.lengthOfEverybody }) else { return }
    // A CDN overwrites a header of its own, so it is enough to refuse all other peers.
    if header != "x-forwarded-for", let first = listener.routes.first, first.protects, first.match.isEmpty,
      first.exception.peers != nil
    {
      return
    }
    let decidesAccess = listener.routes.indices.contains { place in
      let route = listener.routes[place]
      let readsSource = !route.match.sources.isEmpty || !route.exception.sources.isEmpty
      return readsSource && (route.protects || isExemption(at: place, of: listener))
    }
    add(
      "\(owner): forwarded.trust has \(wide), so every visitor can choose its own address in \(header) "
        + "(list only the networks of your proxies)", exposing: decidesAccess ? listener : nil)
  }

  // MARK: Conditions

  /// Whether the route admits requests that the listener might otherwise refuse.
  private func isExemption(at place: Int, of listener: ListenerConfiguration) -> Bool {
    let (route, later) = (listener.routes[place], listener.routes[(place + 1)...])
    guard route.servesContent else { return false }
    if later.isEmpty { return listener.pool.isEmpty }
    return later.contains { route.admitsMore(than: $0) && coverage.sharesHost(route.match, $0.match) }
  }

  private mutating func reviewConditions(at place: Int, of listener: ListenerConfiguration) {
    let route = listener.routes[place]
    let owner = "route \(route.name)"
    for (match, isNegated) in [(route.match, false), (route.exception, true)] {
      for (key, found) in misreadings(in: match, of: listener) {
        let takesTooLittle = found.effect == (isNegated ? .matchesTooMuch : .matchesTooLittle)
        let isVoid =
          found.effect != .harmless && (takesTooLittle ? route.protects : isExemption(at: place, of: listener))
        add(owner, "match.\(isNegated ? "not." : "")\(key)", found, exposing: isVoid ? listener : nil)
      }
    }
    if !route.exception.isEmpty, coverage.covers(route.exception, route.match) {
      add(
        "\(owner) matches nothing: match.not excludes all of its requests (narrow the conditions under `not`)",
        exposing: route.protects ? listener : nil)
    }
    let servesIPv6 = listener.forwardedClient != nil || listener.bind.contains { $0.address.family == .v6 }
    if route.protects, servesIPv6, route.match.sources.contains(where: { $0.length == 0 }),
      !listener.routes.contains(where: { $0.protects && $0.match.sources.contains { $0.address.family == .v6 } })
    {
      add("\(owner): match.source 0.0.0.0/0 misses all IPv6 clients (add \"::/0\")", exposing: listener)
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
    if all.isEmpty, coverage.hasContradictingPaths(match) {
      let fact = "never fits path_prefix, and all conditions must hold"
      all.append(("path", Misreading(.matchesTooLittle, fact, "write one route for each alternative")))
    }
    test("method", match.methods, syntax.method)
    test("source", match.sources, syntax.network)
    test("peer", match.peers, syntax.network)
    test("client_certificate", match.clientCertificate, commonName)
    test("header", match.fields) { matchedHeader($0.name, of: listener) }
    test("header_regex", match.fieldPatterns) { matchedHeader($0.name, of: listener) }
    for field in match.fields { test("header.\(field.name)", field.values) { headerValue($0, named: field.name) } }
    for field in match.fieldPatterns ?? [] where !isSecret(field.name) {
      test("header_regex.\(field.name)", field.values, syntax.pattern)
    }
    for (key, fields) in [("query", match.query), ("cookie", match.cookies)] {
      test(key, fields) { syntax.name($0.name) }
      for field in fields ?? [] where !isSecret(field.name) {
        test("\(key).\(field.name.abbreviated)", field.values) { parameter($0, isOfQuery: key == "query") }
      }
    }
    return all
  }

  private func commonName(_ text: String) -> Misreading? {
    if let name = probe.group(#"(?:^|[/,] ?)CN ?= ?([^,/]+)"#, in: text) {
      return .missing(text, "is a whole subject, but only the common name is compared", "write \(name.abbreviated)")
    }
    // A wildcard certificate has such a common name.
    return text.hasPrefix("*.") ? nil : syntax.exactValue(text) { _ in "list each common name, or write yes for all" }
  }

  /// Also for the rules of `on_response`, which have no `header_regex`.
  func headerValue(_ text: String, named name: String, hasRegexKey: Bool = true) -> Misreading? {
    if isSecret(name), !probe.finds(#"^[A-Za-z]+ \.?\*$"#, in: text) { return nil }
    // Clients do send "*/*" and "text/*" there.
    if name.lowercased().hasPrefix("accept"), probe.finds(#"/\*$"#, in: text) { return nil }
    if probe.finds(#"^[A-Za-z][\w-]*(?:\|[A-Za-z][\w-]*)+$"#, in: text) {
      return .missing(text, "is one value, not a list", "write [\(text.replacing("|", with: ", ").abbreviated)]")
    }
    return syntax.exactValue(text) { hasRegexKey ? "write header_regex: {\(name): '\($0)'}" : "list each whole value" }
      ?? variable(in: text)
  }

  private func parameter(_ text: String, isOfQuery: Bool) -> Misreading? {
    if isOfQuery, probe.finds("%[2-7][0-9A-Fa-f]", in: text) {
      return .missing(text, "is percent-encoded, but values are decoded before matching", "write the character itself")
    }
    return syntax.exactValue(text) { _ in "list each whole value, or write \"*\" for any" } ?? variable(in: text)
  }

  private func variable(in text: String) -> Misreading? {
    variables.misreading(of: text, in: .fixed, hasGroups: false).map {
      Misreading(.matchesTooLittle, $0.fact, $0.remedy)
    }
  }

  private func matchedHeader(_ name: String, of listener: ListenerConfiguration) -> Misreading? {
    let lower = name.lowercased()
    let isCopied = listener.routes.contains {
      if case .forward(_, _, let copy) = $0.auth { copy.contains(lower) } else { false }
    }
    guard isCopied, lower != "authorization" else { return requestHeader(name, of: listener) }
    return .missing(
      name, "never matches, because routes are chosen before `auth` supplies this header",
      "let the authentication server decide")
  }

  /// For the name of a header that the balancer may remove before anything reads it.
  func requestHeader(_ name: String, of listener: ListenerConfiguration) -> Misreading? {
    if let found = syntax.name(name) { return found }
    let lower = name.lowercased()
    let remedy: String
    if name.contains("_"), listener.forwardedUnderscores != true {
      let hyphenated = name.trimmingPrefix("http_").replacing("_", with: "-")
      remedy = "write \(hyphenated), or set forwarded.underscores: yes"
    } else if HTTPWords.needsTrust(lower), listener.forwardedTrust.isEmpty {
      remedy = "list your proxies in forwarded.trust; the client's own address is `source`"
    } else if HTTPWords.needsTrust(lower), listener.forwardedKeep?.contains(lower) == false {
      remedy = "add it to forwarded.keep"
    } else if ["keep-alive", "proxy-connection", "proxy-authorization"].contains(lower) {
      remedy = "use a header that reaches the servers"
    } else {
      return nil
    }
    return .missing(name, "is removed from every request before it is read", remedy)
  }

  // MARK: The order of routes

  private mutating func reviewOrder(at place: Int, of listener: ListenerConfiguration) {
    let (route, earlier) = (listener.routes[place], listener.routes[..<place])
    func taker(of match: Match, by coverage: MatchCoverage) -> RouteConfiguration? {
      earlier.first { coverage.takesAll($0, of: match, except: route.exception) }
    }
    if let other = taker(of: route.match, by: coverage) {
      return add(
        "route \(route.name) is never reached: the earlier route \(other.name) matches all of its requests "
          + "(move \(route.name) above \(other.name))", exposing: other.admitsMore(than: route) ? listener : nil)
    }
    guard earlier.contains(where: { $0.admitsMore(than: route) }) else { return }
    let lists: [(key: String, path: WritableKeyPath<Match, [String]>)] = [
      ("host", \.hosts), ("path", \.paths), ("path_prefix", \.pathPrefixes), ("path_regex", \.pathPatterns),
      ("method", \.methods),
    ]
    for (key, list) in lists where route.match[keyPath: list].count > 1 {
      for value in route.match[keyPath: list] where !partCoverage.isExhausted {
        var part = route.match
        part[keyPath: list] = [value]
        guard let other = taker(of: part, by: partCoverage), other.admitsMore(than: route) else { continue }
        return add(
          "route \(route.name) is never reached for \(key) \(value.abbreviated): the earlier route \(other.name) "
            + "matches those requests (move \(route.name) above \(other.name))", exposing: listener)
      }
    }
  }
}

extension RouteConfiguration {
  fileprivate var servesContent: Bool {
    switch action {
    case .pool, .files: true
    case .redirect, .respond: false
    }
  }

  /// Whether this route serves clients that `rule` would refuse.
  fileprivate func admitsMore(than rule: RouteConfiguration) -> Bool {
    guard servesContent, rule.protects else { return false }
    guard let own = auth, let other = rule.auth else { return true }
    return own != other && (own.passwords == nil || own.passwords != other.passwords)
  }
}
