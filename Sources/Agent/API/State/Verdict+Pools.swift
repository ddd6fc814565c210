// The conditions of the pools that clients use, and of their servers.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Verdict {
  mutating func judgePools() {
    guard sources.view.balancer != nil else { return }
    let used = sources.poolsInUse
    for pool in sources.pools where used.contains(pool.name) {
      if let shortage = Self.shortage(of: pool, sources) {
        add(shortage.code, shortage.subject, shortage.message)
      } else {
        // Clients meet the holder's view of the servers, not this node's.
        for holder in sources.network.deadPools.filter({ $0.name == pool.name }).map(\.holder).sorted() {
          let isCovered = Self.standIns(for: pool, sources).contains { standIn in
            !sources.network.deadPools.contains { $0.name == standIn && $0.holder == holder }
          }
          add(
            as: isCovered ? .degraded : .critical, .poolUnreachable, .pool(pool.name),
            "\(holder) holds a VIP but reaches no server of pool \(pool.name)",
            remedy: "run afloat pools on that node, and drain it if its network is at fault", nodes: [holder.text])
        }
      }
      judgeFailingServers(of: pool)
      judgeErrors(of: pool)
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
  static func shortage(of pool: APIPool, _ sources: APISources) -> Condition? {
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
    guard let standIn = standIns(for: pool, sources).first else { return condition(.poolOutage, words) }
    return condition(.poolOnFallback, "\(words); its clients go to fallback pool \(standIn)")
  }

  private static func standIns(for pool: APIPool, _ sources: APISources) -> [String] {
    let listeners = sources.switches.applied(to: sources.configuration.listeners, sources.configuration.pools)
    return listeners.fallbacks(of: pool.name, among: sources.configuration.pools).map(\.name).filter { standIn in
      sources.pools.contains { $0.name == standIn && $0.servers.contains(where: \.takesNewClients) }
    }
  }

  /// The site that gets the clients of a pool instead of its servers.
  private static func site(standingInFor pool: String, _ sources: APISources) -> String? {
    let names = (sources.configuration.dns?.names ?? []).filter { $0.pools.contains(pool) }.map(\.name)
    return sources.shown.dns?.names.filter { names.contains($0.name) }.compactMap(\.forwardedTo).first
  }
}
