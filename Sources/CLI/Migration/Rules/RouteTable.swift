// A list of routes in which the first that fits wins and the last fits everything. It is brought into the forms that Afloat
// has: one `not` for each route, and no refusing route in mode tcp.

struct RouteTable {
  struct Overflow: Error {
    /// The address lists that stand in the way; empty if there are too many routes.
    var lists: [String] = []
  }

  private struct Route {
    var match: Match
    var action: Mapping
    var comment: String?

    func narrowed(to other: Match) -> Route? {
      match.and(other).map { Route(match: $0, action: action, comment: comment) }
    }

    private var servesContent: Bool { action["pool"] ?? action["split"] != nil }
    var servesSomeClients: Bool { servesContent && Self.namesClients(match.required) }

    private static func namesClients(_ criteria: [Criterion]) -> Bool {
      criteria.contains { $0.subject == .source || $0.subject == .certificate }
    }

    /// Whether `afloat check` may take this route for an access rule. A redirect or a fixed response can be one too, for the
    /// clients that its exception or an earlier route leaves over.
    func mayProtect(followsAllowList: Bool) -> Bool {
      if action["auth"] != nil { return true }
      guard !servesContent, match != Match() else { return false }
      return (400..<500).contains(action["respond"]?.mapping?["status"]?.integer ?? 0)
        || Self.namesClients(match.excluded) || followsAllowList
    }

    /// The requests for which `afloat check` may take this route as a way around a later rule. It compares only hosts, paths and
    /// methods.
    var bypass: Match? {
      guard servesContent, action["auth"] == nil else { return nil }
      return Match(required: match.required.filter { [.host, .path, .method].contains($0.subject) })
    }

    /// Whether `afloat check` may take this route for an allow-list whose other clients reach the listener's pool all the same.
    func refusesNobody(beside pool: YAML?) -> Bool {
      pool != nil && action["pool"] == pool && action.entries.allSatisfy { $0.key.isOne(of: "pool auth") }
        && match.required.contains { [.source, .peer, .certificate].contains($0.subject) }
    }
  }

  /// In an action: the path pattern whose groups it uses. This moves into the route's match.
  static let groupsKey = "groups"
  // Beyond these limits the listener refuses everything.
  static let maximumRoutes = 4_096
  /// Of pairs of matches that the index cannot tell apart.
  private static let maximumComparisons = 2_000_000
  /// Of routes before they are merged. It grows with the frontend, so that it stops only rules that multiply.
  private let maximumDrafts: Int
  private var comparisons = 0
  private var routes: [Route] = []

  init(ruleCount: Int) { maximumDrafts = min(1_024 + 8 * ruleCount, 4 * Self.maximumRoutes) }

  private mutating func spend(_ count: Int) throws(Overflow) {
    comparisons += count
    guard comparisons <= Self.maximumComparisons else { throw Overflow() }
  }

  mutating func add(_ match: Match, _ action: Mapping, comment: String?) throws(Overflow) {
    guard routes.count < maximumDrafts else { throw Overflow() }
    routes.append(Route(match: match, action: action, comment: comment))
  }

  /// Whether one of the routes so far takes all these requests.
  func covers(_ match: Match) -> Bool { routes.contains { $0.match.covers(match) } }

  mutating func keys(isHTTP: Bool) throws(Overflow) -> Mapping {
    let drafts = try pruned(routes)
    let simplified = try isHTTP ? withSingleExceptions(drafts) : withoutRefusals(drafts)
    var routes = try pruned(simplified)
    if case let lists = routes.flatMap(\.match.tangledLists), !lists.isEmpty { throw Overflow(lists: lists) }
    var pool: YAML?
    if let last = routes.last, last.match == Match(), last.action.entries.map(\.key) == ["pool"] {
      pool = routes.removeLast().action["pool"]
    }
    try markExemptions(in: &routes, beside: pool)
    let items = routes.flatMap { route in
      route.match.yaml(groups: route.action[Self.groupsKey]?.string).map { match -> YAML in
        var item = Mapping(["match": match], comment: route.comment)
        item.merge(route.action)
        item[Self.groupsKey] = nil
        return .map(item)
      }
    }
    guard items.count <= Self.maximumRoutes else { throw Overflow() }
    return Mapping(["routes": items.isEmpty ? nil : .list(items), "pool": pool])
  }

