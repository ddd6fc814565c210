// Stateful services as operators see them: what the nodes say of their parts, put together with the configuration.
// Values in, values out.

package import APIModel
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

  /// Whether the last leader's writes are on this replica too, by the newest record.
  func isSynchronous(_ node: String, in service: String) -> Bool {
    guard let term = term(of: service)?.description else { return false }
    return byNode.keys.compactMap { self[$0, service] }.contains {
      $0.term == term && $0.acknowledgements > 0 && $0.copies.contains { $0.text == node }
    }
  }

  /// The leader of a service, also while it admits no client for lack of a replica.
  func primary(of service: String) -> NodeName? {
    leader(of: service) ?? node(in: .promoting, service).flatMap { self[$0, service]?.role == .leader ? $0 : nil }
  }

  private func nodes(in service: String, where isMeant: (ServiceView) -> Bool) -> [NodeName] {
    byNode.keys.filter { self[$0, service].map(isMeant) ?? false }.sorted()
  }

  /// The last leader, if its data is older than writes that it acknowledged.
  func rolledBackLeader(of service: String) -> NodeName? {
    nodes(in: service) { $0.isRolledBack == true }.first { $0 == registeredLeader(of: service) }
  }

  /// The message for a leader that has lost writes, with the operator's choice.
  func loss(in service: String) -> String? {
    let witnesses = nodes(in: service) { $0.knowsLostWrites == true }.map(\.text).joined(separator: ", ")
    guard let leader = registeredLeader(of: service), !witnesses.isEmpty || rolledBackLeader(of: service) != nil else {
      return nil
    }
    return "service \(service): the data on \(leader) went back in time"
      + (witnesses.isEmpty ? "" : ", and lacks writes that are known on \(witnesses)")
      + " (afloat resume \(service) --from NODE --accept-loss chooses the data that counts)"
  }

  /// The data that goes when `chosen` counts.
  func cost(of chosen: String, in service: String) -> String {
    let own = NodeName(chosen).flatMap { self[$0, service] }?.position ?? 0
    let ahead = byNode.keys.sorted().compactMap { node in
      self[node, service]?.position.flatMap { $0 > own ? "\(node) is \($0 - own) bytes ahead" : nil }
    }
    return "writes that \(chosen) lacks are lost" + (ahead.isEmpty ? "" : " (\(ahead.joined(separator: ", ")))")
  }

  /// Whether the member belongs into a pool of replicas now. Without a leader, a running replica still serves reads.
  package func isReplica(_ node: NodeName, as wanted: ServiceServers) -> Bool {
    guard let view = self[node, wanted.service], view.role == .follower, view.isFit || view.isStreaming else {
      return false
    }
    let leader = leader(of: wanted.service)
    guard leader == nil ? view.phase == .following : view.isStreaming && node != leader else { return false }
    guard let limit = wanted.maxLag else { return true }
    // The leader does not list a replica that is still catching up.
    let connected = leader.flatMap { self[$0, wanted.service]?.connected }
    guard view.position != nil, let unreceived = connected.map({ $0[node.text] }) ?? 0 else { return false }
    // Each part is measured at one moment, so the age of a report does not count as lag.
    return (view.unreplayed ?? 0) + unreceived <= limit
  }

  /// The running replicas that the leader reaches, if no running replica can open a connection to its port. Clients then hardly can.
  package func replicasShutOut(in service: String) -> [NodeName] {
    guard let leader = leader(of: service) else { return [] }
    let replicas = nodes(in: service) { $0.role == .follower && $0.database != nil }
    let reached = replicas.filter { self[leader, service]?.database?.signInErrors[$0.text] == nil }
    return replicas.allSatisfy { self[$0, service]?.database?.closedPorts?.contains(leader.text) == true }
      ? reached : []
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
    var shown = APIService(
      name: name, leader: leader?.text, term: serviceViews.term(of: name)?.counter,
      leaseMilliseconds: Self.milliseconds(service.lease), state: state, kind: service.kind.rawValue, vip: service.vip,
      since: since > 0 ? APITime(unixNanoseconds: since) : nil, paused: isPaused,
      acknowledgements: service.hasCopies ? registered?.acknowledgements : nil,
      members: (configuration.cluster?.members ?? []).filter { $0.role != .observer }.map { member in
        part(of: member, in: service, leader, leading, copies: service.hasCopies ? registered?.copies ?? [] : nil)
      })
    for (index, member) in shown.members.enumerated() {
      guard let view = NodeName(member.name).flatMap({ serviceViews[$0, name] }), member.role != "witness" else {
        continue
      }
      if service.hasCopies, member.role != "leader" {
        shown.members[index].promptSuccessor = view.isDelayed != true && shown.slotsLost(byMoveTo: member.name).isEmpty
      }
      guard member.role != "leader" else { continue }
      shown.members[index].reason = reason(view, of: member, in: shown, service)
    }
    return shown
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
        name: name.text, role: "unknown", counts: counts,
        reason: isDead ? APIServiceMember.unreachable : "no word from its agent yet")
    }
    let isLeader = name == leader
    var behind: UInt64?
    // Both looked at their position at another moment: a follower may seem to be ahead.
    if service.kind == .postgresql, !isLeader, let first = leading?.position, let own = view.position {
      behind = first > own ? first - own : 0
    }
    var shown = APIServiceMember(
      name: name.text, role: isLeader ? "leader" : role(view, service),
      counts: counts, fit: view.isFit, streaming: isLeader ? nil : view.isStreaming,
      position: service.hasCopies ? view.position : nil,
      behindBytes: behind, reason: view.reason)
    (shown.database, shown.commandsDone, shown.commandError) = (view.database, view.commandsDone, view.commandError)
    shown.commandRuns = view.hook.map { $0 == "restart" || $0.hasPrefix("rebuild") } ?? false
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
    let percent = service.members.compactMap { $0.database?.copyProgress[member.name] }.first
    if let hook = view.hook, hook != "check" { reasons.append("\(hook) runs" + (percent.map { ", at \($0) %" } ?? "")) }
    if !reasons.isEmpty { return reasons.joined(separator: "; ") }
    if !view.isFit { return "not fit to lead" }
    if let leader = service.leader, configured.hasCopies, !view.isStreaming {
      return "it does not stream from \(leader)"
    }
    if configured.postgresql.neverPromoted.contains(where: { $0.text == member.name }) { return "it has promote: no" }
    guard service.leader != nil else {
      return member.counts == false ? "its data may lack acknowledged writes" : "waits for the lease"
    }
    return member.counts == false ? "its copy does not count yet" : "could take over"
  }
}
