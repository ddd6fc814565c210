// Whether a service's writes would all remain in the cluster without one of its members.

internal import APIModel
package import Primitives
internal import Services

extension ServiceViews {
  /// The nodes that may have writes which the leader lacks, by their present reports.
  /// Outside a pause, a second primary is demoted and compared at once.
  package func nodesAhead(in service: String) -> [NodeName] {
    byNode.keys.sorted().filter { node in
      guard let view = self[node, service] else { return false }
      return view.hasOwnWrites == true || view.knowsLostWrites == true || view.isPaused && isSecondPrimary(node, view)
    }
  }

  private func isSecondPrimary(_ node: NodeName, _ view: ServiceView) -> Bool {
    view.role == .leader && view.leader ?? node != node && view.holdsUserData != false
  }

  /// The reason why `node` may have the only copy of a write. Nil if the other nodes are known to have every write.
  package func loss(without node: NodeName, in service: String) -> String? {
    let own = self[node, service]
    if let own, isSecondPrimary(node, own) {
      return "\(node) runs as a primary beside the leader of \(service), and may have writes of its own"
    }
    let isSettled: Bool = own?.isStreaming == true || own?.phase == .leading
    let isRemembered: Bool = !isSettled && !nodes(in: service) { $0.nodesAhead?.contains(node) == true }.isEmpty
    if isRemembered || nodesAhead(in: service).contains(node) {
      return "\(node) has writes that the leader of \(service) lacks"
    }
    if own == nil, loss(in: service) != nil {
      return "the leader of \(service) has lost writes, and \(node) may have them"
    }
    var others = self
    others.byNode[node] = nil
    guard others.leader(of: service) == nil else { return nil }
    guard let term = term(of: service)?.description else {
      return own?.holdsUserData == false
        ? nil : "\(service) has had no leader yet, and \(node) may have writes that no other member has"
    }
    // Nodes may know different steps of the record, so each of them must allow it.
    let records = byNode.keys.sorted().compactMap { self[$0, service] }.filter { $0.term == term }
    return records.allSatisfy { !$0.copies.contains(node) || others.haveAllWrites(by: $0) }
      ? nil : "\(node) may have the only copy of acknowledged writes of \(service)"
  }

  /// The rule of an election: the last leader has every acknowledged write, and so has one of enough synchronous replicas.
  private func haveAllWrites(by record: ServiceView) -> Bool {
    let present = nodes(in: record.name) { $0.position != nil && $0.isRolledBack != true }
    if record.leader.map(present.contains) == true { return true }
    let replicas = record.copies.filter { $0 != record.leader }
    return replicas.count(where: present.contains) > replicas.count - record.acknowledgements
  }
}
