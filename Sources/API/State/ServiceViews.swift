// Stateful services as operators see them: what the nodes say of their parts, put together with the configuration, and what the
// verdict makes of it. Values in, values out.

package import Control
package import Primitives
internal import Services
internal import Settings

/// The nodes' latest reports on their part in each service.
package struct ServiceViews: Equatable, Sendable {
  package var byNode: [NodeName: [ServiceView]]
  /// How long no node has been known to lead, by service.
  package var leaderless: [String: TimeSpan]

  package init(_ byNode: [NodeName: [ServiceView]] = [:], leaderless: [String: TimeSpan] = [:]) {
    self.byNode = byNode
    self.leaderless = leaderless
  }

  package subscript(node: NodeName, service: String) -> ServiceView? {
    byNode[node]?.first { $0.name == service }
  }

  /// The node that serves clients. Of two, one has not said yet that it ended: the newer term counts.
  package func leader(of service: String) -> NodeName? { node(in: .leading, service) }

  func node(in phase: ServiceView.Phase, _ service: String) -> NodeName? {
    byNode.compactMap { node, views -> (node: NodeName, term: Term?)? in
      guard let view = views.first(where: { $0.name == service && $0.phase == phase }) else { return nil }
      return (node, view.term.flatMap { Term($0) })
    }.max { one, other in
      guard let (first, second) = one.term.flatMap({ term in other.term.map { (term, $0) } }) else {
        return one.term == nil && other.term != nil
      }
      return first < second
    }?.node
  }

  /// The node that led last, as far as any node knows.
  func registeredLeader(of service: String) -> NodeName? {
    byNode.values.compactMap { views in views.first { $0.name == service && $0.term != nil } }
      .max { ($0.term.flatMap { Term($0) }?.counter ?? 0) < ($1.term.flatMap { Term($0) }?.counter ?? 0) }?.leader
  }

  /// The newest term that any node knows.
  func term(of service: String) -> Term? {
    byNode.values.compactMap { views in
      views.first { $0.name == service }?.term.flatMap { Term($0) }
    }.max()
  }
}

extension APISources {
  package var services: [APIService] { configuration.services.map(service) }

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
    if leading == nil, let span = serviceViews.leaderless[name] { since = now.unixNanoseconds - span.nanoseconds }
    return APIService(
      name: name, leader: leader?.text, term: serviceViews.term(of: name)?.counter,
      leaseMilliseconds: Self.milliseconds(service.lease), state: state, kind: service.kind.rawValue, vip: service.vip,
      since: since > 0 ? APITime(unixNanoseconds: since) : nil, paused: isPaused,
      acknowledgements: service.hasCopies ? registered?.acknowledgements : nil,
      members: (configuration.cluster?.members ?? []).filter { $0.role != .observer }.map { member in
        part(of: member, in: service, leader, leading, copies: service.hasCopies ? registered?.copies ?? [] : nil)
      })
  }

  private func part(
    of member: MemberConfiguration, in service: ServiceConfiguration, _ leader: NodeName?, _ leading: ServiceView?,
    copies: [NodeName]?
  ) -> APIServiceMember {
    let name = member.name
    if member.role == .witness { return APIServiceMember(name: name.text, role: "witness", reason: "votes only") }
    let counts = copies?.contains(name)
    guard let view = serviceViews[name, service.name] else {
      let isDead = view.elector?.members.contains { $0.name == name && $0.state == .dead } ?? false
      return APIServiceMember(
        name: name.text, role: "unknown", counts: counts, reason: isDead ? "not heard" : "no word from its agent yet")
    }
    let isLeader = name == leader
    var behind: UInt64?
    // Both looked at their position at another moment: a follower may seem to be ahead.
    if service.kind == .postgresql, !isLeader, let first = leading?.position, let own = view.position {
      behind = first > own ? first - own : 0
    }
    return APIServiceMember(
      name: name.text, role: isLeader ? "leader" : role(view, service),
      counts: counts, fit: view.isFit, streaming: isLeader ? nil : view.isStreaming,
      position: service.hasCopies ? view.position : nil,
      behindBytes: behind, reason: isLeader ? view.reason : reason(view, counts: counts, hasLeader: leader != nil))
  }

  private func role(_ view: ServiceView, _ service: ServiceConfiguration) -> String {
    switch view.role {
    case .leader: "fenced"
    case .follower where !service.hasCopies: "standby"
    default: view.role.rawValue
    }
  }

  private func reason(_ view: ServiceView, counts: Bool?, hasLeader: Bool) -> String {
    var reasons = view.reason.isEmpty ? [] : [view.reason]
    if let hook = view.hook, hook != "check" { reasons.append("\(hook) runs") }
    if !reasons.isEmpty { return reasons.joined(separator: "; ") }
    if !view.isFit { return "not fit to lead" }
    if hasLeader, counts == false { return "its copy does not count yet" }
    return hasLeader ? "could take over" : "waits for the lease"
  }
}

