// The routes that sites add to listeners: health paths, bare domains, and the way of clients that this site must not serve.
// They are ordinary routes, so the workers know nothing of sites.

internal import Primitives

extension DNSConfiguration {
  /// Other sites read this in the body of the health path, so it is part of the site protocol.
  package static let unhealthySuffix = ", but unhealthy"
  /// A request with this field has been forwarded once, and is not forwarded again.
  package static let forwardedField = "Afloat-Forwarded-By"
  /// The name of the route that takes the paths below `healthPath` which no name has.
  package static let healthRoute = "@health"
  /// Every request passes the health routes, so more names than these share two routes.
  private static let maximumHealthRouteCount = 32

  /// `switched` are the `configured` listeners after operators' switches. `orders` holds only those still in force.
  package func routing(
    _ switched: [ListenerConfiguration], configured: [ListenerConfiguration], orders: [NameOrder],
    lists: [AddressList] = []
  ) -> [ListenerConfiguration] {
    let byName = Dictionary(orders.map { ($0.name, $0) }) { first, _ in first }
    let ordered = names.map { name in (name, byName[name.name] ?? NameOrder(name: name.name)) }
    let open = Set(ordered.filter { $1.servesHere && $1.forwardTo == nil || $1.holdsClients }.flatMap(\.0.pools))
    let fenced = Set(ordered.filter { isExclusive($0) && !$1.servesHere }.flatMap(\.0.pools))
    // The value is the site that gets the pool's clients, if there is one.
    var closed: [String: String?] = [:]
    for (name, order) in ordered {
      for pool in name.pools where !open.contains(pool) {
        closed[pool] = .some(closed[pool].flatMap { $0 } ?? order.forwardTo)
      }
    }
    let withheld = Set(
      ordered.filter { $1.isWithheld && ($1.forwardTo == nil || $0.follows != nil) }.flatMap(\.0.pools))
    let takenOut = Set(ordered.filter { $1.isWithheld && $0.follows == nil }.flatMap(\.0.pools))
    let own = healthRoutes(ordered.map(\.1)) + names.compactMap(bareRoute)
    let others = sites.filter { $0.name != site }.flatMap(\.addresses) + (orders.learned?.forwarders ?? [])
    return zip(switched, configured).map { listener, original in
      var result = diverting(
        listener, original, closed, withheld: withheld, takenOut: takenOut, fenced: fenced, others: others, lists: lists
      )
      if result.mode == .http { result.routes = own + result.routes }
      return result
    }
  }

  /// By pool: the names whose leases open it. A switch's target or a stand-in is among them unless other clients go there too.
  package func leases(
    _ switched: [ListenerConfiguration], configured: [ListenerConfiguration], _ pools: [PoolConfiguration]
  ) -> [String: [String]] {
    guard names.contains(where: isExclusive) else { return [:] }
    var own: [String: Set<String>] = [:]
    for name in names where isExclusive(name) { for pool in name.pools { own[pool, default: []].insert(name.name) } }
    var (reached, free): ([String: Set<String>], Set<String>) = ([:], [])
    for (listener, original) in zip(switched, configured) {
      let goesTo = listener.sharesByRoute
      for (route, written) in original.sharesByRoute {
        let names = written.flatMap { own[$0.pool] ?? [] }
        for pool in (goesTo[route] ?? written).pools.flatMap(pools.standIns) {
          if !names.isEmpty {
            reached[pool.name, default: []].formUnion(names)
          } else {
            free.insert(pool.name)
          }
        }
      }
    }
    return own.merging(reached.filter { !free.contains($0.key) }) { own, _ in own }.mapValues { $0.sorted() }
  }

  private func diverting(
    _ listener: ListenerConfiguration, _ original: ListenerConfiguration, _ closed: [String: String?],
    withheld: Set<String>, takenOut: Set<String>, fenced: Set<String>, others: [IPAddress], lists: [AddressList]
  ) -> ListenerConfiguration {
    let written = original.sharesByRoute
    let ways = Dictionary(grouping: detours.filter { $0.listener == listener.name }, by: \.pool)
    func diverted(_ route: RouteConfiguration) -> [RouteConfiguration]? {
      // A route that is switched away from a required pool still belongs to that name.
      for pool in (written[route.name] ?? []).map(\.pool) + route.shares.pools {
        guard let site = closed[pool] else { continue }
        let via = ways[pool]?.first { $0.site == site }?.via
        if via != nil || fenced.contains(pool) || withheld.contains(pool) {
          // In mode tcp, the other site's own clients look like forwarded ones.
          let isFenced = fenced.contains(pool) || listener.mode != .http && takenOut.contains(pool)
          return replacements(
            of: route, via: via, mode: listener.mode, isFenced: isFenced, others: others, lists: lists)
        }
      }
      return nil
    }
    var result = listener
    result.routes = listener.routes.flatMap { diverted($0) ?? [$0] }
    // A split of the listener's own pool is among the routes.
    if listener.routes.last?.name == listener.defaultRoute { return result }
    let rest = RouteConfiguration(name: listener.defaultRoute, action: .pool(listener.pool))
    result.routes += diverted(rest) ?? []
    return result
  }

