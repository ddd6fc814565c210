// Builds the records of the optional features.

internal import Balancing
internal import Compression
internal import Control
internal import HTTP1
internal import Passwords
internal import Patterns
internal import Primitives
internal import Routing
internal import Templates

extension RouteBuilder {
  /// Some frameworks serve the path in these headers in place of the request's own.
  private static let pathOverrides = ["x-original-url", "x-rewrite-url"]
  private static let forwardedHeaders: [String] = [
    "x-forwarded-", "x-real-ip", "forwarded", "client-cert", "client-cert-chain",
  ]

  func layers(of listener: ListenerConfiguration) throws(BalancerFault) -> UnsafePointer<ListenerLayers>? {
    let auths = listener.routes.compactMap(\.auth)
    let matchesCertificates = listener.routes.contains(where: \.matchesCertificate)
    let dropped: [String] = listener.forwardedKeep == nil ? [] : Self.forwardedHeaders
    let readsForwarded = listener.forwardedClient != nil || !dropped.isEmpty
    let cache = listener.routes.first { $0.cache != nil }.flatMap { self.cache(of: $0, in: listener, requestLines: []) }
    // Where no route reads the path or the host, all spellings take the same route.
    let readsTarget: Bool = listener.routes.contains { $0.testsPath || !($0.match.hosts + $0.exception.hosts).isEmpty }
    let protects: Bool =
      !auths.isEmpty
      || readsTarget && (listener.routes.contains(where: \.protects) || !listener.placesDivertingStrangers.isEmpty)
    let limits: Bool = readsTarget && listener.routes.contains { $0.rateLimit != nil }
    let hasAllowList: Bool = listener.allowLists.contains { $0 != nil }
    guard
      protects || limits || hasAllowList || matchesCertificates || listener.compresses || readsForwarded
        || cache != nil
    else { return nil }
    var (reserved, matches): (Set<String>, [RouteMatch]) = (protects ? Set(Self.pathOverrides) : [], [])
    for case .forward(_, _, let copy) in auths { reserved.formUnion(copy) }
    // A client's own credentials claim no identity, and other routes may need them.
    reserved.remove("authorization")
    for route in listener.routes where protects || limits {
      matches.append(
        RouteMatch(
          conditions: try conditions(route.match.lenient, route.name) { !route.mayOpposeCapitals(by: $0) },
          exceptions: try conditions(route.exception.lenient, route.name) { _ in true }))
    }
    let proxy: IPAddress? =
      listener.forwardedTrust.first?.address ?? listener.forwardedTrustFiles.first.flatMap { lists[$0]?.first }
    let layers = ListenerLayers(
      clientHeader: texts(listener.forwardedClient.map { [$0] } ?? []),
      droppedForwarded: texts(dropped), keptForwarded: texts(listener.forwardedKeep ?? []), proxy: proxy,
      reservedHeaders: texts(Array(reserved)),
      signInPools: memory.keep(try signInPools(of: listener).map(slot)),
      compression: listener.compress.map(rule), compresses: listener.compresses,
      matchesCertificates: matchesCertificates,
      lenientMatches: memory.keep(matches), lenientIndex: memory.index(matches),
      protects: protects, limitsRates: limits, hasAllowList: hasAllowList,
      cache: cache)
    return memory.keep([layers]).baseAddress
  }

  /// A pool that authenticates only for itself or for files may be the application: `auth` protects it, or it is a default.
  private func signInPools(of listener: ListenerConfiguration) -> [String] {
    var pools: Set<String> = []
    for case .forward(let pool, _, _) in listener.routes.compactMap(\.auth) { pools.insert(pool) }
    for route in listener.routes where route.auth != nil || route.match.isEmpty { pools.subtract(route.shares.pools) }
    pools.remove(listener.pool)
    for route in listener.routes {
      if case .forward(let pool, _, _) = route.auth, route.shares.contains(where: { $0.pool != pool }) {
        pools.insert(pool)
      }
    }
    return Array(pools)
  }

  /// `redirect` is the route's target, if it has one.
  func layers(of route: RouteConfiguration, in listener: ListenerConfiguration, redirect: [TemplatePart])
    throws(BalancerFault) -> UnsafePointer<
      RouteLayers
    >?
  {
    let request = try lines(route.requestFields, for: .requestHeader)
    let response = try lines(route.responseFields, for: .responseHeader)
    let path = try memory.template(route.pathRewrite ?? "", for: .url)
    var (locations, later): ([(from: TemplateParts, to: TemplateParts)], [TemplatePart]) = ([], response)
    for rewrite in route.locationRewrites {
      let (from, to) = (try memory.template(rewrite.from, for: .url), try memory.template(rewrite.to, for: .url))
      locations.append((memory.keep(from), memory.keep(to)))
      later += from + to
    }
    var rules: [ResponseRuleRecord] = []
    for rule in route.onResponse { rules.append(try ResponseRuleRecord(rule, memory)) }
    later += rules.flatMap(\.lines)
    let all = [request, path, later, redirect].joined()
    let options: [Any?] = [route.auth, route.split, route.compress, route.cache]
    if all.isEmpty && route.log && rules.isEmpty && options.allSatisfy({ $0 == nil }) { return nil }
    let hasGroups = all.contains { $0.placeholder == .group }
    let layers = RouteLayers(
      auth: try route.auth.flatMap(auth), split: try split(of: route), compression: route.compress.map(rule),
      cache: cache(of: route, in: listener, requestLines: request),
      isLogged: route.log, requestLines: memory.keep(request), responseLines: memory.keep(response),
      responseRules: memory.keep(rules), path: memory.keep(path), locations: memory.keep(locations),
      savedValues: memory.keep(later.filter { $0.placeholder?.stage == .head }),
      groups: try compiled(hasGroups ? route.match.pathPatterns : [], route.name, captures: true))
    return memory.keep([layers]).baseAddress
  }

