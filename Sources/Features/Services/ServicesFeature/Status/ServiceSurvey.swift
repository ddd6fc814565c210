// Stateful services as operators see them: the nodes' reports, put together with the configuration. Values in, values out.

internal import APIModel
package import AgentKit
internal import Control
internal import Fitness
internal import Primitives
internal import Services
internal import Settings

package struct ServiceSurvey {
  let sources: APISources
  let serviceViews: ServiceViews

  /// Adds the services and their conditions.
  package static func add(_ views: ServiceViews, to sources: inout APISources) {
    sources.shown.services = sources.configuration.services.map(
      ServiceSurvey(sources: sources, serviceViews: views).service)
    sources.conditions += ServiceSurvey(sources: sources, serviceViews: views).conditions
  }

  func isDead(_ node: String) -> Bool {
    sources.view.elector?.members.contains { $0.name.text == node && $0.state == .dead } ?? false
  }

  private func service(_ service: ServiceConfiguration) -> APIService {
    let name = service.name
    let leader = serviceViews.leader(of: name)
    let leading = leader.flatMap { serviceViews[$0, name] }
    // The registered record is the same for all; the newest report of it counts.
    let registered =
      leading
      ?? serviceViews.byNode.values.compactMap { views in views.first { $0.name == name && $0.term != nil } }
      .max { ($0.term.flatMap { Term($0) }?.counter ?? 0) < ($1.term.flatMap { Term($0) }?.counter ?? 0) }
    let isPaused = serviceViews.byNode.values.contains { $0.contains { $0.name == name && $0.isPaused } }
    let state =
      if leading != nil { isPaused ? "paused" : "leading" } else {
        serviceViews.node(in: .promoting, name) == nil ? "no leader" : "promoting"
      }
    var since = leading?.sinceUnixNanoseconds ?? 0
    if since != 0, let leader, let ahead: TimeSpan = sources.clocksAhead[leader],
      abs(ahead.nanoseconds) >= ClockSkews.limit.nanoseconds
    {
      since -= ahead.roundedSeconds * 1_000_000_000
    }
    if leading == nil, let span = serviceViews.leaderless[name] {
      since = sources.now.unixNanoseconds - span.nanoseconds
    }
    var shown = APIService(
      name: name, leader: leader?.text, term: serviceViews.term(of: name)?.counter,
      leaseMilliseconds: APISources.milliseconds(sources.configuration.ownLease(of: service)), state: state,
      kind: service.kind.rawValue,
      vip: service.vip,
      since: since > 0 ? APITime(unixNanoseconds: since) : nil, paused: isPaused,
      acknowledgements: service.hasCopies ? registered?.acknowledgements : nil,
      members: (sources.configuration.cluster?.members ?? []).filter { $0.role != .observer }.map { member in
        part(of: member, in: service, leader, leading, copies: service.hasCopies ? registered?.copies ?? [] : nil)
      })
    for (index, member) in shown.members.enumerated() {
      guard let view = NodeName(member.name).flatMap({ serviceViews[$0, name] }), member.role != "witness" else {
        continue
      }
      if service.hasCopies, member.role != "leader" {
        let isPinned = service.isPinned(among: sources.configuration.cluster?.members ?? [])
        shown.members[index].promptSuccessor =
          !isPinned && view.isDelayed != true && shown.slotsLost(byMoveTo: member.name).isEmpty
      }
      guard member.role != "leader" else { continue }
      shown.members[index].reason = reason(view, of: member, in: shown, service)
    }
    shown.wasHandedOver = serviceViews.byNode.values.joined().contains { $0.name == name && $0.hasHandedOver == true }
    shown.placement = placement(of: service, shown)
    return shown
  }

  /// Among replicas, a successor that may lack a write passes the lease on.
  private func placement(of service: ServiceConfiguration, _ shown: APIService) -> APIPlacement {
    let members: [String: APIServiceMember] = shown.members.reduce(into: [:]) { $0[$1.name] = $1 }
    let contenders: [Contender] = sources.configuration.leaders(of: service).map { node in
      let member: APIServiceMember? = members[node.text]
      var one: Contender = Contender(
        node,
        priority: Preference.priority(
          vip: LeasedService.slotName(of: service.name), node: node, prefer: service.prefer),
        isHealthy: member?.fit == true && member?.counts != false && !service.postgresql.neverPromoted.contains(node))
      if sources.drains.contains(where: { $0.node == node.text }) {
        one.exclude(.drained, isLastResort: service.hasCopies && service.isAutomatic)
      }
      if isDead(node.text) { one.exclude(.unreachable) }
      return one
    }
    let leader: NodeName? = shown.leader.flatMap { NodeName($0) }
    return Placement(holder: leader, contenders, keepsMajority: sources.view.hasMajority(without: leader)).shown {
      one in
      one.reason == .ineligible
        ? members[one.name.text].map { $0.reason.isEmpty ? "it is no synchronous replica" : $0.reason } : nil
    }
  }

  private func part(
    of member: MemberConfiguration, in service: ServiceConfiguration, _ leader: NodeName?, _ leading: ServiceView?,
    copies: [NodeName]?
  ) -> APIServiceMember {
    let name = member.name
    if member.role == .witness { return APIServiceMember(name: name.text, role: "witness", reason: "votes only") }
    let counts = copies?.contains(name)
    guard let view = serviceViews[name, service.name] else {
      return APIServiceMember(
        name: name.text, role: "unknown", counts: counts,
        reason: isDead(name.text) ? "unreachable" : "its agent has not reported yet")
    }
    let isLeader = name == leader
    var behind: UInt64?
    // Both looked at their position at another moment: a follower may seem to be ahead.
    if service.kind.traits.countsBytes, !isLeader, let first = leading?.position, let own = view.position {
      behind = first > own ? first - own : 0
    }
    var shown = APIServiceMember(
      name: name.text, role: isLeader ? "leader" : role(view, service),
      counts: counts, fit: view.isFit, streaming: isLeader ? nil : view.isStreaming,
      position: service.hasCopies ? view.position : nil,
      behindBytes: behind, reason: view.reason)
    (shown.database, shown.commandsDone, shown.commandError) = (view.database, view.commandsDone, view.commandError)
    shown.commandRuns = view.runsCommand
    return shown
  }

  private func role(_ view: ServiceView, _ service: ServiceConfiguration) -> String {
    switch view.role {
    case .leader: "fenced"
    case .follower where !service.hasCopies: "standby"
    default: view.role.rawValue
    }
  }

  private func reason(
    _ view: ServiceView, of member: APIServiceMember, in service: APIService, _ configured: ServiceConfiguration
  ) -> String {
    var reasons = view.reason.isEmpty ? member.signInErrors(in: service) : [view.reason]
    let isDrained = sources.drains.contains { $0.node == member.name }
    let isLastResort: Bool = configured.hasCopies && configured.isAutomatic
    let drained: String =
      isLastResort
      ? "it is drained, and takes over only if no other member can"
      : "it cannot take over until you run afloat undrain \(member.name)"
    if isDrained, service.leader == nil, !isLastResort { reasons.insert(drained, at: 0) }
    let percent = service.members.compactMap { $0.database?.copyProgress[member.name] }.first
    if let hook = view.hook, hook != "check" {
      reasons.append("the hook '\(hook)' is running" + (percent.map { ", at \($0) %" } ?? ""))
    }
    if !reasons.isEmpty { return reasons.joined(separator: "; ") }
    if !view.isFit { return "it is not healthy" }
    if let leader = service.leader, configured.hasCopies, !view.isStreaming {
      return "it is not streaming from \(leader)"
    }
    if configured.postgresql.neverPromoted.contains(where: { $0.text == member.name }) {
      return "it is configured with `promote: no`"
    }
    guard service.leader != nil else {
      // Before its first term, a service has no synchronous replicas and no acknowledged writes.
      return member.counts == false && service.term != nil
        ? "its data may lack acknowledged writes" : "it is waiting for a majority to grant it the leader lease"
    }
    if member.counts == false { return "it is not a synchronous replica yet" }
    return isDrained ? drained : "could take over"
  }
}
