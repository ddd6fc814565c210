// The handlers that set servers and end drains.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension APIRoutes {
  /// Returns warnings.
  static func admit(_ order: APIServerRequest, _ agent: APIEnvironment) async throws -> [String] {
    let kept: KeptServer? = NodeName(order.server).flatMap { agent.registry?.keptServer($0) }
    try checkServer(order, agent.configuration, keptLabels: kept?.labels ?? [])
    let isInPool: Bool = agent.configuration.pools.contains { pool in
      pool.name == order.pool && pool.servers.contains { $0.name == order.server }
    }
    if kept != nil, !isInPool { return ["\(order.server) is cut off, so this takes effect only if it returns"] }
    guard order.state == .drain || order.state == .maint || order.weight == 0 else { return [] }
    let pool: PoolConfiguration? = agent.configuration.pools.first { $0.name == order.pool }
    // The parts add nothing to a pool's servers but its writer.
    let sources: APISources = pool?.balance == .one ? await agent.sources() : agent.ownSources
    let others: [APIServer] = pool.map(sources.described(pool:))?.servers ?? []
    let isLast: Bool = !others.contains { $0.name != order.server && $0.takesNewClients && !$0.isOutlier }
    let remedy: String = pool?.sentinelRemedy.map { ": \($0)" } ?? ""
    return try await agent.admit(isForced: order.force) {
      $0.takeOut { $0.name == order.pool && $1.name == order.server }
    }
      + (isLast ? ["no other server of pool \(order.pool) takes new clients\(remedy)"] : [])
  }

  static func preflight(_ request: APIUndrainRequest, _ environment: APIEnvironment) async throws -> Preflight {
    let sources = await environment.sources()
    if let node = request.node, let kept: KeptServer = NodeName(node).flatMap({ environment.registry?.keptServer($0) })
    {
      return Preflight(steps: [
        kept.drain == nil ? "nothing changes: \(node) is not drained" : "the drain of \(node) ends"
      ])
    }
    let known = [sources.node.text] + sources.members.map(\.name) + sources.drains.map(\.node)
    if let node = request.node, !known.contains(node) {
      guard let name = NodeName(node), environment.registry?.isServer(name) == true else {
        throw Refusal(.notFound, "there is no node \(node) (see afloat members)")
      }
    }
    return Preflight(request, sources)
  }

  static func refuseDetour(_ pool: String?, _ configuration: Configuration) throws {
    guard let detour = configuration.dns?.detours.first(where: { $0.via == pool }) else { return }
    throw Refusal(.conflict, "cannot override pool \(detour.via): it forwards to site \(detour.site) automatically")
  }

  /// `keptLabels` are those of a server that has only a kept key. It is in no pool until it returns.
  static func checkServer(_ request: APIServerRequest, _ configuration: Configuration, keptLabels: [String]) throws {
    try refuseDetour(request.pool, configuration)
    guard let pool = configuration.pools.first(where: { $0.name == request.pool }) else {
      let known = configuration.pools.map(\.name).joined(separator: ", ")
      throw Refusal(.notFound, "there is no pool \(request.pool)\(known.isEmpty ? "" : " (pools are \(known))")")
    }
    let isKnown =
      pool.discovery == nil
      ? pool.servers.contains { $0.name == request.server }
      : PoolConfiguration.Discovery.isServerName(request.server)
    guard isKnown || keptLabels.contains(where: { $0 == pool.labelled?.label }) else {
      if let name = pool.discovery?.name {
        throw Refusal(
          .notFound, "no such server: pool \(request.pool) names its servers after the IPs of \(name); see afloat pools"
        )
      }
      let names = pool.servers.map(\.name)
      let known = pool.labelled == nil ? names.joined(separator: ", ") : names.shortList
      throw Refusal(.notFound, "pool \(request.pool) has no server \(request.server) (it has \(known))")
    }
    guard request.state != nil || request.weight != nil else {
      throw Refusal(.invalid, "the request must set `state` (drain, maint or ready) or `weight`")
    }
    guard request.weight.map({ (-1...1_000).contains($0) }) ?? true else {
      throw Refusal(.invalid, "weight must be 0 to 1000, or -1 for the configured weight")
    }
  }
}