  private func lines(_ edits: FieldEdits, for place: Template.Place) throws(BalancerFault) -> [TemplatePart] {
    try memory.lines((edits.set + edits.add).filter { $0.isTemplate }, for: place)
  }

  private func slot(_ pool: String) throws(BalancerFault) -> PoolSlot {
    guard let slot = pools[pool] else { throw BalancerFault("a route refers to pool \(pool), which does not exist") }
    return slot
  }

  private func split(of route: RouteConfiguration) throws(BalancerFault) -> (
    Unmanaged<SplitPlan>, UnsafeBufferPointer<PoolSlot>
  )? {
    let shares = route.shares.filter { $0.weight > 0 }
    if shares.count < 2 { return nil }
    return (memory.object(SplitPlan(shares.map { ($0.pool, $0.weight) })), memory.keep(try shares.pools.map(slot)))
  }

  private func auth(_ auth: AuthConfiguration) throws(BalancerFault) -> UnsafePointer<AuthRecord>? {
    let method: AuthRecord.Method
    switch auth {
    case .basic(let file, let realm):
      guard let passwords else { preconditionFailure("the checker starts before the first route needs it") }
      method = .basic(
        memory.object(users[file.path] ?? PasswordTable("", path: file.path)), memory.object(passwords),
        challenge: memory.text("WWW-Authenticate: Basic realm=\"\(realm)\", charset=\"UTF-8\"\r\n"))
    case .forward(let pool, let path, let copy):
      method = .forward(try slot(pool), target: memory.text(path), copy: texts(copy))
    }
    return memory.keep([AuthRecord(identity: auth.identity, method: method, copiesUser: auth.copiesUser)]).baseAddress
  }

  private func rule(_ compress: CompressionConfiguration) -> CompressionRule {
    let codings = compress.with.map { coding -> Coding in
      switch coding {
      case .zstd: .zstd
      case .br: .br
      case .gzip: .gzip
      }
    }
    return CompressionRule(
      codings: memory.keep(codings), types: texts(compress.types), atLeast: compress.atLeast, cpuPercent: compress.cpu)
  }
}

extension RecordMemory {
  func template(_ source: String, for place: Template.Place) throws(BalancerFault) -> [TemplatePart] {
    guard let template = try? Template(source, for: place) else {
      throw BalancerFault("\(source) is not a valid template")
    }
    return template.parts.map { TemplatePart($0, isRaw: place == .log, keep: text) }
  }

  func lines(_ fields: [FieldText], for place: Template.Place) throws(BalancerFault) -> [TemplatePart] {
    var parts: [TemplatePart] = []
    for field in fields {
      parts += try template(
        "\(field.name): \(field.isTemplate ? field.value : Template.escaping(field.value))\r\n", for: place)
    }
    return parts
  }

  func pages(_ pages: [ErrorPage]) -> UnsafeBufferPointer<LocalPage> {
    keep(
      pages.map {
        LocalPage(statuses: $0.statuses, status: $0.status, fields: text($0.fields), body: keep($0.body))
      })
  }
}

extension ListenerConfiguration {
  var compresses: Bool { ([compress] + routes.map(\.compress)).contains { $0?.with.isEmpty == false } }
}

extension RouteConfiguration {
  /// Without its case, a rule against capitals would refuse every path. A rule that admits some clients to named paths is none.
  fileprivate func mayOpposeCapitals(by pattern: String) -> Bool {
    func has(_ range: String) -> Bool { pattern.utf8.indices.contains { pattern.utf8[$0...].starts(with: range.utf8) } }
    let admitsSome: Bool = exception.testsSource || exception.testsPeer || exception.clientCertificate != nil
    return auth == nil && has("A-Z") && !has("a-z") && !(admitsSome && pattern.utf8.contains { $0 &- 97 < 26 })
  }
}

extension RouteConfiguration.Match {
  /// With paths in lower case, and both with and without a trailing slash. Servers answer HEAD by their code for GET.
  fileprivate var lenient: Self {
    func spellings(_ path: String) -> [String] {
      let lower = String(decoding: UnicodeCase.folding(path).utf8.map { $0 &- 65 < 26 ? $0 | 0x20 : $0 }, as: UTF8.self)
      return lower == "/" ? [lower] : [lower, lower.last == "/" ? String(lower.dropLast()) : lower + "/"]
    }
    var match = self
    (match.paths, match.pathPrefixes) = (paths.flatMap(spellings), pathPrefixes.flatMap(spellings))
    match.pathPatterns = pathPatterns.map { text in
      // Folding can reverse a range of letters.
      let folded = UnicodeCase.folding(text)
      guard folded != text, let pattern = try? Pattern(folded) else { return text }
      pattern.deallocate()
      return folded
    }
    if methods.contains("GET") { match.methods.append("HEAD") }
    return match
  }
}
