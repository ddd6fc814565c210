// Drains of the zone's servers. They stand in the register, and each core member reports on each of them apart, since one report
// could not hold a thousand.

internal import API
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Zone

/// The core members' reports on the servers that have a drain.
struct ServerReports {
  /// With more drains than this, reports go out half as often.
  static let fewCount = 32
  static let perMessage = 16
  /// A report names this many of a server's pools, the busy ones first.
  static let maximumPoolCount = 8

  /// By server and reporting member.
  var received: [NodeName: [NodeName: DrainProgress.Received]] = [:]
  var next = Instant(nanoseconds: 0)
}

extension ClusterRequests {
  static func orders(
    _ pools: [PoolConfiguration], _ intents: Intents, _ drains: [NodeName: DrainIntent], _ zone: ZoneState,
    forced: Set<NodeName>
  ) -> [ServerOrder] {
    ZonePools.orders(
      besides: DrainOrders.orders(intents, drains: drains, pools: pools, forced: forced), pools: pools, zone)
  }

  func isServer(_ node: NodeName) -> Bool {
    !plan.cluster.members.contains { $0.name == node } && zone.register[node] != nil
  }

  /// Of core members and of servers. A former member's drain does not hold for a server of its name.
  var allDrains: [NodeName: DrainIntent] {
    store.intents.drains.filter { !isServer($0.key) }.merging(zone.state.drains) { $1 }
  }

  /// The servers of pools that name these nodes' addresses in the file.
  func writtenEntries(of nodes: Set<NodeName>) -> [ServerName] {
    (plan.balancer?.pools ?? []).filter { $0.labelled == nil }.flatMap { pool in
      pool.servers.filter { $0.member.map(nodes.contains) ?? false }.map {
        ServerName(pool: pool.name, server: $0.name)
      }
    }
  }

  /// Members whose agents do not report here. They may be dead, or may serve clients behind a partition.
  var unheardMembers: [MemberConfiguration] {
    plan.cluster.members.filter {
      $0.name != plan.node && reports[$0.name].map({ Clock.monotonic - $0.at > DrainProgress.freshFor }) ?? true
    }
  }

  /// Nil while this member hears a majority of the voters, or the core is too small to have one without all.
  var isolation: String? {
    let count = plan.cluster.members.count { $0.role != .observer }
    let unheard = unheardMembers.filter { $0.role != .observer }.map(\.name.text)
    guard count >= 3, 2 * unheard.count >= count else { return nil }
    return "\(plan.node) does not hear \(unheard.shortList), which may go on sending it clients"
  }

  /// Nil if the drain is admitted.
  func refusal(ofServer node: NodeName, from origin: NodeName) -> String? {
    if let isolation {
      let remedy =
        origin == node
        ? "this server reaches no member of a majority; a core member can override"
        : "ask a member of the majority, or override"
      return "cannot drain \(node): \(isolation) (\(remedy) with \(DrainAdmission.override))"
    }
    if let older = membersWithoutZone.first, let entry = writtenEntries(of: [node]).first {
      return "cannot drain \(node): \(older) runs a version without zones, and would go on sending it clients "
        + "(upgrade \(older), or use afloat server \(entry.pool)/\(entry.server) drain)"
    }
    let core = zone.plan.reserved.names
    let servers = zone.register.servers.filter {
      !core.contains($0.name) && ($0.address.value != nil || $0.name == node)
    }
    return ServerAdmission(
      servers: servers, shares: plan.drainShares, usualLimit: plan.maximumDraining, isOwnRequest: origin == node
    )
    .refusal(of: node, losses: losses(of: node, for: origin))
  }

  func progress(of node: NodeName) -> DrainProgress {
    guard isServer(node) else { return DrainProgress(members: members, reports: reports, now: Clock.monotonic) }
    let older = membersWithoutZone
    // A member counts while its agent speaks, even if its heartbeats do not arrive.
    let members = members.filter { !older.contains($0.name) }.map { member in
      let speaks = reports[member.name].map { Clock.monotonic - $0.at <= DrainProgress.freshFor } ?? false
      return DrainProgress.Member(name: member.name, alive: member.alive || speaks, mayHold: member.mayHold)
    }
    return DrainProgress(members: members, reports: serverReports.received[node] ?? [:], now: Clock.monotonic)
  }

  /// Records a drain, or its end, in the document that keeps it.
  func record(drain intent: DrainIntent?, of node: NodeName) async throws -> [Unconfirmed] {
    guard isServer(node), var server = zone.register[node] else {
      return try await record(.drain(of: node)) { [author = plan.node] in
        try $0.setDrain(intent, of: node, author: author)
      }
    }
    server.drain.set(intent, zoneStamp)
    return await record(RegisterPart(records: [server])) + membersWithoutZone.map { Unconfirmed(node: $0) }
  }

  /// `uses` is nil while the balancer does not report.
  func reportOnServers(_ uses: [NodeReport.Server]?, _ now: Instant) {
    let drains = zone.state.drains
    guard !drains.isEmpty, now >= serverReports.next else { return }
    serverReports.next = now + .milliseconds(drains.count > ServerReports.fewCount ? 900 : 400)
    let byServer = uses.map { Dictionary(grouping: $0, by: \.member) }
    let ages = Dictionary(grouping: drainClock.ages(now: now), by: \.node)
    let all = drains.keys.map { name in
      var report = NodeReport(node: plan.node, intentsDigest: 0, draining: [name])
      report.servers = byServer.map { Array($0[name, default: []].prefix(ServerReports.maximumPoolCount)) }
      report.ended = ending.counts[name.text].map { [name.text: $0] }
      report.clock = .init(unixNanoseconds: Clock.unixNanoseconds, drains: ages[name] ?? [])
      serverReports.received[name, default: [:]][plan.node] = .init(report: report, at: now)
      return report
    }
    for start in stride(from: 0, to: all.count, by: ServerReports.perMessage) {
      link.send(.serverReports(Array(all[start...].prefix(ServerReports.perMessage))), to: nil)
    }
  }

  func receive(serverReports all: [NodeReport], from peer: NodeName) {
    let (now, drains) = (Clock.monotonic, zone.state.drains)
    for report in all {
      let ages = report.clock?.drains ?? []
      guard let name = report.draining.first, let drain = drains[name],
        ages.allSatisfy({ $0.sinceUnixNanoseconds == drain.sinceUnixNanoseconds })
      else { continue }
      drainClock.hear(ages, now: now)
      serverReports.received[name, default: [:]][peer] = .init(report: report, at: now)
    }
  }
}
