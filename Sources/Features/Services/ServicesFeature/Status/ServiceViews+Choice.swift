// The consequences of `resume --from NODE --accept-loss`: the writes that it gives up, and a node that would lose fewer.

package import APIModel
package import Primitives
package import Services

extension ServiceViews {
  /// The writes that are lost if the data of `chosen` counts.
  package func cost(of chosen: NodeName, in service: String) -> String {
    let own: ServiceView? = self[chosen, service]
    var details: [String] = byNode.keys.sorted().compactMap { node in
      guard let position: UInt64 = self[node, service]?.position, let end: UInt64 = own?.position, position > end else {
        return nil
      }
      return "\(node) is \(position - end) bytes ahead"
    }
    if details.isEmpty, waitsForReplicas(chosen, in: service) {
      return "until a replica streams, new writes are lost if \(chosen) is lost"
    }
    let last: NodeName? = registeredLeader(of: service)
    let holders: Set<NodeName> = Set(byNode.keys.flatMap { self[$0, service]?.copies ?? [] })
    details += holders.sorted().filter { $0 != chosen && self[$0, service]?.position == nil }.map {
      "\($0 == last ? "the last leader " : "")\($0) reports no position, and may be ahead"
    }
    return "writes that \(chosen) lacks are lost" + (details.isEmpty ? "" : " (\(details.joined(separator: "; ")))")
  }

  /// A node whose position `betterChoice` needs, and whose database is still starting or replaying.
  package func unknownPosition(for chosen: NodeName, among leaders: [NodeName], in service: String) -> NodeName? {
    guard let last: NodeName = registeredLeader(of: service), chosen != last,
      let own: ServiceView = self[chosen, service], !own.isPaused, own.hasOwnWrites != true
    else { return nil }
    let others: [NodeName] = leaders.filter { $0 != chosen }
    if own.position == nil, others.contains(where: { self[$0, service]?.position != nil }) { return chosen }
    return others.first { node in
      guard let view: ServiceView = self[node, service], view.position == nil else { return false }
      return view.role == .follower || view.hook == Hook.demote.words
    }
  }

  /// The healthy one of `leaders` that has all data of the replica `chosen`, and the most beyond it.
  /// Nil if `chosen` may have been set back on purpose, which an operator does during a pause, or if it reports no lineage.
  package func betterChoice(than chosen: NodeName, among leaders: [NodeName], in service: String) -> NodeName? {
    let last: NodeName? = registeredLeader(of: service)
    guard chosen != last, let own: ServiceView = self[chosen, service], own.role == .follower, !own.isPaused,
      own.hasOwnWrites != true, let part: History = own.history
    else { return nil }
    let better: [(node: NodeName, end: UInt64)] = leaders.compactMap { node in
      // The marks of a restored leader, and of data that was written by hand, do not tell the content.
      guard let other: ServiceView = self[node, service], other.isFit, other.hasOwnWrites != true,
        node != last || own.knowsLostWrites != true && other.isRolledBack != true,
        let whole: History = other.history, part.isPrefix(of: whole), whole.end > part.end
      else { return nil }
      return (node, whole.end)
    }
    return better.max { $0.end < $1.end }?.node
  }
}

extension ServiceView.Lineage {
  /// All reports of a member must fit one frame of the channel. A replica that is more terms behind compares with no other node.
  private static let maximumTermCount: Int = 8

  package init(_ history: History) {
    let stretches: ArraySlice<Stretch> = history.stretches.suffix(Self.maximumTermCount)
    self.init(
      identity: StableHash.hash(history.identity), terms: stretches.map { $0.term?.description ?? "" },
      starts: stretches.map(\.start))
  }
}

extension ServiceView {
  fileprivate var history: History? {
    guard let lineage, let position else { return nil }
    return History(
      identity: String(lineage.identity),
      stretches: zip(lineage.terms, lineage.starts).map { Stretch(term: Term($0), start: $1) }, end: position,
      applied: position - min(position, unreplayed ?? 0))
  }
}
