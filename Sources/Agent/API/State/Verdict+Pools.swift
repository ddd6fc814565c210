// The conditions of the pools that clients use, and of their servers.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Verdict {
  mutating func judgePools() {
    guard sources.view.balancer != nil else { return }
    let (used, uses) = (sources.poolsInUse, PoolUses(sources))
    for pool in sources.pools where used.contains(pool.name) {
      if let shortage = Self.shortage(of: pool, sources, uses) {
        if shortage.code == .poolOutage, let others: [NodeName] = membersServing(insteadOfThisNode: pool, uses) {
          add(
            as: .degraded, .poolOutage, shortage.subject,
            "\(shortage.message) for \(sources.node), but the VIP's clients go to \(others.map(\.text).shortList)",
            nodes: [sources.node.text])
        } else {
          add(shortage.code, shortage.subject, shortage.message)
        }
      } else {
        // Clients meet the holder's view of the servers, not this node's.
        for holder in sources.network.deadPools.filter({ $0.name == pool.name }).map(\.holder).sorted() {
          let isCovered = Self.standIns(for: pool, sources, uses).contains { standIn in
            !sources.network.deadPools.contains { $0.name == standIn && $0.holder == holder }
          }
          let hasClients: Bool = membersWithClients(of: pool.name, uses)?.contains(holder) ?? true
          add(
            as: hasClients && !isCovered ? .critical : .degraded, .poolUnreachable, .pool(pool.name),
            "\(holder) holds a VIP but reaches no server of pool \(pool.name)",
            remedy: "run afloat pools on that node, and drain it if its network is at fault", nodes: [holder.text])
        }
      }
      judgeFailingServers(of: pool)
      judgeErrors(of: pool)
      judgeSurplus(of: pool)
      let down = pool.failedServers
      if pool.label != nil, down.count > APIZoneSummary.maximumNamedCount {
        add(
          .serversDown, .pool(pool.name),
          "\(down.count) of \(pool.servers.count) servers of pool \(pool.name) are down: \(down.map(\.name).shortList)")
        continue
      }
      for server in down {
        let why = server.lastCheck.isEmpty ? "" : " (\(server.lastCheck))"
        add(
          .serverDown, .server(server.name, of: pool.name),
          "server \(pool.name)/\(server.name) is down\(why)")
      }
    }
  }

  /// Nil unless all clients of the pool go to other members, and each of those reaches a server.
  private func membersServing(insteadOfThisNode pool: APIPool, _ uses: PoolUses) -> [NodeName]? {
    // A server that is up here and takes no clients has weight 0 on every member.
    guard !pool.servers.contains(where: { $0.state == .up || $0.state == .backup }),
      let members: Set<NodeName> = membersWithClients(of: pool.name, uses), !members.contains(sources.node),
      members.allSatisfy({ sources.network.livePools[$0]?.contains(pool.name) == true })
    else { return nil }
    return members.sorted()
  }

  /// The members that hold or share a VIP which leads to the pool. Nil if clients may come to any member.
  private func membersWithClients(of pool: String, _ uses: PoolUses) -> Set<NodeName>? {
    let configuration: Configuration = sources.configuration
    let floating: [IPAddress] = configuration.vips.flatMap(\.addresses).map(\.address)
    var binds: [IPAddress] = configuration.directListeners(using: [pool]).flatMap(\.bind).map(\.endpoint.address)
    for listener in uses.listeners(reaching: pool) {
      guard configuration.vips.contains(where: { listener.receives(at: $0) }),
        listener.bind.allSatisfy({ $0.address.isUnspecified || floating.contains($0.address) })
      else { return nil }
      binds += listener.bind.map(\.address)
    }
    var members: Set<NodeName> = []
    for vip in configuration.vips
    where vip.addresses.contains(where: { one in binds.contains { $0.receives(at: one.address) } }) {
      guard let elector: ElectorStatus = sources.view.elector, let holder: NodeName = uses.holders[vip.name] else {
        return nil
      }
      members.insert(holder)
      if vip.servers == .all { members.formUnion(elector.steering?.vips[vip.name]?.ready ?? []) }
    }
    return members.isEmpty ? nil : members
  }

  private mutating func judgeFailingServers(of pool: APIPool) {
    guard let causes = sources.view.balancer?.failingServers else { return }
    let failing = pool.servers.compactMap { server in causes["\(pool.name)/\(server.name)"].map { (server.name, $0) } }
    for (name, cause) in failing.prefix(APIZoneSummary.maximumNamedCount) {
      add(
        .serverFailing, .server(name, of: pool.name),
        "server \(pool.name)/\(name) fails requests (\(cause)), but stays in use because too few other servers of its pool work"
      )
    }
  }

  /// Only a server's last check counts, because a former primary stays up until `fall` checks have failed.
  private mutating func judgeSurplus(of pool: APIPool) {
    guard let most: Int = sources.configuration.pools.first(where: { $0.name == pool.name })?.mostPassing,
      let servers: [ServerStatus] = sources.view.balancer?.pools.first(where: { $0.name == pool.name })?.servers
    else { return }
    // The balancer reports time zero for a pass under an earlier check.
    let passing: [String] = servers.filter { $0.passedAt?.nanoseconds ?? 0 != 0 && $0.state != .maint }.map(\.name)
    guard passing.count > most else { return }
    add(
      .tooManyUp, .pool(pool.name),
      "\(passing.count) servers of pool \(pool.name) pass its check, but it expects \(most): \(passing.shortList)",
      remedy: "check the servers' roles, or raise expect_up")
  }

  private mutating func judgeErrors(of pool: APIPool) {
    let findings = (sources.view.balancer?.errorFindings ?? []).filter { $0.pool == pool.name }
    for finding in findings.prefix(APIZoneSummary.maximumNamedCount) {
      switch finding.subject {
      case .server(let name): add(.serverOutlier, .server(name, of: pool.name), finding.message)
      case .side:
        add(
          .sideOutlier, .pool(pool.name), finding.message,
          remedy: "fix the release, or take it out with afloat switch")
      case .pool: add(.poolErrors, .pool(pool.name), finding.message, remedy: "see the application's log")
      }
    }
  }

  /// Why none of a pool's servers takes new clients; nil while one does.
  static func shortage(of pool: APIPool, _ sources: APISources, _ uses: PoolUses) -> Condition? {
    func condition(_ code: Condition.Code, _ message: String) -> Condition {
      Condition(code, .pool(pool.name), message)
    }
    if pool.servers.contains(where: \.takesNewClients) { return nil }
    if sources.view.balancer?.pools.first(where: { $0.name == pool.name })?.isBeingLookedUp == true {
      return condition(.poolStarting, "pool \(pool.name): its host names are not resolved yet")
    }
    if pool.servers.contains(where: { $0.state == .starting }) {
      return condition(.poolStarting, "pool \(pool.name): no server has passed its checks yet")
    }
    let why =
      if pool.servers.contains(where: { $0.state == .up || $0.state == .backup }) {
        "takes no new clients: all its healthy servers have weight 0"
      } else if pool.servers.isEmpty, let label = pool.label {
        "has no server: no joined server has the label \(label) (to add a server, run afloat invite --label \(label))"
      } else if sources.configuration.pools.contains(where: { $0.name == pool.name && $0.ofService?.role == .replica })
      {
        "has no usable replica: each one is drained, not streaming or lagging too far"
      } else if let service = sources.configuration.pools.first(where: { $0.name == pool.name })?.ofService?.service,
        sources.shown.services.contains(where: { $0.name == service && $0.vip == nil && $0.leader == nil })
      {
        "has no server, because this node reaches no leader of service \(service)"
      } else if !pool.servers.isEmpty, pool.servers.allSatisfy({ $0.state == .drain || $0.state == .maint }) {
        "takes no new clients: all its servers are drained or in maintenance"
      } else {
        "has no server that is up"
      }
    let words = "pool \(pool.name) \(why)"
    if let site = site(standingInFor: pool.name, sources) {
      return condition(.poolOnFallback, "\(words); its clients go to site \(site)")
    }
    guard let standIn = standIns(for: pool, sources, uses).first else { return condition(.poolOutage, words) }
    return condition(.poolOnFallback, "\(words); its clients go to fallback pool \(standIn)")
  }

  private static func standIns(for pool: APIPool, _ sources: APISources, _ uses: PoolUses) -> [String] {
    uses.fallbacks(of: pool.name).filter { sources.described(pool: $0).servers.contains(where: \.takesNewClients) }
      .map(\.name)
  }

  /// The site that gets the clients of a pool instead of its servers.
  private static func site(standingInFor pool: String, _ sources: APISources) -> String? {
    let names = (sources.configuration.dns?.names ?? []).filter { $0.pools.contains(pool) }.map(\.name)
    return sources.shown.dns?.names.filter { names.contains($0.name) }.compactMap(\.forwardedTo).first
  }
}
