// One voter's promise and accepted version of the voters' document. Every change must be on the disk before the answer
// leaves: a voter that forgets a promise lets two documents win.

package struct DocumentAcceptor: Hashable, Codable, Sendable {
  /// Nothing lower is accepted any more.
  package private(set) var promised: Ballot
  package private(set) var accepted: AcceptedDocument?

  package init(promised: Ballot = .none, accepted: AcceptedDocument? = nil) {
    self.promised = promised
    self.accepted = accepted
  }

  /// A ballot that nobody has used, promised here at once. `above`: the highest that others are known to have promised.
  package mutating func begin(proposer: UInt64, above: Ballot = .none) -> Ballot {
    let highest = max(promised, above)
    promised = Ballot(era: highest.era, counter: highest.counter + 1, proposer: proposer)
    return promised
  }

  /// True: the answer may say `accepted`. False: something as high was promised.
  package mutating func prepare(_ ballot: Ballot) -> Bool {
    guard ballot > promised else { return false }
    promised = ballot
    return true
  }

  /// False if a higher ballot was promised.
  package mutating func accept(_ proposal: AcceptedDocument) -> Bool {
    guard proposal.ballot >= promised else { return false }
    promised = proposal.ballot
    accepted = proposal
    return true
  }
}
