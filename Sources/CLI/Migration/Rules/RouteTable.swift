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

    /// Whether `afloat check` may take this route for an access rule. A redirect or a fixed response can be one too, for the
    /// clients that its exception or an earlier route leaves over.
    func mayProtect(after earlier: ArraySlice<Route>) -> Bool {
      func namesClients(_ criteria: [Criterion]) -> Bool {
        criteria.contains { $0.subject == .source || $0.subject == .certificate }
      }
      if action["auth"] != nil { return true }
      guard !servesContent, match != Match() else { return false }
      return (400..<500).contains(action["respond"]?.mapping?["status"]?.integer ?? 0) || namesClients(match.excluded)
        || earlier.contains { $0.servesContent && namesClients($0.match.required) }
    }

    /// Whether `afloat check` may take this route for a way around a later rule. It compares only hosts, paths and methods.
    func bypasses(_ rule: Route) -> Bool {
      let compared: [Criterion] = match.required.filter { [.host, .path, .method].contains($0.subject) }
      return servesContent && action["auth"] == nil && Match(required: compared).and(rule.match) != nil
    }

    /// Whether `afloat check` may take this route for an allow-list whose other clients reach the listener's pool all the same.
    func refusesNobody(beside pool: YAML?) -> Bool {
      pool != nil && action["pool"] == pool && action.entries.allSatisfy { $0.key.isOne(of: "pool auth") }
        && match.required.contains { [.source, .peer, .certificate].contains($0.subject) }
    }
  }

  /// In an action: the path pattern whose groups it uses. This moves into the route's match.
  static let groupsKey = "groups"
  /// Of routes before they are merged.
  private static let maximumDrafts = 1024
  private var routes: [Route] = []

  mutating func add(_ match: Match, _ action: Mapping, comment: String?) throws(Overflow) {
    guard routes.count < Self.maximumDrafts else { throw Overflow() }
    routes.append(Route(match: match, action: action, comment: comment))
  }

  /// Whether one of the routes so far takes all these requests.
  func covers(_ match: Match) -> Bool { routes.contains { $0.match.covers(match) } }

  func keys(isHTTP: Bool) throws(Overflow) -> Mapping {
    let drafts = Self.pruned(routes)
    var routes = Self.pruned(isHTTP ? try Self.withSingleExceptions(drafts) : try Self.withoutRefusals(drafts))
    if case let lists = routes.flatMap(\.match.tangledLists), !lists.isEmpty { throw Overflow(lists: lists) }
    var pool: YAML?
    if let last = routes.last, last.match == Match(), last.action.entries.map(\.key) == ["pool"] {
      pool = routes.removeLast().action["pool"]
    }
    // The order has the effect of HAProxy's rules, so each exemption is intended.
    let rules: [Int] = routes.indices.filter { routes[$0].mayProtect(after: routes[..<$0]) }
    for (place, route) in routes.enumerated()
    where route.refusesNobody(beside: pool) || rules.contains(where: { $0 > place && route.bypasses(routes[$0]) }) {
      routes[place].action["exempt"] = "yes"
    }
    let items = routes.flatMap { route in
      route.match.yaml(groups: route.action[Self.groupsKey]?.string).map { match -> YAML in
        var item = Mapping(["match": match], comment: route.comment)
        item.merge(route.action)
        item[Self.groupsKey] = nil
        return .map(item)
      }
    }
    guard items.count <= [Match].maximumCount else { throw Overflow() }
    return Mapping(["routes": items.isEmpty ? nil : .list(items), "pool": pool])
  }

  /// Drops routes that no request reaches or that a later one makes needless, and joins neighbours with one action.
  private static func pruned(_ routes: [Route]) -> [Route] {
    var reached: [Route] = []
    for route in routes where !reached.contains(where: { $0.match.covers(route.match) }) { reached.append(route) }
    var kept: [Route] = []
    for var route in reached.reversed() {
      let heir = kept.last {
        $0.action == route.action ? $0.match.covers(route.match) : $0.match.and(route.match) != nil
      }
      if heir?.action == route.action { continue }
      if let next = kept.last, next.action == route.action, case let both = [route.match].or([next.match]),
        both.count == 1
      {
        route.match = both[0]
        kept.removeLast()
      }
      kept.append(route)
    }
    return kept.reversed()
  }

  /// Requests that a further exception excludes are served first, by a narrowed copy of the routes that follow.
  private static func withSingleExceptions(_ routes: [Route]) throws(Overflow) -> [Route] {
    var rest: [Route] = []
    for var route in routes.reversed() {
      let kept = route.match.excluded.first { $0.values.count <= Criterion.maximumValues }
      let detours = route.match.excluded.filter { $0 != kept }.flatMap { exception in
        rest.compactMap { $0.narrowed(to: Match(required: route.match.required + [exception])) }
      }
      route.match.excluded = kept.map { [$0] } ?? []
      guard detours.count + rest.count < maximumDrafts else { throw Overflow() }
      rest = pruned(detours) + [route] + rest
    }
    return rest
  }

  /// In mode tcp a connection is refused by fitting no route, so each route excludes the refusals before it.
  private static func withoutRefusals(_ routes: [Route]) throws(Overflow) -> [Route] {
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
