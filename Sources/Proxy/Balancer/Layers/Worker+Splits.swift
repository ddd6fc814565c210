// The choice among the pools of a route's `split`.

internal import Balancing
internal import HTTP1
internal import HTTP2
internal import Primitives
internal import Routing

extension Worker {
  /// A side of a split without a healthy server loses its clients to the others.
  func pool(of route: RouteRecord, for source: IPAddress) -> PoolSlot {
    guard let (unmanaged, pools) = route.layers?.pointee.split else { return route.pool }
    let plan = unmanaged.takeUnretainedValue()
    func hasFallback(_ place: Int) -> Bool {
      snapshot.pools[pools[place]].terms.standIn.exists || !snapshot.pools[pools[place]].terms.sorry.isNone
    }
    func hasHealthyFallback(_ place: Int) -> Bool {
      var pool = pools[place]
      // The settings let no chain of fallbacks be a ring.
      while pool.exists && !tables[pool].hasHealthyServer { pool = snapshot.pools[pool].terms.standIn }
      return pool.exists
    }
    let usable =
      plan.choose(for: source) { tables[pools[$0]].hasHealthyServer } ?? plan.choose(
        for: source, isUsable: hasHealthyFallback) ?? plan.choose(for: source, isUsable: hasFallback)
    return pools[usable ?? plan.choose(for: source) ?? 0]
  }

  /// The client's own side if that takes no new clients, but the server of the client's cookie still takes its own.
  mutating func stickySide(_ client: Client, _ request: RouteRequest) -> PoolSlot? {
    guard let (plan, pools) = route(of: client)?.pointee.layers?.pointee.split,
      pools.contains(where: { !tables[$0].hasHealthyServer }),
      let side = plan.takeUnretainedValue().choose(for: request.source),
      let name = snapshot.pools[pools[side]].cookieName
    else { return nil }
    findCookieServer(client, request.head, of: receiveStart, name, pools[side])
    let (pool, server) = (pools[side], client.pointee.exchange.cookieServer)
    client.pointee.exchange.cookieServer = .nobody
    guard server.exists else { return nil }
    let place = place(of: server, in: pool)
    return tables[pool].takesSticky(place, now) && !tables[pool].availability(place).isLastResort ? pool : nil
  }

  /// `switch --to` gives a listener without routes its first one. That must not start the refusal of odd paths.
  func tookDefaultSplit(_ client: Client) -> Bool {
    let routes = snapshot.listeners[Int(client.pointee.listener)].routes
    guard routes.count == 1, routes[0].name.reversed().starts(with: Text("/default").reversed()) else { return false }
    (client.pointee.exchange.route, client.pointee.exchange.pool) = (0, pool(of: routes[0], for: client.pointee.source))
    return true
  }

  /// Whether a pool's choice shows that it has no healthy server left for this request.
  func isExhausted(_ server: ServerSlot, _ cause: ChoiceCause) -> Bool {
    server.exists ? availability(server).isLastResort : cause.isNoneUp || cause == .noneLeft
  }

  /// The client's own side has no server left, perhaps before any check has noticed. Nil, with the same pool, if no other has one.
  @inline(never)
  mutating func chooseOtherSide(_ client: Client) -> (server: ServerSlot, cause: ChoiceCause)? {
    let own = client.pointee.exchange
    guard !own.isWithAuthServer, let (plan, pools) = route(of: client)?.pointee.layers?.pointee.split else {
      return nil
    }
    var (asked, full): (Int, (exchange: Exchange, cause: ChoiceCause)?) = (0, nil)
    for _ in pools {
      let place = plan.takeUnretainedValue().choose(for: client.pointee.source) {
        asked >> $0 & 1 == 0 && pools[$0] != own.pool && tables[pools[$0]].hasHealthyServer
      }
      guard let place else { break }
      asked |= 1 << place
      // The head of a gRPC call was prepared for the first pool's protocol.
      if client.pointee.stream.http2?.isCall == true, snapshot.pools[pools[place]].terms.speaksHTTP2 != own.isCall {
        continue
      }
      (client.pointee.exchange.pool, client.pointee.exchange.cookieServer) = (pools[place], .nobody)
      readHeld(client)
      let choice = chooseServer(client)
      if choice.server.exists { return choice }
      if choice.cause.isFull && full == nil { full = (client.pointee.exchange, choice.cause) }
    }
    leaveStandIn(client, for: full?.exchange ?? own)
    return full.map { (.nobody, $0.cause) }
  }
}
