// Whether a service's writes would all remain in the cluster without one of its members.

internal import APIModel
package import Primitives
internal import Services

extension ServiceViews {
  /// The reason why `node` may have the only copy of a write. Nil if the other nodes are known to have every write.
  /// - Parameter hadMore: it has reported writes that the leader lacks, and has not followed a leader since.
  package func loss(without node: NodeName, in service: String, hadMore: Bool = false) -> String? {
    let own = self[node, service]
    if hadMore || own?.hasOwnWrites == true || own?.knowsLostWrites == true {
      return "\(node) has writes that the leader of \(service) lacks"
    }
    if own == nil, loss(in: service) != nil {
      return "the leader of \(service) has lost writes, and \(node) may have them"
    }
    if let own, own.role == .leader, own.leader ?? node != node, own.holdsUserData != false {
      return "\(node) runs as a primary beside the leader of \(service), and may have writes of its own"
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
