// Gathers the evidence on the targets of a rolling run from the register, the elector and the reports of all core members.

internal import APIModel
internal import AgentKit
internal import Control
internal import Drains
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
        sight.drain = drain.belongs(toRun: author, of: plan.node) ? .ours : .foreign(by: other)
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
      guard let received = reports[target.name], Clock.monotonic - received.at <= NodeReport.freshFor else {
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
    (sight.health.heardAt, sight.boot) = (life?.heardAt, life?.boot)
    let progress = core.drainView.progress(of: name)
    let blockers: [DrainBlocker] = progress.blockers
    sight.drainError = core.drainView.error(of: name)
    sight.hasClients = blockers.contains { $0.connections > 0 }
    sight.blocker = blockers.first?.text
    if !isCore, let isolation = core.isolation { sight.blocker = isolation }
    // The other servers of a pool may have failed since the drain was admitted.
    if target.phase == .draining, sight.blocker == nil, let balancer = plan.balancer,
      let status = controls.view.balancer
    {
      let losses = PoolLoss.losses(
        of: name, balancer, status, intents: intents, drains: allDrains, isDrained: true)
      sight.isNeeded = losses.contains { $0.isOutage && !$0.missing.isEmpty }
    }
    sight.health.demandChecks(by: progress, excused: excusedServers(of: name))
    if target.phase == .undraining { sight.idleCause = idleCause(of: name) }
    guard isCore else { return sight }
    sight.health.ailment = ailment(ofMember: name) ?? sight.health.ailment
    sight.health.settling = (plan.cluster.longestLease ?? .zero) * 2
    if bindsOfVIPs?.isEmpty == false, plan.cluster.members.count > 1 {
      sight.health.settling = max(sight.health.settling, ListenerProbe.firstVerdict)
    }
    addVIPs(of: target, to: &sight)
    // Another voter may have failed since the drain was admitted.
    do { try keepMajority(without: name) } catch { sight.blocker = "\(error)" }
    return sight
  }

  private func addVIPs(of target: RollingTarget, to sight: inout RollingSight) {
    let drain: DrainIntent? = allDrains[target.name]
    for vip in electedVIPs {
      let placement: Placement = placement(of: vip)
      guard let own: Contender = placement[target.name] else { continue }
      if own.isEligible { sight.vips.append(vip.name) }
      sight.pathFaults.formUnion(own.grades.bad.intersection(.paths))
      let wasEligible: Bool = target.vips?.contains(vip.name) == true
      for (index, requirement) in vip.requires.enumerated() where wasEligible || drain?.demands(requirement) == true {
        let isFailing: Bool = own.isGraded && own.grades.bad.contains(.requirement(index))
        sight.health.demand(requirement, of: vip.name, isFailing: isFailing)
      }
      // The run may have removed the VIP from that node's file.
      guard wasEligible, own.isGraded else { continue }
      if target.phase == .undraining, !own.isEligible, sight.idleCause == nil {
        sight.idleCause = "for VIP \(vip.name), it \(own.predicate(.requirements, requires: vip.requires))"
      }
      let passedElsewhere: Checks = Checks(placement.contenders.map(\.grades.good)).intersection(.paths)
      if let fault = own.grades.bad.intersection(passedElsewhere).subtracting(target.pathFaults ?? []).pathFault {
        sight.health.ailment = sight.health.ailment ?? "for VIP \(vip.name), it \(fault.predicate)"
      }
      if !passedElsewhere.isSubset(of: .link) {
        sight.health.settling = max(sight.health.settling, Self.pathDetectionTime)
      }
    }
  }

  private static let pathDetectionTime: TimeSpan = .seconds(7)

  /// Those in maintenance, and those that lack the role which their pool's check selects.
  private func excusedServers(of node: NodeName) -> Set<ServerName> {
    let pools: [PoolConfiguration] = plan.balancer?.pools ?? []
    var excused: Set<ServerName> = Set(intents.servers(in: pools).filter { $0.value == .maint }.keys)
    for status in controls.view.balancer?.pools ?? [] {
      guard let pool: PoolConfiguration = pools.first(where: { $0.name == status.name }) else { continue }
      for server in pool.servers where server.member == node && pool.excuses(server.name, in: status) {
        excused.insert(ServerName(pool: pool.name, server: server.name))
      }
    }
    return excused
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
