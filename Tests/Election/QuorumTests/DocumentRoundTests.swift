// One round after the other of the voters' document, answer by answer.

import Primitives
import Quorum
import Testing

private let start = Instant(nanoseconds: 0)
private func voter(_ name: String, _ folder: UInt64 = 1) -> Voter { Voter(name: NodeName(name)!, folder: folder) }
private func names(_ list: [String]) -> [NodeName] { list.map { NodeName($0)! } }

/// Answers of nodes whose configurations list `wanted`.
private func decide(
  _ nodes: [Voter], accepted: AcceptedDocument?, wanted: [String], at now: Instant = start
) -> DocumentRound.Decision {
  var round = DocumentRound(ballot: Ballot(counter: 9))
  for node in nodes { round.handle(DocumentAnswer(voter: node, accepted: accepted, wanted: names(wanted))) }
  let first = round.decide(now: start)
  return now == start ? first : round.decide(now: now)
}

private func proposal(_ document: VotersDocument) -> DocumentRound.Decision {
  .propose(AcceptedDocument(ballot: Ballot(counter: 9), document: document))
}

@Suite struct DocumentRoundTests {
  private let abc = ["a", "b", "c"].map { voter($0) }
  private var settled: AcceptedDocument {
    AcceptedDocument(ballot: Ballot(counter: 1), document: VotersDocument(settled: abc))
  }

  @Test func aClusterStartsWhenEveryVoterIsHeard() {
    #expect(decide(Array(abc[..<2]), accepted: nil, wanted: ["a", "b", "c"]) == .wait)
    #expect(decide(abc, accepted: nil, wanted: ["a", "b", "c"]) == proposal(VotersDocument(settled: abc)))
  }

  @Test func aClusterDoesNotStartWhileConfigurationsDiffer() {
    var round = DocumentRound(ballot: Ballot(counter: 9))
    for (node, wanted) in zip(abc, [["a", "b", "c"], ["a", "b", "c"], ["b", "c"]]) {
      round.handle(DocumentAnswer(voter: node, accepted: nil, wanted: names(wanted)))
    }
    #expect(round.decide(now: start) == .wait)
  }

  @Test func aWipedFolderIsANewVoter() {
    let wiped = voter("c", 2)
    var round = DocumentRound(ballot: Ballot(counter: 9))
    for (node, accepted) in [(abc[0], settled), (abc[1], settled), (wiped, nil)] {
      round.handle(DocumentAnswer(voter: node, accepted: accepted, wanted: names(["a", "b", "c"])))
    }
    #expect(round.decide(now: start) == proposal(VotersDocument(old: abc, new: [abc[0], abc[1], wiped])))
  }

  @Test func aListThatOnlySomeConfigurationsHaveChangesNothing() {
    let four = abc + [voter("d")]
    var round = DocumentRound(ballot: Ballot(counter: 9))
    for (node, wanted) in zip(four, [["a", "b", "c", "d"], ["a", "b", "c"], ["a", "b", "c"], ["a", "b", "c", "d"]]) {
      round.handle(DocumentAnswer(voter: node, accepted: settled, wanted: names(wanted)))
    }
    #expect(round.decide(now: start) == .settled)
  }

  @Test func whoeverMissedTheDocumentGetsItUnderANewBallot() {
    var round = DocumentRound(ballot: Ballot(counter: 9))
    for (node, accepted) in zip(abc, [settled, settled, nil]) {
      round.handle(DocumentAnswer(voter: node, accepted: accepted, wanted: names(["a", "b", "c"])))
    }
    #expect(round.decide(now: start) == proposal(settled.document))
  }

  @Test func theOldListCountsUntilItsLeasesHaveEnded() {
    let change = VotersDocument(old: abc, new: Array(abc[..<2]))
    let accepted = AcceptedDocument(ballot: Ballot(counter: 2), document: change)
    let end = start + LeaseLimits.longestPromise
    #expect(decide(abc, accepted: accepted, wanted: ["a", "b"]) == .waitUntil(end))
    #expect(
      decide(abc, accepted: accepted, wanted: ["a", "b"], at: end)
        == proposal(VotersDocument(settled: Array(abc[..<2]))))
  }

  @Test func aNodeThatMissedAChangeGetsItBeforeTheWait() {
    let change = VotersDocument(old: abc, new: Array(abc[..<2]))
    let accepted = AcceptedDocument(ballot: Ballot(counter: 2), document: change)
    var round = DocumentRound(ballot: Ballot(counter: 9))
    for (node, known) in zip(abc, [accepted, accepted, settled]) {
      round.handle(DocumentAnswer(voter: node, accepted: known, wanted: names(["a", "b"])))
    }
    #expect(round.decide(now: start) == proposal(change))
  }

  @Test func aMinorityDecidesNothing() {
    #expect(decide([abc[0]], accepted: settled, wanted: ["a"]) == .wait)
  }

  @Test func anAcceptorKeepsItsPromises() {
    var acceptor = DocumentAcceptor()
    let ballot = acceptor.begin(proposer: 5)
    let repeated = acceptor.prepare(ballot)
    #expect(!repeated)
    let higher = acceptor.prepare(Ballot(counter: ballot.counter, proposer: 6))
    let late = acceptor.accept(AcceptedDocument(ballot: ballot, document: settled.document))
    #expect(higher && !late)
  }
}
