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
  private let uptime: TimeSpan

  package init(_ sources: APISources, _ status: APIStatus, uptime: TimeSpan) {
    self.sources = sources
    self.status = status
    self.uptime = uptime
  }

  package var facts: [Fact] {
    [outages, moves, members, reboots, zone, sites, servers, certificates, files, duplicates, cloud, bgp, steering]
      .flatMap { $0 } + (uptime < Self.startGrace ? [.unknown(.degraded)] : status.degradedFacts)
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

  /// The verdict decides, and supplies the words, so that an alert never contradicts `status`.
  private var outages: [Fact] {
    if uptime < Self.startGrace { return [.unknown(.critical), .unknown(.noQuorum)] }
    var facts = poolOutages
    func add(
      _ kind: AlertKind, _ subject: String, _ code: Condition.Code, of about: Condition.Subject, recovery: String
    ) {
      guard let text = status.conditions.first(code, of: about)?.text else { return }
      facts.append(Fact(kind, subject, text: text, recovery: recovery))
    }
    add(.noQuorum, "voters", .noMajority, of: .voters, recovery: "the voters have a majority again")
    for vip in status.vips where vip.holder == nil {
      add(
        .critical, "vip/\(vip.name)", .vipUnheld, of: .vip(vip.name),
        recovery: "VIP \(vip.name) is no longer without a holder")
    }
    for name in sources.reach.keys.sorted() {
      add(
        .critical, "cloud/\(name)", .cloudOutage, of: .vip(name), recovery: "the cloud's outage of VIP \(name) is over")
      add(.critical, "bgp/\(name)", .bgpOutage, of: .vip(name), recovery: "the BGP outage of VIP \(name) is over")
    }
    for name in status.services.map(\.name) {
      add(
        .critical, "service/\(name)", .serviceNoLeader, of: .service(name),
        recovery: "service \(name) is no longer without a leader")
    }
    facts += sources.disputes.map {
      Fact(.critical, "holders/\($0.vip)", text: $0.words, recovery: "VIP \($0.vip) no longer has several holders")
    }
    if status.verdict == .critical, let reason = status.conditions.first?.text {
      let other = Fact(.critical, "status", text: reason, recovery: "the status is no longer CRITICAL")
      let isExplained = (facts + sites).contains {
        !$0.isUnknown && $0.kind != AlertKind.siteDown.rawValue && $0.isProblem
      }
      facts.append(!isExplained ? other : .unknown(.critical, "status"))
    }
    return facts + (lacksElector ? [.unknown(.critical, "vip/"), .unknown(.noQuorum)] : [])
  }

  private var poolOutages: [Fact] {
    if lacksBalancer { return [.unknown(.critical, "pool/")] }
    return status.pools.compactMap { pool in
      let (subject, conditions) = ("pool/\(pool.name)", status.conditions)
      if let outage = conditions.first(.poolOutage, of: .pool(pool.name)) {
        return Fact(.critical, subject, text: outage.text, recovery: "the outage of pool \(pool.name) is over")
      }
      guard conditions.first(.poolStarting, of: .pool(pool.name)) != nil else { return nil }
      return pool.servers.contains { $0.state == .starting } ? .unknown(.critical, subject) : nil
    }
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
    sources.handedOverServices.contains(service)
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

  private var reboots: [Fact] {
    if uptime < Self.startGrace { return [.unknown(.memberGone, "reboot/")] }
    return status.conditions.compactMap { condition in
      guard condition.code == .rebootOverdue, let node = condition.nodes.first else { return nil }
      return Fact(
        .memberGone, "reboot/\(node)", text: condition.text, recovery: "the reboot of \(node) is no longer overdue")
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
      var facts = pool.servers.filter { $0.state != .up && $0.state != .backup }.map { server -> Fact in
        let name = "\(pool.name)/\(server.name)"
        guard server.state == .down, !drained.contains(server.member ?? "") else { return .unknown(.serverDown, name) }
        return Fact(
          .serverDown, name, text: "server \(name) is down: \(server.lastCheck)",
          recovery: "server \(name) is no longer down")
      }
      for server in pool.servers where server.state == .up {
        let name = "\(pool.name)/\(server.name)"
        guard let cause = sources.view.balancer?.failingServers?[name] else { continue }
        facts.append(
          Fact(
            .serverDown, name, text: "server \(name) fails requests: \(cause)",
            recovery: "server \(name) no longer fails requests"))
      }
      return Fact.folding(facts, .serverDown, group: pool.name, noun: "servers of pool \(pool.name)", are: "down")
    }
  }

  private var certificates: [Fact] {
    if uptime < Self.startGrace, sources.certificates.isEmpty { return [.unknown(.certificate)] }
    let troubled = sources.certificates.filter { $0.fault != nil || $0.state != .valid && $0.state != .superseded }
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

  /// Strangers that claim a VIP. A rival among the members is an outage instead.
  private var duplicates: [Fact] {
    guard let elector = sources.view.elector, uptime >= Self.startGrace else {
      return [.unknown(.configuration, "duplicate/")]
    }
    return elector.vips.compactMap { vip -> Fact? in
      guard vip.rivals.isEmpty, let text = status.conditions.first(.vipDuplicateAddress, of: .vip(vip.name))?.text
      else { return nil }
      return Fact(
        .configuration, "duplicate/\(vip.name)", text: text,
        recovery: "VIP \(vip.name) is no longer claimed by another machine")
    }
  }

  /// A cloud that could not follow the next failover.
  private var cloud: [Fact] {
    if uptime < Self.startGrace { return sources.reach.isEmpty ? [] : [.unknown(.configuration, "cloud/")] }
    return sources.reach.keys.sorted().compactMap { name in
      let found = status.conditions.first {
        $0.subject == .vip(name) && $0.severity == .degraded
          && [.cloudFailing, .cloudContested, .cloudMoving].contains($0.code)
      }
      guard let text = (status.conditions.first(.cloudFailing, of: .vip(name)) ?? found)?.text else { return nil }
      var fact = Fact(.configuration, "cloud/\(name)", text: text, recovery: "the cloud follows VIP \(name) again")
      fact.patience = Self.rolloutPatience
      return fact
    }
  }

  /// One fact for each member, however many VIPs and sessions its daemon has.
  private var bgp: [Fact] {
    guard sources.bgpSessions != nil else { return [] }
    if uptime < Self.startGrace { return [.unknown(.configuration, "bgp/")] }
    return status.members.compactMap { member in
      let subject = "bgp/\(member.name)"
      guard let found = status.conditions.first(where: { $0.code == .bgpFailing && $0.concerns(node: member.name) })
      else {
        let isOut = status.conditions.contains { $0.code == .bgpOutage && $0.concerns(node: member.name) }
        return isOut || member.state == .dead ? .unknown(.configuration, subject) : nil
      }
      var fact = Fact(.configuration, subject, text: found.text, recovery: "BGP works on \(member.name) again")
      fact.patience = Self.rolloutPatience
      return fact
    }
  }

  private var steering: [Fact] {
    guard sources.view.elector?.steering != nil || !sources.shares.isEmpty else { return [] }
    if uptime < Self.startGrace { return [.unknown(.configuration, "steering/")] }
    let all = status.conditions.filter {
      $0.severity == .degraded && [.steeringFailing, .steeringNoShare].contains($0.code)
    }
    return status.members.compactMap { member in
      let subject = "steering/\(member.name)"
      guard let found = all.first(where: { $0.concerns(node: member.name) }) else {
        return member.state == .alive ? nil : .unknown(.configuration, subject)
      }
      var fact = Fact(.configuration, subject, text: found.text, recovery: "steering works on \(member.name) again")
      fact.patience = Self.rolloutPatience
      return fact
    }
  }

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
