// Voters change in two steps, and between them what the old voters know of a service's leader has to reach the new ones: else a majority
// of the new ones could forget who led last. Whoever is about to finish the change asks first and then tells.

package import Primitives
package import Quorum
package import Services

package struct RecordTransfer {
  /// Of the document that names both lists.
  let lists: VoterLists
  let ballot: Ballot
  /// The record that each voter has accepted, as it told after it knew of the document.
  private var known: [NodeName: StampedRecord?] = [:]
  private var kept: [NodeName: Stamp] = [:]

  package init(_ lists: VoterLists, _ ballot: Ballot) {
    self.lists = lists
    self.ballot = ballot
  }

  /// The newest of what a majority of the old voters knows; nil while too few have answered.
  private var newest: StampedRecord?? {
    guard lists.isMajorityOfOld(known.keys) else { return nil }
    return known.values.compactMap(\.self).max { $0.stamp < $1.stamp }
  }

  package mutating func hear(_ message: ServiceMessage, from node: NodeName) {
    switch message {
    case .known(let record): known[node] = .some(record)
    case .kept(let stamp): kept[node] = stamp
    default: break
    }
  }

  /// The next message to everybody; nil when the new voters know the record, or when there is none.
  package var question: ServiceMessage? {
    switch newest {
    case nil: .ask
    case .some(nil): nil
    case .some(.some(let record)):
      lists.isMajorityOfNew(kept.filter { $0.value >= record.stamp }.keys) ? nil : .keep(record)
    }
  }
}
