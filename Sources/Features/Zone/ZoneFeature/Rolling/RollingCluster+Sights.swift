// Gathers the evidence on the targets of a rolling run from the register, the elector and the reports of all core members.

internal import APIModel
internal import AgentKit
internal import Control
internal import Fitness
internal import Intents
internal import Kernel
internal import Primitives
internal import Zone

extension RollingCluster {
  func sights(of targets: [RollingTarget], author: String) -> [NodeName: RollingSight] {
    let drains = allDrains
    var sights: [NodeName: RollingSight] = [:]
    for target in targets {
      var sight = sight(of: target)
      if let drain = drains[target.name] {
        let other = drain.reason.isEmpty ? drain.by : "somebody else (\(drain.reason))"
        sight.drain = isDrain(drain, by: author) ? .ours : .foreign(by: other)
        sight.isPastDeadline = cluster.drainClock.isOver(target.name, drain, now: Clock.monotonic)
        sight.movedFlows = freshReports.values.reduce(0) { $0 &+ ($1.movedFlows?[target.name.text] ?? 0) }
      }
      sights[target.name] = sight
    }
    return sights
  }

  /// Nil while its agent is silent.
  func life(of target: RollingTarget) -> (heardAt: Instant, boot: String?)? {
    guard let serial = target.serial else {
      guard let received = reports[target.name], Clock.monotonic - received.at <= DrainProgress.freshFor else {
        return nil
      }
      return (received.at, received.report.boot == "" ? nil : received.report.boot)
    }
    let desk = zone.desk
    guard desk.line(of: serial) != nil, let presence = desk.roster[serial], !presence.isSilent,
      let heardAt = presence.lastHeard
    else { return nil }
    let boot = desk.register[target.name]?.facts.value.boot
    return (heardAt, boot == "" ? nil : boot)
  }

  func sight(of target: RollingTarget) -> RollingSight {
    let name = target.name
    let isCore = plan.cluster.members.contains { $0.name == name }
    var sight = RollingSight()
    sight.hasLeft = target.serial == nil ? !isCore : isCore || zone.register[name]?.serial != target.serial
    let roster: Roster = zone.desk.roster
    (sight.life, sight.isInDoubt) = (target.serial.flatMap { roster[$0] }, roster.isInDoubt(now: Clock.monotonic))
    let life = life(of: target)
    (sight.heardAt, sight.boot) = (life?.heardAt, life?.boot)
    let progress = core.drainView.progress(of: name)
    let blockers: [APIBlocker] = progress.blockers(of: name)
    sight.drainError = progress.error(of: name)
    sight.hasClients = blockers.contains { $0.connections > 0 }
    sight.blocker = blockers.first.map {
      "\($0.name)\($0.kind == .node ? "" : " on \($0.node)"): \($0.detail)"
    }
    if !isCore, let isolation = core.isolation { sight.blocker = isolation }
    // The other servers of a pool may have failed since the drain was admitted.
    if target.phase == .draining, sight.blocker == nil, let balancer = plan.balancer,
      let status = controls.view.balancer
    {
      let losses = PoolLoss.losses(
        of: name, balancer, status, intents: intents, drains: allDrains, isDrained: true)
      sight.isNeeded = losses.contains { $0.isOutage && !$0.missing.isEmpty }
    }
    addChecks(of: name, progress, to: &sight)
    if target.phase == .undraining { sight.idleCause = idleCause(of: name) }
    guard isCore else { return sight }
    sight.ailment = ailment(ofMember: name) ?? sight.ailment
    sight.settling = (plan.cluster.longestLease ?? .zero) * 2
    if bindsOfVIPs?.isEmpty == false, plan.cluster.members.count > 1 {
      sight.settling = max(sight.settling, ListenerProbe.firstVerdict)
    }
    addVIPs(of: target, to: &sight)
    // Another voter may have failed since the drain was admitted.
    do { try keepMajority(without: name) } catch { sight.blocker = "\(error)" }
    return sight
  }

