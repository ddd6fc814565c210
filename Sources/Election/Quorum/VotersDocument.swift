// Whose votes count. The document holds two lists, so that the voters of a cluster can change while leases run: as long as they
// differ, a quorum is a majority of each.

package import Primitives

/// A member with the state folder that it votes from. A folder that was wiped has forgotten its promises: it is a new voter.
package struct Voter: Hashable, Comparable, Codable, Sendable {
  package var name: NodeName
  /// Random, drawn when the folder was made.
  package var folder: UInt64

  package init(name: NodeName, folder: UInt64) {
    self.name = name
    self.folder = folder
  }

  package static func < (left: Voter, right: Voter) -> Bool {
    left.name == right.name ? left.folder < right.folder : left.name < right.name
  }
}

/// Orders proposals. No two are equal: each voter persists a ballot before it uses it.
package struct Ballot: Hashable, Comparable, Codable, Sendable {
  /// Grows by `afloat recover` only.
  package var era: UInt32
  package var counter: UInt32
  /// `Voter.folder` of the proposer.
  package var proposer: UInt64

  package init(era: UInt32 = 0, counter: UInt32 = 0, proposer: UInt64 = 0) {
    self.era = era
    self.counter = counter
    self.proposer = proposer
  }

  package static let none = Ballot()
  /// Recoveries begin at this era since release 0.4.0. So a service's record that names no era is older than all of them.
  package static var firstRecordedEra: UInt32 { 1 << 16 }

  @inlinable package static func < (left: Ballot, right: Ballot) -> Bool {
    if left.era != right.era { return left.era < right.era }
    return left.counter == right.counter ? left.proposer < right.proposer : left.counter < right.counter
  }
}

package struct VotersDocument: Hashable, Codable, Sendable {
  /// Sorted, each voter once.
  package let old: [Voter]
  package let new: [Voter]

  package init(old: [Voter], new: [Voter]) {
    self.old = Set(old).sorted()
    self.new = Set(new).sorted()
  }

  package init(settled voters: [Voter]) { self.init(old: voters, new: voters) }

  package var isSettled: Bool { old == new }

  /// A majority of each list.
  package func isQuorum(_ belongs: (Voter) -> Bool) -> Bool {
    Self.isMajority(of: old, belongs) && Self.isMajority(of: new, belongs)
  }

  package static func isMajority(of list: [Voter], _ belongs: (Voter) -> Bool) -> Bool {
    2 * list.count(where: belongs) > list.count
  }

  /// The same for equal documents, on every node and in every version.
  package var digest: UInt64 {
    var hash = StableHash.mix(UInt64(old.count))
    for voter in old + new {
      hash = StableHash.combine(hash, StableHash.combine(StableHash.hash(voter.name.text), voter.folder))
    }
    return hash
  }
}

/// A document with the ballot under which it was accepted.
package struct AcceptedDocument: Hashable, Codable, Sendable {
  package var ballot: Ballot
  package var document: VotersDocument

  package init(ballot: Ballot, document: VotersDocument) {
    self.ballot = ballot
    self.document = document
  }

  package var mark: DocumentMark { DocumentMark(ballot: ballot, digest: document.digest) }
}

/// A document as lease requests name it.
package struct DocumentMark: Hashable, Sendable {
  package var ballot: Ballot
  package var digest: UInt64

  package init(ballot: Ballot, digest: UInt64) {
    self.ballot = ballot
    self.digest = digest
  }

  /// Of a node without a document.
  package static let none = DocumentMark(ballot: .none, digest: 0)
}

/// A node's standing as a voter, from its disk, as its agent tells its elector.
package struct VoterStanding: Hashable, Codable, Sendable {
  package var folder: UInt64
  /// The longest lease that the node may grant, or may have granted in an earlier life.
  package var longest: TimeSpan
  package var accepted: AcceptedDocument

  package init(folder: UInt64, longest: TimeSpan, accepted: AcceptedDocument) {
    self.folder = folder
    self.longest = longest
    self.accepted = accepted
  }
}
