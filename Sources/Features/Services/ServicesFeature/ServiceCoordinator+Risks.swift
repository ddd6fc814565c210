// The services' share of the preflight.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Fitness
internal import Intents
internal import Primitives
internal import Settings

extension ServiceCoordinator {
  func risks(of change: ProposedChange) async -> [Risk] {
    switch change {
    case .load(let reload): await risks(ofLoading: reload)
    case .departure(let node): strictRisks(without: node) + handoverRisks(from: node) + lastReplicaRisks(node)
    case .removal(let node, let afterDrain): losses(without: node, afterDrain: afterDrain)
    default: []
    }
  }

  func risks(ofMoving service: ServiceConfiguration, to target: NodeName, _ sources: APISources) throws -> [Risk] {
    let (name, leaders): (String, [NodeName]) = (service.name, sources.configuration.leaders(of: service))
    guard leaders.contains(target) else {
      throw Refusal(
        .conflict, "\(target) cannot lead \(name) (possible leaders: \(leaders.map(\.text).joined(separator: ", ")))")
    }
    let leader: NodeName? = try leader(handingOver: name, to: target)
    var risks: [Risk?] = [leader.map { _ in Risk(.connectionsReset, "clients of \(name) will have to reconnect") }]
    if let vip: String = service.vip, leader != nil, sources.shown.reach[vip]?.confirmed == true {
      let failing: Condition? = sources.conditions.first {
        [.cloudFailing, .bgpFailing].contains($0.code) && $0.subject == .vip(vip) && $0.nodes.contains(target.text)
      }
      risks.append(failing.map { Risk(.successorCutOff, "\(name) would lose its clients, because \($0.message)") })
    }
    risks.append(reach(of: name)?.risk(ofMoving: name, from: leader, to: target.text))
    risks.append(outage(of: name, afterMoveTo: target.text).map { Risk(.siteWorse, $0) })
    var lacks: [String] = sources.shown.services.first { $0.name == name }?.slotsLost(byMoveTo: target.text) ?? []
    let site: String? = plan.cluster.members.first { $0.name == target }?.site
    lacks += (sources.shown.dns?.names ?? []).filter { $0.follows == name }.compactMap { one in
      one.candidates.first { $0.site == site }.flatMap(one.trouble)
    }.prefix(1)
    if site != nil,
      let cause: String = ServicePools.override(on: target, of: name, in: plan.balancer?.pools ?? [], intents)
    {
      lacks.append(cause)
    }
    return risks.compactMap(\.self) + lacks.map { Risk(.leaderLacks, $0) }
  }

  private func risks(ofLoading reload: Reload) async -> [Risk] {
    let unreachable: [NodeName] = members.filter { !$0.alive }.map(\.name)
    var risks: [Risk] = [RenamedServices.risk(from: reload.before, to: reload.configuration, unreachable: unreachable)]
      .compactMap(\.self)
    // A member that was away has missed both steps of a rename. The new service waits here until the old one has ended.
    let isCatchingUp: Bool = (controls.view.elector?.members ?? []).contains {
      $0.name != plan.node && $0.state != .dead && $0.configurationDigest == reload.configuration.digest
    }
    if !isCatchingUp { risks += RenamedServices.risks(from: roster.lists.all, to: reload.configuration.services) }
    risks += reload.before.services.filter { old in !reload.configuration.services.contains { $0.name == old.name } }
      .compactMap(risk(ofRemoving:))
    for old in reload.before.services where old.hasCopies {
      guard let vip: String = old.vip, reload.configuration.vips.contains(where: { $0.name == vip }),
        !reload.configuration.services.contains(where: { $0.vip == vip })
      else { continue }
      risks.append(
        Risk(
          .vipLosesService,
          "the VIP \(vip) no longer follows the leader of \(old.name), and may move to a read-only replica",
          remedy: "remove the VIP too, or give it `requires` that only the primary meets"))
    }
    guard let elector: ElectorConfiguration = reload.plan.elector, elector.isVoter else { return risks }
    for service in reload.configuration.services where !reload.before.services.contains(service) {
      let old: ServiceConfiguration? = reload.before.services.first { $0.name == service.name }
      let failing: RiskKind = old != nil && intents.pauses[service.name] == nil ? .serviceBroken : .serviceUnready
      let found: [Risk] = await withCheckedContinuation { done in
        DispatchQueue.global().async {
          done.resume(returning: service.kind.traits.risks(of: service, since: old, failing: failing, elector))
        }
      }
      risks += found.map { Risk($0.kind, "service \(service.name): \($0.cause)", remedy: $0.remedy) }
    }
    return risks
  }

  /// Only the registered leader may go on without a fence, and a pause demotes no other node.
  private func risk(ofRemoving service: ServiceConfiguration) -> Risk? {
    let running: [NodeName: ServiceView] = reportedViews(of: service.name).filter { $1.role == .leader }
    guard intents.pauses[service.name] != nil,
      let other: NodeName = running.filter({ $1.leader != nil && $1.leader != $0 }).keys.min()
    else { return nil }
    return Risk(
      .serviceBroken,
      "the paused service \(service.name) runs on \(other), which is not its leader, so its ports would stay blocked there",
      remedy: service.hasCopies
        ? "first stop it there, or run afloat resume \(service.name) --from \(other) --accept-loss"
        : "first run afloat resume \(service.name), and then afloat move \(service.name) \(other)")
  }

