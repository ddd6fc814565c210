// Records of services on their way from the old voters to the new ones.

import Primitives
import Quorum
import Services
import ServicesFeature
import Testing

@Suite struct `Between two lists of voters` {
  private let nodes = (1...5).map { NodeName("n\($0)")! }

  private func record(_ counter: UInt64) -> StampedRecord {
    let term = Term(counter: counter, node: nodes[0])
    return StampedRecord(
      Stamp(term),
      ServiceRecord(leader: nodes[0], term: term, history: .withoutData(), copies: [nodes[0]], acknowledgements: 0))
  }

  /// n1 to n3 hand over to n3 to n5.
  private func transfer() -> RecordTransfer {
    RecordTransfer(VoterLists(old: Array(nodes[0...2]), new: Array(nodes[2...4])), Ballot(counter: 7))
  }

  @Test func `the newest record of the old ones reaches a majority of the new ones`() {
    var transfer = transfer()
    #expect(transfer.question == .ask)
    transfer.hear(.known(record(3)), from: nodes[1])
    transfer.hear(.known(nil), from: nodes[3])
    #expect(transfer.question == .ask, "one of the old ones is no majority")
    transfer.hear(.known(record(5)), from: nodes[2])
    #expect(transfer.question == .keep(record(5)))
    transfer.hear(.kept(record(3).stamp), from: nodes[3])
    transfer.hear(.kept(record(5).stamp), from: nodes[2])
    #expect(transfer.question == .keep(record(5)), "an older one does not count")
    transfer.hear(.kept(record(6).stamp), from: nodes[4])
    #expect(transfer.question == nil)
  }

  @Test func `nothing is told where nobody has ever led`() {
    var transfer = transfer()
    transfer.hear(.known(nil), from: nodes[0])
    transfer.hear(.known(nil), from: nodes[1])
    #expect(transfer.question == nil)
  }
}
