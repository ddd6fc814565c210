// The findings that can make an access rule void: conditions that match other requests than they seem to, routes that an earlier
// one hides, and a client's address that the client chooses itself.

import Control
import Primitives

extension Lint {
  typealias Match = RouteConfiguration.Match

  /// A network with this prefix length or a shorter one holds visitors, not only proxies.
  static let lengthOfEverybody = 3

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
    guard let header = listener.forwardedClient else { return reviewBlocklists(behindProxiesOf: listener) }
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

  /// Only a warning, because the rule may be meant for clients that connect directly.
  private mutating func reviewBlocklists(behindProxiesOf listener: ListenerConfiguration) {
    let trust = listener.forwardedTrust
    guard !trust.isEmpty, listener.proxyBinds.isEmpty else { return }
    for route in listener.routes where route.protects {
      let missesProxies = route.match.sources.contains { source in
        source.length > 0 && !trust.contains { source.contains($0.address) || $0.contains(source.address) }
      }
      guard missesProxies else { continue }
      add(
        "route \(route.name): match.source sees the proxy's address for clients behind forwarded.trust "
          + "(set forwarded.client, or write `peer`)")
    }
  }

  // MARK: Conditions

  /// Whether the route admits requests that the listener might otherwise refuse.
  private func isExemption(at place: Int, of listener: ListenerConfiguration) -> Bool {
    let (route, later) = (listener.routes[place], listener.routes[(place + 1)...])
    guard route.servesContent else { return false }
    if later.isEmpty { return listener.pool.isEmpty }
    return later.contains { route.admitsMore(than: $0) && coverage.sharesHost(route.match, $0.match) }
  }

  /// Whether the requests that this route misses can reach content which the route would have refused them.
  private func guardsContent(at place: Int, of listener: ListenerConfiguration) -> Bool {
    let rule = listener.routes[place]
    guard rule.protects else { return false }
    for route in listener.routes[(place + 1)...] {
      if route.admitsMore(than: rule) { return true }
      if case .respond(..<300, _, _) = route.action, route.auth == nil { return true }
      if route.match.isEmpty && route.exception.isEmpty { return false }
    }
    return !listener.pool.isEmpty
  }

  /// Whether another alternative of the rule, or an earlier rule, takes all paths that a misread path can have meant.
  private func isRedundant(_ found: Misreading, at place: Int, of listener: ListenerConfiguration) -> Bool {
    guard let directory = found.directory, !partCoverage.isExhausted else { return false }
    let rule = listener.routes[place]
    var meant = rule.match
    (meant.paths, meant.pathPrefixes) = ([], [directory])
    return listener.routes[...place].contains {
      !$0.admitsMore(than: rule) && partCoverage.takesAll($0, of: meant, except: rule.exception)
    }
  }

  private mutating func reviewConditions(at place: Int, of listener: ListenerConfiguration) {
    let route = listener.routes[place]
    let owner = "route \(route.name)"
    let guards = guardsContent(at: place, of: listener)
    for (match, isNegated) in [(route.match, false), (route.exception, true)] {
      var all = misreadings(in: match, of: listener) + misreadHeaders(in: match, isNegated: isNegated, of: listener)
      let chosen = headersOfClients(in: match, isNegated: isNegated, of: listener)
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
    let servesIPv6 = listener.forwardedClient != nil || listener.bind.contains { $0.address.family == .v6 }
    if guards, servesIPv6, route.match.sources.contains(where: { $0.length == 0 }),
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
    for (key, fields) in [("query", match.query), ("cookie", match.cookies)] {
      test(key, fields) { syntax.name($0.name) }
      for field in fields ?? [] {
        test("\(key).\(field.name.abbreviated)", field.values) {
          parameter($0, named: field.name, isOfQuery: key == "query")
        }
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

  // MARK: The order of routes

  private mutating func reviewOrder(at place: Int, of listener: ListenerConfiguration) {
    let (route, earlier) = (listener.routes[place], listener.routes[..<place])
    func taker(of match: Match, by coverage: MatchCoverage) -> RouteConfiguration? {
      earlier.first { coverage.takesAll($0, of: match, except: route.exception) }
    }
    if let other = taker(of: route.match, by: coverage) {
      return add(
        "route \(route.name) is never reached: the earlier route \(other.name) matches all of its requests "
          + "(move \(route.name) above \(other.name))",
        exposing: exposes(at: place, to: other, of: listener) ? listener : nil)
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
            + "matches those requests (move \(route.name) above \(other.name))",
          exposing: exposes(at: place, to: other, of: listener) ? listener : nil)
      }
    }
  }

  /// Whether an earlier route that takes a rule's requests surely serves the content behind that rule.
  private func exposes(at place: Int, to other: RouteConfiguration, of listener: ListenerConfiguration) -> Bool {
    let rule = listener.routes[place]
    guard other.admitsMore(than: rule) else { return false }
    if rule.servesContent { return !other.content.isDisjoint(with: rule.content) }
    // A refusal without conditions is a default, and names no content.
    if rule.auth == nil, rule.match.isEmpty, rule.exception.isEmpty { return false }
    // A route that diverts everything, as for maintenance, leaves the usual content unreachable.
    var usual = Set(listener.routes[place...].flatMap(\.content))
    if !listener.pool.isEmpty { usual.insert(.pool(listener.pool)) }
    return usual.isEmpty || !usual.isDisjoint(with: other.content) || !coverage.covers(other.match, Match())
  }
}

extension RouteConfiguration {
  fileprivate enum Content: Hashable {
    case pool(String)
    /// Directories may contain each other, so all count as one.
    case files
  }

  fileprivate var content: Set<Content> {
    if case .files = action { [.files] } else { Set(shares.map { Content.pool($0.pool) }) }
  }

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
