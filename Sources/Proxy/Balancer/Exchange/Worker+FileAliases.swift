// A `static` route serves some files under several paths: an index as its directory, and a file as its precompressed copies.
// An earlier route that protects one of these paths protects the others too.

internal import Compression
internal import HTTP1
internal import Routing

extension Worker {
  /// Gives the request of the `static` route at `place` to a route that protects its file. False: it must be refused.
  @inline(never)
  func reconcileAliases(_ request: RouteRequest, _ client: Client, _ place: inout Int) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    guard routes[place].followsRestriction, case .files(_, let index) = routes[place].action else {
      return true
    }
    var (path, found) = (request.path.text, Int?.none)
    if path.last == 47 { found = protector(of: path, request, client, own: place) }
    for coding in Coding.allCases {
      guard let original = request.path.text.without(ending: Text(coding.suffix)) else { continue }
      (path, found) = (original, protector(of: original, request, client, own: place))
    }
    // Only for a `static` route does a directory stand for its index.
    if found == nil, let directory = path.without(ending: index), directory.last == 47,
      let other = protector(of: directory, addsIndex: false, request, client, own: place), routes[other].servesFiles
    {
      found = other
    }
    guard let found else { return true }
    let (own, other) = (routes[place], routes[found])
    place = found
    return other.isTerminal || other.servesFiles && own.auth == nil && other.rewrite?.applies(to: request.path) != false
  }

  func isCopyProtected(_ coding: Coding, _ request: RouteRequest, _ client: Client) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    let own = Int(client.pointee.exchange.route)
    return routes[own].followsRestriction
      && protector(of: request.path.text, suffix: Text(coding.suffix), request, client, own: own) != nil
  }

  /// The earlier route that would ask more of this request if it had that path. Overwrites the scratch memory.
  private func protector(
    of path: Text, addsIndex: Bool = true, suffix: Text = .empty, _ request: RouteRequest,
    _ client: Client, own: Int
  ) -> Int? {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    guard case .files(_, let index) = routes[own].action else { return nil }
    // A path that overflows is too long to be served.
    var (plain, output) = (request, TextOutput(scratch, capacity: scratchByteCount))
    output.append(path)
    if addsIndex, path.last == 47 { output.append(index) }
    output.append(suffix)
    plain.path.text = output.text
    for place in candidateRoutes(for: plain, client) where place < own {
      let route = routes[place]
      let verdict = route.match.verdict(on: plain, patternMatcher)
      if !route.protects {
        if verdict == .matches, !route.match.exceptsHiddenField(of: plain, patternMatcher) { return nil }
        continue
      }
      guard route.restrictsAccess, verdict != .differs || route.match.matchesHiddenField(of: plain, patternMatcher)
      else { continue }
      // A refusal of everyone may only hide one name of a public file.
      guard
        route.auth != nil || route.match.looksAtClient
          || routes[..<place].contains(where: { $0.servesFiles && $0.match.looksAtClient })
      else { continue }
      // `not: {path: /}` is meant to leave the start page open.
      if route.match.excepts(request, patternMatcher) { continue }
      return route.auth != nil && route.auth?.pointee.identity == routes[own].auth?.pointee.identity ? nil : place
    }
    return nil
  }
}

extension UnsafeBufferPointer<UInt8> {
  fileprivate func without(ending: Self) -> Self? {
    suffix(ending.count).elementsEqual(ending) ? Self(rebasing: dropLast(ending.count)) : nil
  }
}
