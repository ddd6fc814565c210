// The handlers that send a route, or a share of its clients, to another pool.

internal import APIModel
internal import AgentKit
internal import Control
internal import Settings

extension APIRoutes {
  static func switchRoute(_ request: APISwitchRequest, _ environment: APIEnvironment) async throws -> APISwitchAnswer {
    let (change, shares) = try await plan(request, environment)
    let warnings: [String] = try await environment.admit(isForced: request.force) { $0.send(request.route, by: change) }
    var answer = try await environment.overrides.switchRoute(request.route, to: change, by: request.by)
    answer.pool = shares.max { $0.weight < $1.weight }?.pool ?? ""
    answer.shares = shares.count > 1 ? shares.shown : nil
    answer.warning = (warnings + shortages(shares, await environment.sources())).first
    return answer
  }

  static func preflight(_ request: APISwitchRequest, _ environment: APIEnvironment) async throws -> Preflight {
    let (change, shares) = try await plan(request, environment)
    let whole = shares.first.map { "goes to pool \($0.pool)" } ?? "returns to its configured pool"
    return Preflight(
      steps: ["on every node, route \(request.route) " + (shares.count > 1 ? "goes to \(shares.shown.words)" : whole)],
      warnings: try await environment.admit(isForced: request.force) { $0.send(request.route, by: change) }
        + shortages(shares, await environment.sources()))
  }

  /// No change means that the route goes as configured.
  private static func plan(_ request: APISwitchRequest, _ environment: APIEnvironment) async throws
    -> (change: RouteSwitch?, shares: [PoolShare])
  {
    let (configuration, route, goesBack) = (environment.configuration, request.route, request.back == true)
    guard [request.pool != nil, request.to != nil, goesBack].count(where: \.self) == 1 else {
      throw Refusal(
        .invalid,
        "set exactly one of `pool` (to switch the route), `to` (to set a share) and `back: true` (to undo a switch)")
    }
    let configured = configuration.shares(ofRoute: route) ?? []
    let earlier = await environment.overrides.switches().first { $0.route == route }
    guard !configured.isEmpty || goesBack && earlier != nil else {
      let known = configuration.listeners.flatMap(\.poolsByRoute.keys).sorted().joined(separator: ", ")
      throw Refusal(
        .notFound, "there is no route \(route) that forwards to a pool\(known.isEmpty ? "" : " (choose from \(known))")"
      )
    }
    try refuseDetour(request.to?.pool ?? request.pool, configuration)
    guard let pool = request.to?.pool ?? request.pool else { return (nil, configured) }
    if !configuration.pools.contains(where: { $0.name == pool }) { try refuse(.noPool, route, pool, configuration) }
    let listener = configuration.listeners.first { $0.poolsByRoute[route] != nil }
    var change = RouteSwitch(route: route, pool: pool, identity: listener?.identity(of: route))
    if let share = request.to {
      guard (0...100).contains(share.percent) else { throw Refusal(.invalid, "a share must be from 0 to 100 percent") }
      let inForce = earlier?.obstacle(configuration.listeners, configuration.pools) == nil ? earlier : nil
      guard
        let shared = change.giving(
          PoolShare(pool: pool, percent: share.percent), configured: configured, earlier: inForce)
      else {
        throw Refusal(
          .conflict,
          "route \(route) already sends all clients to \(pool) (name another pool to give it a share)")
      }
      change = shared
      if let inForce {
        try refuseReturn(inForce.shares(in: configuration), change.shares(in: configuration), route, pool)
      }
    }
    try refuse(change.obstacle(configuration.listeners, configuration.pools), route, pool, configuration)
    return change.isConfigured(in: configuration) ? (nil, configured) : (change, change.shares(in: configuration))
  }

  /// A switch stores one share, so a second one must not bring back a canary that the first has stopped.
  private static func refuseReturn(_ before: [PoolShare], _ after: [PoolShare], _ route: String, _ pool: String) throws
  {
    // If no other pool has clients, one pool must return to take the rest.
    let returning = after.pools.filter { $0 != pool && !before.pools.contains($0) }
    guard returning.count > (before.pools == [pool] ? 1 : 0) else { return }
    throw Refusal(
      .conflict,
      "\(returning.joined(separator: " and ")) would start receiving traffic from route \(route) again as a side effect "
        + "(change the split in the file, or run afloat switch \(route) --back first)")
  }

  private static func shortages(_ shares: [PoolShare], _ sources: APISources) -> [String] {
    sources.pools.filter { shares.pools.contains($0.name) }.compactMap {
      Verdict.shortage(of: $0, sources, PoolUses(sources))?.text
    }
  }

  private static func refuse(
    _ obstacle: SwitchObstacle?, _ route: String, _ pool: String, _ configuration: Configuration
  ) throws {
    switch obstacle {
    case .noPool:
      let known = configuration.pools.map(\.name).joined(separator: ", ")
      throw Refusal(.notFound, "there is no pool \(pool) (pools are \(known))")
    case .misfit(let misfit): throw Refusal(.conflict, "route \(route): \(misfit.fault) (\(misfit.remedy))")
    case .noRoute, .otherRoute, nil: break
    }
  }
}
