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

    /// Whether `afloat check` may take this route for a way around a later one. It compares only hosts, paths and methods.
    func bypasses(_ later: Route) -> Bool {
      guard action["auth"] == nil, action["pool"] ?? action["split"] != nil else { return false }
      let refuses: Bool = (400..<500).contains(later.action["respond"]?.mapping?["status"]?.integer ?? 0)
      let compared: [Criterion] = match.required.filter { [.host, .path, .method].contains($0.subject) }
      return (later.action["auth"] != nil || refuses && later.match != Match())
        && Match(required: compared).and(later.match) != nil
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
    for place in routes.indices
    where routes[place].refusesNobody(beside: pool) || routes[(place + 1)...].contains(where: routes[place].bypasses) {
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
