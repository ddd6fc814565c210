// The conclusions that follow from the nodes' reports on their services.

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
  /// By service: the last leader's `connected`, while `ReplicaLags` still trusts it.
  package var recentLags: [String: [String: UInt64]] = [:]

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

  /// A message about a leader behind a cut link, which may keep its lease through the other voters.
  package func hiddenLeader(of service: String, from node: NodeName, alive: [NodeName]) -> String? {
    guard let last = registeredLeader(of: service), byNode[last] == nil, last != node, alive.contains(last) else {
      return nil
    }
    return
      "\(last) is alive and may still lead \(service), but \(node) cannot reach its agent (run afloat status on \(last))"
  }

  /// Whether the last leader's writes are on this replica too, by the newest record.
  func isSynchronous(_ node: String, in service: String) -> Bool {
    guard let term = term(of: service)?.description else { return false }
    return byNode.keys.compactMap { self[$0, service] }.contains {
      $0.term == term && $0.acknowledgements > 0 && $0.copies.contains { $0.text == node }
    }
  }

  /// Whether `node` leads or is about to, and lacks only a synchronous replica.
  func waitsForReplicas(_ node: NodeName, in service: String) -> Bool {
    guard primary(of: service) == node, let view: ServiceView = self[node, service], loss(in: service) == nil,
      ownWrites(in: service).isEmpty
    else { return false }
    return (view.acknowledgements > 0 || view.phase == .promoting)
      && view.copies.allSatisfy { view.connected?[$0.text] == nil }
  }

  /// The leader of a service, also while it admits no client for lack of a replica.
  func primary(of service: String) -> NodeName? {
    leader(of: service) ?? node(in: .promoting, service).flatMap { self[$0, service]?.role == .leader ? $0 : nil }
  }

  func nodes(in service: String, where isMeant: (ServiceView) -> Bool) -> [NodeName] {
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
    return "service \(service): the data on \(leader) has reverted to an older state"
      + (witnesses.isEmpty ? "" : ", and lacks writes seen by \(witnesses)")
      + " (to choose whose data to keep, run afloat resume \(service) --from NODE --accept-loss)"
  }

  /// The message for a node with writes from outside the service's terms, with the operator's choice.
  func ownWrites(in service: String) -> [(node: NodeName, message: String)] {
    nodes(in: service) { $0.hasOwnWrites == true }.map { node in
      let message =
        "service \(service): \(node) has writes that were made outside Afloat's control, and the leader lacks them "
        + "(to discard them, run afloat service \(service) reinit \(node); to keep them and discard the leader's newer writes, "
        + "run afloat resume \(service) --from \(node) --accept-loss)"
      return (node, message)
    }
  }

  /// Whether the member belongs into a pool of replicas now. Without a leader, a running replica still serves a pool
  /// that has no limit.
  package func isReplica(_ node: NodeName, as wanted: ServiceServers) -> Bool {
    guard let view = self[node, wanted.service], view.role == .follower, view.isFit || view.isStreaming else {
      return false
    }
    let leader = leader(of: wanted.service)
    guard leader == nil ? view.phase == .following : view.isStreaming && node != leader else { return false }
    guard let limit = wanted.maxLag else { return true }
    guard let unreceived = unreceivedBytes(of: node, in: wanted.service) else { return false }
    // Each part is measured at one moment, so the age of a report does not count as lag.
    return (view.unreplayed ?? 0) + unreceived <= limit
  }

  /// Nil if that is unknown: the replica has no position, no leader has reported lately, or the leader does not list the replica.
  func unreceivedBytes(of node: NodeName, in service: String) -> UInt64? {
    guard self[node, service]?.position != nil else { return nil }
    return (reportedLags(in: service) ?? recentLags[service])?[node.text]
  }

  func reportedLags(in service: String) -> [String: UInt64]? {
    leader(of: service).flatMap { self[$0, service]?.connected }
  }

  /// The running replicas that the leader reaches, if no running replica can open a connection to its port. Clients then hardly can.
  package func replicasShutOut(in service: String) -> [NodeName] {
    guard let leader = leader(of: service) else { return [] }
    let replicas = nodes(in: service) { $0.role == .follower && $0.database != nil }
    let reached = replicas.filter { self[leader, service]?.database?.signInErrors[$0.text] == nil }
    return replicas.allSatisfy { self[$0, service]?.database?.closedPorts?.contains(leader.text) == true }
      ? reached : []
  }

  /// The leader's ports that a member finds closed, and that respond to no member.
  func closedPorts(of service: String) -> [UInt16] {
    guard let leader = leader(of: service) else { return [] }
    let results = byNode.keys.compactMap { self[$0, service]?.leaderPorts }.filter { $0.leader == leader }
    return Set(results.flatMap(\.closed)).subtracting(results.flatMap(\.responding)).sorted()
  }

  /// The members whose pool with `role: leader` does not lead to `leader`.
  func membersCutOff(from leader: NodeName, of service: String) -> [NodeName] {
    nodes(in: service) { $0.leaderPorts?.leader == leader && $0.leaderPorts?.isPoolCutOff == true }
  }

  /// The newest term that any node knows.
  func term(of service: String) -> Term? {
    byNode.values.compactMap { views in
      views.first { $0.name == service }?.term.flatMap { Term($0) }
    }.max()
  }
}
