// One ballot of the voters' document, at the node that leads it. The rounds go on until the document is settled and is the one
// that the configurations want; any voter may finish what another began.
//
// Two things keep documents in one chain. A successor is proposed only from a document that is known to be chosen, which the
// answers prove when a quorum of it reports that very ballot. And answers count as a quorum of the document that they report,
// never of the one that the proposer wishes for.

package import Primitives

/// A node's answer to `prepare`, after it has promised the ballot on its disk.
package struct DocumentAnswer: Hashable, Codable, Sendable {
  package var voter: Voter
  package var accepted: AcceptedDocument?
  /// The voters and witnesses of its configuration.
  package var wanted: [NodeName]

  package init(voter: Voter, accepted: AcceptedDocument?, wanted: [NodeName]) {
    self.voter = voter
    self.accepted = accepted
    self.wanted = wanted.sorted()
  }
}

package struct DocumentRound: Sendable {
  package enum Decision: Hashable, Sendable {
    /// For more answers.
    case wait
    /// Leases that were granted under the old list run until then; ask again.
    case waitUntil(Instant)
    /// Send it to all as `accept`. Comes once; another round finds out whether it was chosen.
    case propose(AcceptedDocument)
    /// The document is settled, and nobody wants another one.
    case settled
  }

  package let ballot: Ballot
  private let faults: QuorumFaults
  private var answers: [DocumentAnswer] = []
  private var hasProposed = false
  /// The unsettled document that the answers proved to be chosen, and when.
  private var chosen: (document: AcceptedDocument, at: Instant)?

  package init(ballot: Ballot, faults: QuorumFaults = []) {
    self.ballot = ballot
    self.faults = faults
  }

  package mutating func handle(_ answer: DocumentAnswer) {
    guard !answers.contains(where: { $0.voter == answer.voter }) else { return }
    answers.append(answer)
  }

  /// - Parameter grantors: for each node that holds leases, the members that grant all of them. This only delays a change, so
  ///   safety does not depend on it.
  package mutating func decide(now: Instant, grantors: [[Voter]] = []) -> Decision {
    guard !hasProposed else { return .wait }
    let decision = next(now: now, grantors: grantors)
    if case .propose = decision { hasProposed = true }
    return decision
  }

  private mutating func next(now: Instant, grantors: [[Voter]]) -> Decision {
    guard let newest = answers.compactMap(\.accepted).max(by: { $0.ballot < $1.ballot }) else { return found() }
    let document = newest.document
    guard document.isQuorum({ voter in answers.contains { $0.voter == voter } }) else { return .wait }
    let isChosen = document.isQuorum { voter in answers.contains { $0.voter == voter && $0.accepted == newest } }
    guard isChosen || faults.contains(.successorOfUnchosen) else { return propose(document) }
    // A node that promised a ballot whose round has ended takes nothing older, and gets no lease without the document.
    let isEverywhere = answers.allSatisfy { $0.accepted == newest }
    guard document.isSettled else {
      if isChosen, !isEverywhere { return propose(document) }
      if chosen?.document != newest { chosen = (newest, now) }
      let end = (chosen?.at ?? now) + LeaseLimits.longestPromise
      if now < end, !faults.contains(.settlesAtOnce) { return .waitUntil(end) }
      return propose(VotersDocument(settled: document.new))
    }
    if let change = change(of: document, grantors: grantors) { return change }
    return isEverywhere ? .settled : propose(document)
  }

  private func propose(_ document: VotersDocument) -> Decision {
    .propose(AcceptedDocument(ballot: ballot, document: document))
  }

  /// The first document of a cluster: everybody is heard, nobody has one, and all configurations agree.
  private func found() -> Decision {
    guard let wanted = answers.first?.wanted, answers.allSatisfy({ $0.wanted == wanted }) else { return .wait }
    let voters = answers.map(\.voter).filter { wanted.contains($0.name) }
    guard Set(voters.map(\.name)).count == wanted.count, voters.count == wanted.count else { return .wait }
    return propose(VotersDocument(settled: voters))
  }

  /// Nil if nothing is to change. A configuration that only some nodes have yet changes nothing: a majority of those that vote
  /// now must want the list, and a majority of the list too.
  private func change(of document: VotersDocument, grantors: [[Voter]]) -> Decision? {
    for wanted in Set(answers.map(\.wanted)) {
      let agreeing = answers.filter { $0.wanted == wanted }.map(\.voter)
      guard let list = voters(wanted, known: document.new), list != document.new else { continue }
      guard VotersDocument.isMajority(of: document.new, agreeing.contains),
        VotersDocument.isMajority(of: list, agreeing.contains)
      else { continue }
      // A holder counts by both lists as soon as it accepts the change, and a voter that has just started grants nothing yet.
      guard grantors.allSatisfy({ VotersDocument.isMajority(of: list, $0.contains) }) else { continue }
      return propose(VotersDocument(old: document.new, new: list))
    }
    return nil
  }

  /// The wanted names with their folders: those that have answered, or as they were known. Nil while one is not known.
  private func voters(_ wanted: [NodeName], known: [Voter]) -> [Voter]? {
    var list: [Voter] = []
    for name in wanted {
      guard
        let voter = answers.first(where: { $0.voter.name == name })?.voter ?? known.first(where: { $0.name == name })
      else { return nil }
      list.append(voter)
    }
    return list.sorted()
  }
}
