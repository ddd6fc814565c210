// This node's status as the facts that alerts are made of. Values in, values out.

package import APIModel
package import AgentKit
package import Alerts
internal import Control
package import Primitives
internal import Settings

package struct AlertSurvey {
  /// A cluster that starts has no holders and no majority yet.
  private static let startGrace = TimeSpan.seconds(10)
  /// Members that were never heard get this long to boot.
  private static let bootGrace = TimeSpan.seconds(60)
  /// A new file or certificate gets this long to reach all nodes.
  private static let rolloutPatience = TimeSpan.seconds(30)
  private static let orderPatience = TimeSpan.seconds(600)
  /// A paused holder gets its VIP back in this time. Above two seconds, repeated pauses do not count as flapping either.
  private static let falseAlarmPatience: TimeSpan = .seconds(3)

  private let sources: APISources
  private let status: APIStatus
  private let certificateRows: [APICertificate]
  private let uptime: TimeSpan

  package init(_ sources: APISources, _ status: APIStatus, certificates: [APICertificate] = [], uptime: TimeSpan) {
    (self.sources, self.status, certificateRows, self.uptime) = (sources, status, certificates, uptime)
  }

  package var facts: [Fact] {
    let found: [Fact] = status.conditionFacts(isStarting: uptime < Self.startGrace) + sites
    return [found, outages(besides: found), moves, members, zone, servers, certificates, files].flatMap { $0 }
  }

  private var sites: [Fact] { status.dns?.facts(mayJudgeOutages: uptime >= Self.startGrace) ?? [] }

  var observation: AlertDesk.Observation {
    let heard = Set(present.filter { !$0.isSelf }.compactMap { NodeName($0.name) })
    return .init(facts, heard: lacksElector ? nil : heard, memberCount: max(1, status.members.count))
  }

  private var present: [APIMember] {
    status.members.filter { $0.isSelf || $0.state != .dead && $0.lastHeardMilliseconds != nil }
  }
  private var lacksElector: Bool { status.cluster != nil && sources.view.elector == nil }
  private var lacksBalancer: Bool { sources.configuration.hasListeners && sources.view.balancer == nil }
  private var usedPools: [APIPool] {
    let names = sources.poolsInUse.flatMap { sources.configuration.pools.standIns(behind: $0).map(\.name) }
    return status.pools.filter { names.contains($0.name) }
  }

  // MARK: Outages

  /// Every `CRITICAL` raises an alert, and a child that is down cannot end one.
  private func outages(besides found: [Fact]) -> [Fact] {
    if uptime < Self.startGrace { return [.unknown(.critical)] }
    var facts: [Fact] =
      lacksElector ? [.unknown(.critical, "vip/"), .unknown(.noQuorum), .unknown(.configuration, "duplicate/")] : []
    if lacksBalancer { facts.append(.unknown(.critical, "pool/")) }
    for pool in status.pools
    where status.conditions.first(.poolStarting, of: .pool(pool.name)) != nil
      && pool.servers.contains(where: { $0.state == .starting })
    {
      facts.append(.unknown(.critical, "pool/\(pool.name)"))
    }
    guard status.verdict == .critical, let reason: String = status.conditions.first?.text else { return facts }
    let kinds: [String] = [AlertKind.critical, .noQuorum].map(\.rawValue)
    let isExplained: Bool = found.contains { !$0.isUnknown && kinds.contains($0.kind) }
    return facts + [
      isExplained
        ? .unknown(.critical, "status")
        : Fact(.critical, "status", text: reason, recovery: "the status is no longer CRITICAL")
    ]
  }

  // MARK: Nodes

  private var moves: [Fact] {
    let vips = status.vips.filter { $0.holders.count < 2 }.compactMap { vip -> Fact? in
      // A vacancy explains no move, and during a partition it was only the view of one side.
      let seen = sources.view.elector?.vips.first { $0.name == vip.name }
      let cause = vip.holder == status.node && seen?.wasVacant != true ? vip.cause : ""
      let isPlanned = vip.follows.map(wasHandedOver) ?? seen?.isPlanned
      var fact: Fact? = vip.holder.map {
        Fact.held(.vipMoved, vip.name, by: $0, cause: cause, isPlanned: isPlanned ?? false)
      }
      if sources.configuration.cluster?.pauseTolerance != nil { fact?.patience = Self.falseAlarmPatience }
      return fact
    }
    return vips
      + status.services.compactMap { service in
        service.leader.map {
          Fact.held(.leaderChanged, service.name, by: $0, cause: "", isPlanned: wasHandedOver(service.name))
        }
      }
  }

  private func wasHandedOver(_ service: String) -> Bool {
    status.services.contains { $0.name == service && $0.wasHandedOver }
  }

  private var members: [Fact] {
    let here = Set(present.map(\.name))
    return status.members.filter { !here.contains($0.name) }.map { member in
      // A member that has resigned has no time of its last heartbeat, but its configuration stays known.
      let wasHeard = member.lastHeardMilliseconds != nil || member.configuration != nil
      let isExcused = status.drains.contains { $0.node == member.name } || !wasHeard && uptime < Self.bootGrace
      if lacksElector || isExcused { return .unknown(.memberGone, member.name) }
      let seen = sources.view.elector?.members.first { $0.name.text == member.name }
      let hasOtherKey = seen?.refused?.reason == .otherKey
      let cause =
        hasOtherKey
        ? "it signs with a different key than \(status.node)" : "no heartbeats are arriving from \(member.address)"
      // A state of its own tells of the key even if the member's absence has been told already.
      return Fact(
        .memberGone, member.name, state: hasOtherKey ? "key" : "bad",
        text: "member \(member.name) is gone: \(member.fault ?? cause)",
        recovery: "member \(member.name) is no longer missing")
    }
  }

  private var zone: [Fact] {
    guard let zone = status.zone else { return [] }
    let names = zone.someSilent.map(\.name)
    guard zone.silent == names.count else {
      let many = Fact(
        .memberGone, "zone/*", state: "\(String(zone.silent).count) digits",
        text: "\(zone.silent) of \(zone.total) servers are unreachable: \(names.joined(separator: ", ")) and more",
        recovery: "the zone's servers are reporting again")
      return [many, .unknown(.memberGone, "zone/")]
    }
    return names.map {
      Fact(
        .memberGone, "zone/\($0)", text: "the agent of server \($0) is unreachable",
        recovery: "server \($0) is no longer missing")
    } + (zone.starting > 0 ? [.unknown(.memberGone, "zone/")] : [])
  }

  // MARK: The balancer

  private var servers: [Fact] {
    if lacksBalancer { return [.unknown(.serverDown)] }
    let drained = Set(status.drains.map(\.node))
    return usedPools.flatMap { pool in
      let isAsExpected: Bool = pool.failedServers.isEmpty
      let absent: [APIServer] = pool.servers.filter {
        $0.state != .up && $0.state != .backup && !($0.state == .down && isAsExpected) && !$0.isReplica
      }
      var facts = absent.map { server -> Fact in
        let name = "\(pool.name)/\(server.name)"
        guard server.state == .down, !drained.contains(server.member ?? "") else { return .unknown(.serverDown, name) }
        return Fact(
          .serverDown, name, text: "server \(name) is down: \(server.lastCheck)",
          recovery: "server \(name) is no longer down")
      }
      for server in pool.servers where server.state == .up {
        let name = "\(pool.name)/\(server.name)"
        guard let cause = sources.view.balancer?.failingServers[name] else { continue }
        facts.append(
          Fact(
            .serverDown, name, text: "server \(name) fails requests: \(cause)",
            recovery: "server \(name) no longer fails requests"))
      }
      return Fact.folding(facts, .serverDown, group: pool.name, noun: "servers of pool \(pool.name)", are: "down")
    }
  }

  private var certificates: [Fact] {
    if uptime < Self.startGrace, certificateRows.isEmpty { return [.unknown(.certificate)] }
    let troubled = certificateRows.filter { $0.fault != nil || $0.state != .valid && $0.state != .superseded }
    return Dictionary(grouping: troubled) { $0.use.rawValue }.flatMap { use, rows in
      Fact.folding(
        rows.map(certificate), .certificate, group: use, noun: "certificates (\(use))", are: "expiring or unusable")
    }
  }

  private func certificate(_ row: APICertificate) -> Fact {
    let name = row.acmeName ?? row.file
    let title = "certificate " + (row.acmeName ?? row.names.first.map { "\($0) in \(row.file)" } ?? row.file)
    let trouble =
      switch row.state {
      case .ending: "expires at \(row.notAfter?.minute ?? "")"
      case .expired: "expired at \(row.notAfter?.minute ?? "")"
      case .early: "is not valid before \(row.notBefore?.minute ?? "")"
      case .missing: "has not been issued"
      case .unusable, .valid, .superseded: "was rejected"
      }
    var fact = Fact(
      .certificate, "\(row.use.rawValue)/\(name.drop { $0 == "/" })", state: row.state.rawValue,
      text: "\(title) \(trouble)" + ((row.fault ?? row.note).map { ": \($0)" } ?? ""),
      recovery: "\(title) no longer needs attention")
    if row.state == .missing { fact.patience = Self.orderPatience }
    return fact
  }

  // MARK: Configuration

  private var files: [Fact] {
    var facts = status.members.filter { !$0.isSelf }.map { Fact.unknown(.configuration, "refused/\($0.name)") }
    let own = status.conditions.filter { $0.subject == .node(status.node) }
    if own.contains(where: { $0.code == .configurationRefused || $0.code == .configurationFallback }) {
      facts.append(
        Fact(
          .configuration, "refused/\(status.node)",
          text:
            "\(status.node) refused its configuration file and runs the previous one "
            + "(run `afloat status` on that node to see why)",
          recovery: "\(status.node) has accepted its configuration file"))
    }
    let groups = Dictionary(grouping: present.filter { $0.configuration != nil }) { $0.configuration }
      .values.map { $0.map(\.name) }.sorted { ($0.count, $0[0]) < ($1.count, $1[0]) }
    // Files with `node:` differ on purpose.
    if groups.count > 1, sources.configuration.node == nil {
      let list = groups.map { $0.joined(separator: ", ") }.joined(separator: "; another on ")
      facts.append(
        Fact(
          .configuration, "files", text: "the members run different configuration files: one on \(list)",
          recovery: "the members run the same configuration file again"))
    } else if present.count < status.members.count {
      facts.append(.unknown(.configuration, "files"))
    }
    for index in facts.indices { facts[index].patience = Self.rolloutPatience }
    return facts
  }
}