// MARK: The verdict

extension Verdict {
  static func judgeServices(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    for (service, configured) in zip(sources.services, sources.configuration.services) {
      guard !sources.serviceViews.byNode.isEmpty else {
        degraded.append("nothing is known of service \(service.name) yet")
        continue
      }
      guard service.leader != nil else {
        critical.append(vacancy(of: service, configured, sources))
        continue
      }
      if service.paused {
        degraded.append(
          "service \(service.name) is paused: nobody takes over (afloat resume \(service.name) ends that)")
      }
      degraded += copies(of: service, configured, sources)
    }
  }

  /// `service db has no leader for 12 s (n1: has to hear 1 more of the copies on n2, n3; n2: not heard)`.
  private static func vacancy(of service: APIService, _ configured: ServiceConfiguration, _ sources: APISources)
    -> String
  {
    let span = sources.serviceViews.leaderless[service.name].map { " for \(ago(APISources.milliseconds($0)))" } ?? ""
    if service.state == "promoting", let node = sources.serviceViews.node(in: .promoting, service.name) {
      return "service \(service.name) has no leader\(span): \(node) takes over\(aside(node.text, service, sources))"
    }
    var causes = service.members.filter { $0.role != "witness" }.map { "\($0.name): \($0.reason)" }
    if !configured.isAutomatic { causes.insert("failover is manual: afloat move \(service.name) NODE", at: 0) }
    if service.paused { causes.insert("paused until afloat resume \(service.name)", at: 0) }
    return "service \(service.name) has no leader\(span) (\(causes.joined(separator: "; ")))"
  }

  /// The node's own reason in brackets, if it gives one.
  private static func aside(_ node: String?, _ service: APIService, _ sources: APISources) -> String {
    let reason = node.flatMap { NodeName($0) }.flatMap { sources.serviceViews[$0, service.name] }?.reason ?? ""
    return reason.isEmpty ? "" : " (\(reason))"
  }

  /// Faults that would matter at the next failure: missing copies, and members that could not lead.
  private static func copies(
    of service: APIService, _ configured: ServiceConfiguration, _ sources: APISources
  ) -> [String] {
    var faults: [String] = []
    let databases = sources.configuration.cluster?.leaders.count ?? 0
    let wanted = configured.synchronous ?? databases / 2
    if configured.hasCopies, let have = service.acknowledgements, have < wanted {
      let copies = have == 0 ? "no other copy" : have == 1 ? "1 other copy" : "\(have) other copies"
      faults.append(
        "service \(service.name): \(copies) has each write before it is acknowledged, instead of \(wanted)"
          + aside(service.leader, service, sources))
    }
    for member in service.members where member.fit == false && member.role != "leader" {
      faults.append("service \(service.name): \(member.name) could not lead (\(member.reason))")
    }
    return faults
  }
}
