// Drains of the zone's servers. They stand in the register, and each core member reports on each of them apart, since one report
// could not hold a thousand.

internal import APIModel
internal import AgentKit
internal import Control
internal import Drains
internal import Intents
internal import Kernel
internal import Primitives
internal import Synchronization
internal import Zone

/// The core members' reports on the servers that have a drain.
struct ServerReports {
  /// With more drains than this, reports go out half as often.
  static let fewCount = 32
  static let perMessage = 16
  /// A report names this many of a server's pools, the busy ones first.
  static let maximumPoolCount = 8

  /// By server and reporting member.
  var received: [NodeName: [NodeName: NodeReport.Received]] = [:]
  var next = Instant(nanoseconds: 0)
}

extension ZoneCore {
  func isServer(_ node: NodeName) -> Bool {
    !plan.cluster.members.contains { $0.name == node } && zone.register[node] != nil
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
      $0.name != plan.node && reports[$0.name].map({ Clock.monotonic - $0.at > NodeReport.freshFor }) ?? true
    }
  }

  /// Nil while this member hears a majority of the voters, or the core is too small to have one without all.
  var isolation: String? {
    let voters: VoterSet = voterSet
    let unheard: [NodeName] = unheardMembers.map(\.name).filter(voters.names.contains)
    guard voters.names.count >= 3, !voters.hasMajority({ !unheard.contains($0) }) else { return nil }
    return
      "\(plan.node) cannot reach \(unheard.map(\.text).shortList), which may keep sending clients to the drained node"
  }

  func risks(ofDrain node: NodeName, from origin: NodeName) -> [Risk] {
    // A server with only a kept key serves nobody, so only a doubt about that objects. It may have returned behind a partition.
    if keptServer(node) != nil, isolation == nil { return risks(ofKeptServer: node) }
    let servers: [ServerRecord] =
      zone.desk.counted.filter { $0.name != node } + [zone.register[node]].compactMap(\.self)
    var admission: ServerAdmission = ServerAdmission(
      servers: servers.map { .init($0.name, labels: $0.labels.value, isDrained: $0.drain.value != nil) },
      shares: plan.drainShares, usualLimit: plan.maximumDraining)
    (admission.isOwnRequest, admission.isolation) = (origin == node, isolation)
    return admission.objections(to: node, losses: drainView.losses(of: node, for: origin)).map(Risk.init)
  }

  /// A leaving server asks only every 5 to 7 s, and a rolling run would take each free turn before it.
  func queueLeave(of name: NodeName) {
    guard risks(ofDrain: name, from: name).contains(where: { $0.kind == .drainLimit }) else { return }
    noteLeaver(name)
    peers.send(Message.leaveWaits(name), to: nil)
  }

  func noteLeaver(_ name: NodeName) {
    let now: Instant = Clock.monotonic
    leavers.withLock { $0 = $0.filter { $0.value > now }.merging([name: now + .seconds(9)]) { $1 } }
  }

  /// A server that waits for a turn in one of this node's groups.
  func leaver(before node: NodeName) -> NodeName? {
    let (register, now): (ZoneRegister, Instant) = (zone.register, Clock.monotonic)
    guard let labels: [String] = register[node]?.labels.value else { return nil }
    return leavers.withLock { $0 }.filter { name, until in
      guard until > now, let other: ServerRecord = register[name], other.drain.value == nil else { return false }
      return other.labels.value == labels || other.labels.value.contains(where: labels.contains)
    }.keys.min()
  }

  func reports(on node: NodeName) -> [NodeName: NodeReport.Received] {
    serverReports.withLock { $0.received[node] } ?? [:]
  }

  var drains: [NodeName: DrainIntent] { zone.state.drains }

  func setDrain(_ intent: DrainIntent?, of node: NodeName) -> @Sendable () async -> [Unconfirmed] {
    guard var server = zone.register.knownRecord(of: node) else { return { [] } }
    server.drain.set(intent, zoneStamp)
    return record(RegisterPart(records: [server]))
  }

  func shareDrains(with peer: NodeName) {
    let state = zone.state
    send(RegisterPart(records: state.drains.keys.compactMap { state.register[$0] }), to: peer)
  }

  func report(
    _ uses: [ServerUse]?, of followed: [NodeName: DrainIntent], resetCounts: [String: Int], now: Instant
  ) {
    // A drain that has come during the step has no order yet, and would be reported as finished.
    let (drains, node) = (zone.state.drains.filter { followed[$0.key] == $0.value }, plan.node)
    let isDue = serverReports.withLock { reports in
      reports.received = reports.received.filter { drains[$0.key] != nil }
      guard !drains.isEmpty, now >= reports.next else { return false }
      reports.next = now + .milliseconds(drains.count > ServerReports.fewCount ? 900 : 400)
      return true
    }
    guard isDue else { return }
    let byServer = uses.map { Dictionary(grouping: $0, by: \.member) }
    let ages = Dictionary(grouping: cluster.drainClock.ages(now: now), by: \.node)
    let all = drains.keys.map { name in
      var report = NodeReport(node: node, intentsDigest: 0, draining: [name])
      report.servers = byServer.map { Array($0[name, default: []].prefix(ServerReports.maximumPoolCount)) }
      report.ended = resetCounts[name.text].map { [name.text: $0] }
      report.clock = .init(unixNanoseconds: Clock.unixNanoseconds, drains: ages[name] ?? [])
      serverReports.withLock { [report] in $0.received[name, default: [:]][node] = .init(report: report, at: now) }
      return report
    }
    for start in stride(from: 0, to: all.count, by: ServerReports.perMessage) {
      peers.send(Message.serverReports(Array(all[start...].prefix(ServerReports.perMessage))), to: nil)
    }
  }

  func receive(serverReports all: [NodeReport], from peer: NodeName) {
    let (now, drains) = (Clock.monotonic, zone.state.drains)
    for report in all {
      let ages = report.clock?.drains ?? []
      guard let name = report.draining.first, let drain = drains[name],
        ages.allSatisfy({ $0.sinceUnixNanoseconds == drain.sinceUnixNanoseconds })
      else { continue }
      cluster.update { $0.drainClock.hear(ages, now: now) }
      serverReports.withLock { $0.received[name, default: [:]][peer] = .init(report: report, at: now) }
    }
  }
}
