// The choice of a leader, by the answers to a seal.

import Primitives
import Services
import Testing

@Suite struct `The winner of a lease` {
  private let setup = ServiceSetup(
    voters: VoterLists(["n1", "n2", "n3"].map(node)), databases: ["n1", "n2", "n3"].map(node))

  private func verdict(
    _ me: String, votes: [String] = ["n2", "n3"], _ copies: [String: CopyReport], record: ServiceRecord? = record,
    chosen: String? = nil
  ) -> Verdict {
    var candidacy = Candidacy(term("6.\(me)"))
    for vote in votes { candidacy.add(vote: record.map { StampedRecord(Stamp(term("5.n1")), $0) }, of: node(vote)) }
    for (name, report) in copies { candidacy.add(report, of: node(name)) }
    return candidacy.verdict(node(me), setup, chosen: chosen.map(node), waited: setup.comparisonTimeout)
  }

  @Test func `is promoted with the most of the registered history`() {
    let verdict = verdict(
      "n2", ["n2": follower("1.n1@0 5.n1@100", end: 150), "n3": follower("1.n1@0 5.n1@100", end: 140)])
    guard case .promote(let next) = verdict else {
      Issue.record("\(verdict)")
      return
    }
    #expect(
      next.leader == node("n2") && next.term == term("6.n2") && next.copies == record.copies
        && next.acknowledgements == 1)
  }

  @Test func `hands the lease to a copy with more`() {
    let copies = ["n2": follower("1.n1@0 5.n1@100", end: 130), "n3": follower("1.n1@0 5.n1@100", end: 140)]
    #expect(verdict("n2", copies) == .handOn(to: node("n3")))
  }

  @Test func `waits for a majority, and for enough copies`() {
    let own = ["n2": follower("1.n1@0 5.n1@100", end: 130)]
    #expect(verdict("n2", votes: ["n2"], own) == .wait(.votes))
    #expect(verdict("n2", own) == .wait(.copies([node("n3")], missing: 1)))
    let unknown = own.merging(["n3": CopyReport(role: .follower, isFit: false)]) { $1 }
    #expect(verdict("n2", unknown) == .wait(.copies([node("n3")], missing: 1)), "unknown is not absent")
  }

  @Test func `does not count a copy that leads all the same`() {
    // n1 leads on under an earlier term, and its copies may still acknowledge writes.
    let registered = ServiceRecord(
      leader: node("n3"), term: term("5.n3"), history: history("1.n1@0", end: 100), copies: record.copies,
      acknowledgements: 1)
    let old = CopyReport(role: .leader, history: history("1.n1@0", end: 100))
    let copies = ["n2": follower("1.n1@0", end: 100), "n1": old]
    #expect(verdict("n2", copies, record: registered) == .wait(.copies([node("n1")], missing: 1)))
  }

  @Test func `goes on without a restart where its database leads that very term`() {
    let own = CopyReport(role: .leader, history: history("1.n1@0 5.n1@100", end: 200))
    #expect(verdict("n1", ["n1": own]) == .resume(record))
    let other = CopyReport(role: .leader, history: history("1.n1@0 4.n2@90", end: 200))
    #expect(verdict("n2", ["n2": other]) != .resume(record))
  }

  @Test func `leads alone after a leader without copies only if it is that leader`() {
    let alone = record.with(copies: [node("n1")], acknowledgements: 0)
    let copies = ["n2": follower("1.n1@0 5.n1@100", end: 130), "n3": follower("1.n1@0 5.n1@100", end: 130)]
    #expect(verdict("n2", copies, record: alone) == .wait(.notCounted(leader: node("n1"))))
    guard case .promote = verdict("n1", ["n1": follower("1.n1@0 5.n1@100", end: 130)], record: alone) else {
      Issue.record("the leader itself may lead anew")
      return
    }
  }

  @Test func `asks an operator where two databases are in use and nothing is registered`() {
    func copy(_ identity: String, used: Bool) -> CopyReport {
      CopyReport(role: .leader, history: history("-@0", end: 100, identity: identity), holdsUserData: used)
    }
    let fresh = ["n1": copy("1", used: false), "n2": copy("2", used: false), "n3": copy("3", used: true)]
    #expect(verdict("n1", fresh, record: nil) == .handOn(to: node("n3")))
    #expect(verdict("n1", fresh.filter { $0.key != "n3" }, record: nil) == .wait(.copies([node("n3")], missing: 1)))
    let two = fresh.merging(["n1": copy("1", used: true)]) { $1 }
    #expect(verdict("n1", two, record: nil) == .wait(.choice([node("n1"), node("n3")])))
    guard case .promote = verdict("n1", two, record: nil, chosen: "n1") else {
      Issue.record("the operator's word counts")
      return
    }
  }
}