  private func replacements(
    of route: RouteConfiguration, via: String?, mode: ProxyMode, isFenced: Bool, others: [IPAddress],
    lists: [AddressList]
  )
    -> [RouteConfiguration]
  {
    // In mode tcp a route without a pool resets the connection.
    var refusal = route
    refusal.action = .respond(
      status: 503, body: "this site is not active\n",
      fields: [FieldText(name: "Retry-After", value: "1"), FieldText(name: "Cache-Control", value: "no-store")])
    guard let via else { return [refusal] }
    // The other site rewrites and edits, so the request leaves as it came.
    let stem = route.name.split(separator: "/").joined(separator: ":")
    var onward = RouteConfiguration(name: "@forwarded:\(stem)", action: .pool(via))
    (onward.match, onward.exception, onward.rateLimit) = (route.match, route.exception, route.rateLimit)
    (onward.compress, onward.log) = (route.compress, route.log)
    var returned = isFenced ? refusal : route
    guard mode == .http else {
      // TCP has no field for a mark, so a connection from another site counts as forwarded.
      let listed = lists.filter { route.match.peerFiles.contains($0.path) }.flatMap(\.networks)
      let peers = route.match.peers + listed
      let matching = others.filter { address in !route.match.testsPeer || peers.contains { $0.contains(address) } }
      returned.match.peerFiles = []
      returned.match.peers = matching.compactMap { AddressPrefix(address: $0, length: $0.bitCount) }
      return matching.isEmpty ? [onward] : [returned, onward]
    }
    onward.requestFields.set = [FieldText(name: Self.forwardedField, value: site)]
    returned.match.fields.append(.init(name: Self.forwardedField, values: []))
    if route.hasOwnName { return [returned, onward] }
    // Requests in flight find a route without a name by its conditions, and need its edits. No new request reaches this one.
    refusal.name += "@"
    return [returned, onward, refusal]
  }

  private func healthRoutes(_ orders: [NameOrder]) -> [RouteConfiguration] {
    func route(_ name: String, _ status: Int, _ words: String) -> RouteConfiguration {
      RouteConfiguration(
        name: name,
        action: .respond(status: status, body: words + "\n", fields: [.init(name: "Cache-Control", value: "no-store")]))
    }
    let word = names.allSatisfy(isExclusive) ? "active" : "fit"
    func verdict(_ suffix: String, _ isGood: Bool, isUnhealthy: Bool = false) -> RouteConfiguration {
      let name = Self.healthRoute + ":" + (suffix.isEmpty ? "*" : suffix)
      let state = isGood ? word + (isUnhealthy ? Self.unhealthySuffix : "") : "not \(word)"
      var route = route(name, isGood ? 200 : 503, "\(site) is \(state)")
      route.match.paths = suffix.isEmpty ? [Self.healthPath, Self.healthPath + "/"] : ["\(Self.healthPath)/\(suffix)"]
      return route
    }
    var rest = route(Self.healthRoute, 404, "dns.names has no such name")
    // Route 53 goes on checking a name that has left the file, and a failure would send its visitors to the static copy.
    if sites.count == 1 { rest.action = verdict("", orders.contains(where: \.servesHere)).action }
    rest.match.pathPrefixes = [Self.healthPath + "/"]
    let whole = verdict("", orders.allSatisfy(\.servesHere), isUnhealthy: orders.contains(where: \.isUnhealthy))
    guard orders.count > Self.maximumHealthRouteCount else {
      return [whole] + orders.map { verdict($0.name, $0.servesHere, isUnhealthy: $0.isUnhealthy) } + [rest]
    }
    let shared = [("*up", true, false), ("*down", false, false), ("*unhealthy", true, true)].map {
      suffix, isGood, isUnhealthy in
      var route = verdict(suffix, isGood, isUnhealthy: isUnhealthy)
      let alike = orders.filter { $0.servesHere == isGood && (isGood && $0.isUnhealthy) == isUnhealthy }
      route.match.paths = alike.map { "\(Self.healthPath)/\($0.name)" }
      return route
    }
    return [whole] + shared.filter { !$0.match.paths.isEmpty } + [rest]
  }

  private func bareRoute(_ name: Name) -> RouteConfiguration? {
    guard !name.bare.isEmpty else { return nil }
    var route = RouteConfiguration(
      name: "@bare:\(name.name)", action: .redirect(to: "{scheme}://\(name.alias){uri}", status: 308))
    route.match.hosts = name.bare
    return route
  }
}