  private func losses(without member: NodeName, afterDrain: Bool) -> [Risk] {
    guard plan.cluster.members.contains(where: { $0.name == member && $0.role == .voter }) else { return [] }
    let views: ServiceViews = views
    return plan.services.filter { $0.hasCopies && !(afterDrain && views.leader(of: $0.name) == member) }
      .compactMap { views.loss(without: member, in: $0.name) }
      .map {
        Risk(
          .writesLost, $0, remedy: "keep its disk, and see afloat services for the next step",
          price: "those writes are lost")
      }
  }

  private func strictRisks(without node: NodeName) -> [Risk] {
    let views: ServiceViews = views
    let databases: Int = plan.cluster.members.count { $0.role == .voter }
    return plan.services.compactMap { service in
      let barred: [NodeName] = service.postgresql.neverPromoted
      let delayed: [NodeName] = views.nodes(in: service.name) { $0.database?.delaysReplay == true }
      guard service.keepsReplica(of: databases - delayed.count { !barred.contains($0) }) else { return nil }
      // A delayed replica would not stream from a successor.
      let useless: [NodeName] = barred + (views.leader(of: service.name) == node ? delayed : [])
      let healthy: [NodeName] = views.nodes(in: service.name) { $0.isFit }.filter { !useless.contains($0) }
      guard healthy.contains(node), healthy.count(where: { $0 != node && intents.drains[$0] == nil }) < 2 else {
        return nil
      }
      let mode: String = service.postgresql.strict == true ? "has `strict: yes`" : "is strict by default"
      let setting: String = service.kind == .postgresql ? ", or set `strict: no` to allow unreplicated writes" : ""
      return Risk(
        .noMajority, "service \(service.name) \(mode), and would have no synchronous replica without \(node)",
        remedy: "bring another replica back first\(setting)", price: "commits block while \(node) is off")
    }
  }

  private func lastReplicaRisks(_ node: NodeName) -> [Risk] {
    let views: ServiceViews = views
    return plan.services.filter(\.hasCopies).compactMap { service in
      guard let leader: NodeName = views.leader(of: service.name),
        let copies: [NodeName] = views[leader, service.name]?.copies,
        copies.contains(node), copies.count > 1, copies.count(where: { $0 != node && intents.drains[$0] == nil }) < 2
      else { return nil }
      let state: String = leader == node ? "will be" : "is"
      return Risk(
        .leaderLacks,
        "\(node) \(state) the last synchronous replica of \(service.name): a failover needs a running one"
          + (service.isAutomatic ? ", which then takes over despite its drain" : ""))
    }
  }

  private func handoverRisks(from node: NodeName) -> [Risk] {
    let reports: [NodeName: NodeReport] = freshReports
    return (reports[node]?.services ?? []).compactMap { service in
      let barred: [NodeName] = plan.services.first { $0.name == service.name }?.postgresql.neverPromoted ?? []
      let heirs: [NodeName] = reports.keys.filter { $0 != node && intents.drains[$0] == nil && !barred.contains($0) }
        .sorted()
      if let cause: String = service.outage(afterHandoverTo: heirs.flatMap { reports[$0]?.services ?? [] }) {
        return Risk(.siteWorse, cause)
      }
      if let cause: String = lostClients(of: service.name, after: node, to: heirs) {
        return Risk(.successorCutOff, cause)
      }
      return service.phase == .leading
        ? Risk(.connectionsReset, "clients of \(service.name) will have to reconnect") : nil
    }
  }

  /// Set if `leader` beats every voter that could follow it.
  private func lostClients(of service: String, after leader: NodeName, to heirs: [NodeName]) -> String? {
    guard let found: ServiceConfiguration = plan.services.first(where: { $0.name == service }) else { return nil }
    let holder: NodeName? = controls.view.elector?.vips.first { $0.name == found.vip }?.holder
    guard leader == (found.vip == nil ? self.leader(of: service) : holder)
    else { return nil }
    let grades: [NodeName: Grades] = self.grades(for: found)
    let voters: [NodeName] = plan.cluster.members.filter { $0.role == .voter && heirs.contains($0.name) }.map(\.name)
    guard voters.allSatisfy({ ServiceFitness.beats(grades[leader] ?? Grades(), grades[$0] ?? Grades()) }),
      let first: NodeName = voters.first, let fault = grades[first]?.bad.serviceFault
    else { return nil }
    return "service \(service) would lose its clients, because \(first) \(fault.predicate)"
  }

}

extension ServiceView {
  /// This view is the leader's.
  func requireSynchronous(_ node: NodeName) throws(Refusal) {
    guard copies.count > 1, !copies.contains(node) else { return }
    // A replica that the leader cannot log in to stops being synchronous some seconds later.
    let cause: String? = database?.signInErrors[node.text].map {
      ": \(leader?.text ?? "the leader") cannot log in to the database on \(node): \($0)"
    }
    throw Refusal(
      .conflict,
      "\(node) is not a synchronous replica now, so it cannot take over"
        + (cause ?? " (run `afloat services \(name)` to see why)"))
  }
}