  /// Requirements on Afloat's own processes and pools count only after the drain, which may fail them itself.
  private func addVIPs(of target: RollingTarget, to sight: inout RollingSight) {
    for vip in electedVIPs {
      let placement: Placement = placement(of: vip)
      guard let own: Contender = placement[target.name] else { continue }
      if own.isEligible { sight.vips.append(vip.name) }
      sight.pathFaults.formUnion(own.grades.bad.intersection(.paths))
      // The run may have removed the VIP from that node's file.
      guard target.vips?.contains(vip.name) == true, own.isGraded else { continue }
      let cause: String = "for VIP \(vip.name), it \(own.predicate(.requirements, requires: vip.requires))"
      if !own.grades.bad.isDisjoint(with: vip.outsideChecks) { sight.ailment = sight.ailment ?? cause }
      if target.phase == .undraining, !own.isEligible { sight.idleCause = sight.idleCause ?? cause }
      let passedElsewhere: Checks = Checks(placement.contenders.map(\.grades.good)).intersection(.paths)
      if let fault = own.grades.bad.intersection(passedElsewhere).subtracting(target.pathFaults ?? []).pathFault {
        sight.ailment = sight.ailment ?? "for VIP \(vip.name), it \(fault.predicate)"
      }
      if !passedElsewhere.isSubset(of: .link) { sight.settling = max(sight.settling, Self.pathDetectionTime) }
      sight.detectionTime = max(sight.detectionTime, vip.requires.map(\.kind.detectionTime).max() ?? .zero)
    }
  }

  private static let pathDetectionTime: TimeSpan = .seconds(7)

  private func addChecks(of node: NodeName, _ progress: DrainProgress, to sight: inout RollingSight) {
    let ordered = intents.servers(in: plan.balancer?.pools ?? [])
    for member in progress.members where member.alive {
      guard let received = progress.reports[member.name], progress.now - received.at <= DrainProgress.freshFor,
        received.report.draining.contains(node), let servers = received.report.servers
      else {
        sight.ailment = "the balancer of \(member.name) does not report the health of the servers on \(node)"
        continue
      }
      for server in servers
      where server.member == node && ordered[ServerName(pool: server.pool, server: server.server)] != .maint {
        sight.checks.append(
          ("\(server.pool)/\(server.server) on \(member.name)", server.passedAgo.map { received.at - $0 }))
      }
    }
  }

  private func ailment(ofMember node: NodeName) -> String? {
    guard let report = reports[node]?.report, report.vipsHeld != nil else { return "its elector is not running" }
    guard report.servers != nil else { return "its balancer is not running" }
    guard let elector = controls.view.elector,
      elector.members.contains(where: { $0.name == node && $0.state == .alive })
    else {
      return "its heartbeats are not arriving"
    }
    if let voters = leaseVoters, voters.missing > 0 || (voters.silent + voters.uncounted).contains(node) {
      return "it is not voting in the quorum yet"
    }
    for (service, view) in parts(of: node) where service.hasCopies && view?.phase != .leading {
      guard view?.role == .follower, view?.isStreaming == true else {
        return "its replica of \(service.name) is not replicating from the leader"
      }
    }
    // The run itself may remove a listener, so only a gap in the pools counts.
    if let serving = report.network?.serving, !serving.deadPools.isEmpty, let gap = serving.gap { return gap }
    return cluster.state.suspicions[node]
  }

  private func idleCause(of node: NodeName) -> String? {
    if plan.balancer != nil, controls.view.balancer == nil { return "the balancer of \(plan.node) is not reporting" }
    let down = serversDown(of: node)
    if let words = down.words.first { return words }
    if down.isPassing || reports[node]?.report.draining.contains(node) == true { return "its drain is still in effect" }
    return parts(of: node).first { $0.view?.isFit != true && $0.view?.phase != .leading }.map {
      "it is not eligible to lead \($0.service.name)"
    }
  }

  /// Empty for nodes that never lead.
  private func parts(of node: NodeName) -> [(service: ServiceConfiguration, view: ServiceView?)] {
    guard plan.cluster.members.contains(where: { $0.name == node && $0.role == .voter }) else { return [] }
    return plan.services.map { service in (service, reports[node]?.report.services?.first { $0.name == service.name }) }
  }
}