  /// The order has the effect of HAProxy's rules, so each exemption is intended.
  private mutating func markExemptions(in routes: inout [Route], beside pool: YAML?) throws(Overflow) {
    let firstAllowList: Int = routes.firstIndex(where: \.servesSomeClients) ?? routes.count
    var index: MatchIndex = MatchIndex(for: routes.map(\.match))
    var laterRules: [Int] = []
    for (place, route) in routes.enumerated().reversed() {
      var isExempt: Bool = route.refusesNobody(beside: pool)
      if let bypass: Match = route.bypass, !isExempt {
        for rule in index.places(meeting: bypass) ?? laterRules {
          try spend(1)
          isExempt = bypass.and(routes[rule].match) != nil
          if isExempt { break }
        }
      }
      if isExempt { routes[place].action["exempt"] = "yes" }
      guard route.mayProtect(followsAllowList: place > firstAllowList) else { continue }
      index.add(route.match, at: place)
      laterRules.append(place)
    }
  }

  private mutating func reachable(_ routes: [Route]) throws(Overflow) -> [Route] {
    var reached: [Route] = []
    var index: MatchIndex = MatchIndex(for: routes.map(\.match))
    for route in routes {
      let places: [Int] = index.places(covering: route.match)
      try spend(places.count)
      if places.contains(where: { reached[$0].match.covers(route.match) }) { continue }
      index.add(route.match, at: reached.count)
      reached.append(route)
    }
    return reached
  }

  /// Drops routes that no request reaches or that a later one makes needless, and joins neighbours with one action.
  private mutating func pruned(_ routes: [Route]) throws(Overflow) -> [Route] {
    var kept: [Route] = []
    var index: MatchIndex = MatchIndex(for: routes.map(\.match))
    for var route in try reachable(routes).reversed() {
      var count: Int = 0
      func isHeir(_ place: Int) -> Bool {
        count += 1
        let later: Route = kept[place]
        return later.action == route.action ? later.match.covers(route.match) : later.match.and(route.match) != nil
      }
      let places: [Int]? = index.places(meeting: route.match)
      let heir: Int? = if let places { places.last(where: isHeir) } else { kept.indices.last(where: isHeir) }
      try spend(places?.count ?? count)
      if let heir, kept[heir].action == route.action { continue }
      let own: Match = route.match
      // A longer list would be split again.
      if let next = kept.last, next.action == route.action, case let both = [own].or([next.match]), both.count == 1,
        both[0].required.allSatisfy({ $0.values.count <= Criterion.maximumValues })
      {
        route.match = both[0]
        kept.removeLast()
      }
      // A joined route may have become opaque, and the index must know that.
      let isAlike: Bool = own.required.map(\.isPlain) == route.match.required.map(\.isPlain)
      index.add(isAlike ? own : route.match, at: kept.count)
      kept.append(route)
    }
    return kept.reversed()
  }

  /// Requests that a further exception excludes are served first, by a narrowed copy of the routes that follow.
  private mutating func withSingleExceptions(_ routes: [Route]) throws(Overflow) -> [Route] {
    var reversed: [Route] = []
    var index: MatchIndex = MatchIndex(for: routes.map(\.match))
    for var route in routes.reversed() {
      let kept = route.match.excluded.first { $0.values.count <= Criterion.maximumValues }
      var detours: [Route] = []
      for exception in route.match.excluded where exception != kept {
        let excepted: Match = Match(required: route.match.required + [exception])
        let places: [Int] = index.places(meeting: excepted) ?? Array(reversed.indices)
        try spend(places.count)
        detours += places.reversed().compactMap { reversed[$0].narrowed(to: excepted) }
      }
      route.match.excluded = kept.map { [$0] } ?? []
      guard detours.count + reversed.count < maximumDrafts else { throw Overflow() }
      for next in [route] + (try pruned(detours).reversed()) {
        index.add(next.match, at: reversed.count)
        reversed.append(next)
      }
    }
    return reversed.reversed()
  }

  /// In mode tcp a connection is refused by fitting no route, so each route excludes the refusals before it.
  private func withoutRefusals(_ routes: [Route]) throws(Overflow) -> [Route] {
    var admitted = [Match()]
    var result: [Route] = []
    for route in routes {
      guard route.action["pool"] ?? route.action["split"] != nil else {
        guard let fewer = admitted.and(route.match.negated) else { throw Overflow() }
        admitted = fewer
        continue
      }
      for var one in admitted.compactMap(route.narrowed) {
        var others = Match()
        if let place = one.match.excluded.firstIndex(where: { $0.subject == .source }),
          one.match.excluded.count > 1 || one.match.excluded[place].values.count > Criterion.maximumValues
        {
          let sources = one.match.excluded.remove(at: place)
          guard sources.lists.isEmpty else { throw Overflow(lists: sources.lists) }
          others.required = [sources.otherSources]
        }
        if let narrowed = one.narrowed(to: others) { result.append(narrowed) }
      }
      guard result.count <= maximumDrafts else { throw Overflow() }
    }
    return result
  }
}
