// Every history of three ballots on five nodes: whoever answers a round, whatever list the configurations want, whoever accepts
// the proposal. Ballots are gone through in their order, because a node that answers one accepts nothing lower afterwards.

import Primitives
import Quorum
import Testing

/// The documents that led to one, the first of the cluster first.
private typealias Chain = [VotersDocument]

private struct DocumentState: Hashable {
  struct Disk: Hashable {
    var accepted: AcceptedDocument?
    var chain: Chain = []
  }
  var disks: [Disk]
  /// The longest chain that was ever chosen.
  var chosen: Chain
}

private struct DocumentSearch {
  static let voters = (0..<5).map { Voter(name: NodeName("n\($0)")!, folder: UInt64($0 + 1)) }
  static let lists = [[0, 1, 2], [0, 1, 3], [2, 3, 4]].map { $0.map { voters[$0] } }
  static let subsets = (1..<32).map { set in (0..<5).filter { set >> $0 & 1 == 1 } }

  let faults: QuorumFaults
  private(set) var states = 0

  init(faults: QuorumFaults) { self.faults = faults }

  /// True if two chosen documents can be on different branches.
  mutating func branches(ballots: Int) -> Bool {
    let first = VotersDocument(settled: Self.lists[0])
    let accepted = AcceptedDocument(ballot: Ballot(counter: 1), document: first)
    let disks = (0..<5).map { $0 < 3 ? DocumentState.Disk(accepted: accepted, chain: [first]) : DocumentState.Disk() }
    var front: Set<DocumentState> = [DocumentState(disks: disks, chosen: [first])]
    for counter in 2..<(2 + ballots) {
      let ballot = Ballot(counter: UInt32(counter))
      var next: Set<DocumentState> = []
      for state in front {
        for (proposal, chain) in proposals(state, ballot) {
          for accepting in Self.subsets {
            var after = state
            for node in accepting { after.disks[node] = .init(accepted: proposal, chain: chain) }
            if proposal.document.isQuorum({ voter in accepting.contains { Self.voters[$0] == voter } }) {
              let common = min(chain.count, state.chosen.count)
              if chain[..<common] != state.chosen[..<common] { return true }
              if chain.count > common { after.chosen = chain }
            }
            // Nothing follows the last ballot.
            if counter < 1 + ballots { next.insert(after) }
          }
        }
      }
      states += next.count
      front = next
    }
    return false
  }

  /// All proposals that a round under the ballot may make, by everybody who may answer it.
  private func proposals(_ state: DocumentState, _ ballot: Ballot) -> [AcceptedDocument: Chain] {
    var proposals: [AcceptedDocument: Chain] = [:]
    for answering in Self.subsets {
      let disks = answering.map { state.disks[$0] }
      guard let newest = disks.max(by: { $0.accepted?.ballot ?? .none < $1.accepted?.ballot ?? .none }) else {
        continue
      }
      for wanted in Self.lists {
        var round = DocumentRound(ballot: ballot, faults: faults)
        for node in answering {
          round.handle(
            DocumentAnswer(
              voter: Self.voters[node], accepted: state.disks[node].accepted, wanted: wanted.map(\.name)))
        }
        var decision = round.decide(now: Instant(nanoseconds: 0))
        if case .waitUntil(let end) = decision { decision = round.decide(now: end) }
        guard case .propose(let proposal) = decision else { continue }
        let isRepeated = proposal.document == newest.accepted?.document
        proposals[proposal] = isRepeated ? newest.chain : newest.chain + [proposal.document]
      }
    }
    return proposals
  }
}

@Suite struct DocumentHistoryTests {
  @Test func chosenDocumentsFormOneChain() {
    var search = DocumentSearch(faults: [])
    let branches = search.branches(ballots: 3)
    #expect(!branches)
    #expect(search.states > 1_000, "\(search.states) states")
  }

  @Test func aSuccessorOfADocumentThatWasNotChosenBranches() {
    var search = DocumentSearch(faults: .successorOfUnchosen)
    let branches = search.branches(ballots: 3)
    #expect(branches)
  }
}
