// Recognises the requests that only listed clients may make. A shared cache in front would pass their responses on to everybody.

internal import Control
internal import HTTP1
internal import Primitives
internal import Routing

/// The part that a route plays in an allow-list.
enum AllowList {
  /// An access rule, a redirect or a fixed response with the clients under `not`.
  case refusesOthers
  /// The route serves the clients, and a later route may turn the others away.
  case servesListed
  /// The same on a listener that has only 404 for the others.
  case servesOnlyListed
}

extension ListenerConfiguration {
  /// The part of each route.
  var allowLists: [AllowList?] {
    let hasDefault: Bool = !pool.isEmpty || routes.contains { $0.match.isEmpty && $0.exception.isEmpty }
    return routes.map { allowList(of: $0, hasDefault: hasDefault) }
  }

  private func allowList(of route: RouteConfiguration, hasDefault: Bool) -> AllowList? {
    let refuses: Bool = route.protects || !route.servesContent && !route.exception.isEmpty
    let clients: RouteConfiguration.Match = refuses ? route.exception : route.match
    let hasAddresses: Bool = !clients.sourceFiles.isEmpty || clients.sources.contains { $0.length > 0 }
    // A rule that admits the connection itself to a whole site admits a CDN with all its visitors, or has no cache in front.
    let namesVisitors: Bool = hasAddresses && (forwardedClient != nil || !proxyBinds.isEmpty)
    guard namesVisitors || route.testsPath && (hasAddresses || clients.clientCertificate != nil) else { return nil }
    if refuses { return .refusesOthers }
    return hasDefault ? .servesListed : .servesOnlyListed
  }
}

extension Worker {
  /// The request has its route, or the listener's pool.
  @inline(never)
  func passesAllowList(_ request: RouteRequest, _ client: Client) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    let own: Int = client.pointee.exchange.route < 0 ? routes.count : Int(client.pointee.exchange.route)
    let role: AllowList? = route(of: client)?.pointee.allowList
    if role == .servesOnlyListed { return true }
    for place in candidatesOfAllReadings(request, client) where role == .servesListed || place < own {
      // Other clients go on to the first later route that takes them.
      if place > own, routes[place].allowList == nil,
        routes[place].match.verdict(on: request, patternMatcher) != .differs
      {
        if routes[place].protects { return true }
        if !routes[place].match.looksAtClient { return routes[place].isTerminal }
      }
      let isLaterRule: Bool = place > own && routes[place].protects && routes[place].match.exceptions.isEmpty
      guard routes[place].allowList == .refusesOthers || isLaterRule else { continue }
      if holdsForOthers(routes[place].match, request) { return true }
      guard let matches = listenerLayers(client)?.pointee.lenientMatches, place < matches.count,
        routes[place].match.looksAtPath
      else { continue }
      let sent: Text = request.path.sent.isEmpty ? Text("/") : request.path.sent.text(of: receiveStart)
      for reading in PathReading.allCases.prefix(PathReading.isUnusual(sent) ? .max : 1) {
        guard let path = reading.read(sent, into: targetArea) else { return true }
        var (whole, stem): (RouteRequest, RouteRequest) = (request, request)
        (whole.path.text, stem.path.text) = (path, PathReading.stem(of: path) ?? path)
        if holdsForOthers(matches[place], whole) || holdsForOthers(matches[place], stem) { return true }
      }
    }
    return false
  }

  private func candidatesOfAllReadings(_ request: RouteRequest, _ client: Client) -> RouteCandidates {
    var candidates: RouteCandidates = candidateRoutes(for: request, client)
    guard let listener = listenerLayers(client), !listener.pointee.lenientMatches.isEmpty else { return candidates }
    let sent: Text = request.path.sent.isEmpty ? Text("/") : request.path.sent.text(of: receiveStart)
    for reading in PathReading.allCases.prefix(PathReading.isUnusual(sent) ? .max : 1) {
      guard let path = reading.read(sent, into: targetArea) else {
        candidates.addAll(listener.pointee.lenientMatches.count)
        break
      }
      var whole: RouteRequest = request
      whole.path.text = path
      listener.pointee.lenientIndex.addCandidates(for: whole, to: &candidates)
    }
    return candidates
  }

  @inline(never)
  private func holdsForOthers(_ match: RouteMatch, _ request: RouteRequest) -> Bool {
    RouteMatch(conditions: match.conditions, exceptions: .init(start: nil, count: 0))
      .verdict(on: request, patternMatcher) != .differs
  }
}
