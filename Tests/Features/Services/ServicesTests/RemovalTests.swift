// A service that is removed and added again: the retirement of its record, its first start, and data that was written by hand.

import Foundation
import Primitives
import Services
import Testing

@Suite struct `A service that is added again` {
  private let setup = ServiceSetup(
    voters: VoterLists(["n1", "n2", "n3"].map(node)), databases: ["n1", "n2", "n3"].map(node))
  private let marks = "1.n1@0 5.n1@100"
  private let old = StampedRecord(Stamp(term("5.n1")), record)

  private func verdict(_ me: String, votes: [String], removers: [String], _ copies: [String: CopyReport]) -> Verdict {
    var candidacy = Candidacy(term("9.\(me)"))
    for vote in votes {
      candidacy.add(vote: old, of: node(vote), removedAfter: removers.contains(vote) ? term("5.n1") : nil)
    }
    for (name, report) in copies { candidacy.add(report, of: node(name)) }
    return candidacy.verdict(node(me), setup, waited: setup.comparisonTimeout)
  }

  private func promoted(_ verdict: Verdict) -> ServiceRecord? {
    if case .promote(let record) = verdict { record } else { nil }
  }

  private var replicas: [String: CopyReport] { ["n2": follower(marks, end: 200), "n3": follower(marks, end: 200)] }

  @Test func `waits for every database once a majority has seen it removed`() {
    let verdict = verdict("n2", votes: ["n2", "n3"], removers: ["n2", "n3"], replicas)
    #expect(verdict == .wait(.copies([node("n1")], missing: 1)))
  }

  @Test func `waits for the voter that decides whether a majority has`() {
    #expect(verdict("n2", votes: ["n2", "n3"], removers: ["n2"], replicas) == .wait(.removal([node("n2")])))
  }

  @Test func `keeps its record if only a minority has`() {
    let next = promoted(verdict("n2", votes: ["n1", "n2", "n3"], removers: ["n2"], replicas))
    #expect(next?.copies == record.copies && next?.firstTerm == nil)
  }

  @Test(arguments: [CopyReport.Role.leader, .follower]) func `starts from the node that has all data`(
    role: CopyReport.Role
  ) {
    let all = ["n1", "n2", "n3"]
    let copies = replicas.merging(["n1": CopyReport(role: role, history: history(marks, end: 900))]) { $1 }
    #expect(verdict("n2", votes: all, removers: all, copies) == .handOn(to: node("n1")))
    let first = promoted(verdict("n1", votes: all, removers: all, copies))
    #expect(first?.firstTerm == term("9.n1") && first?.copies == [node("n1")])
  }

  @Test func `asks if a running primary is behind a standby`() {
    let all = ["n1", "n2", "n3"]
    let copies = replicas.merging(["n1": CopyReport(role: .leader, history: history(marks, end: 150))]) { $1 }
    #expect(verdict("n2", votes: all, removers: all, copies) == .wait(.choice([node("n1"), node("n2")])))
  }

  @Test func `keeps a voter's promise, and forgets the removal when a leader writes`() throws {
    var stage = Stage("n2", setup, voter: RecordVoter(promised: term("7.n3"), accepted: old))
    stage.tell(.removed)
    var voter = try JSONDecoder().decode(RecordVoter.self, from: JSONEncoder().encode(stage.node.voter))
    #expect(stage.effects == [.persist(voter)] && voter.record == nil && voter.promised == term("7.n3"))
    let isAccepted = voter.accept(StampedRecord(Stamp(term("8.n1")), record))
    #expect(isAccepted && voter.record == record)
  }

  @Test func `is retired on a voter that was absent`() {
    var stage = Stage("n3", setup, voter: RecordVoter(promised: term("5.n1"), accepted: old))
    stage.tell(.message(.retired(old.stamp), from: node("n2")))
    #expect(stage.node.voter.record == nil)
  }

  @Test func `never uses a term again that its data names`() {
    var stage = Stage("n1", setup)
    stage.look(CopyReport(role: .leader, history: history("1.n1@0 17.n2@100", end: 200)))
    stage.tell(.leaseGained)
    #expect(stage.term == term("18.n1"))
  }

  @Test(arguments: [true, nil] as [Bool?]) func `rebuilds a node with writes of its own only with consent`(said: Bool?)
  {
    var first = ServiceRecord(
      leader: node("n1"), term: term("9.n1"), history: history(marks, end: 200), copies: [node("n1")],
      acknowledgements: 0)
    first.firstTerm = first.term
    var report = follower(marks, end: 600)
    report.hasOwnWrites = said
    var stage = Stage("n2", setup)
    stage.look(report)
    stage.tell(.message(.chosen(StampedRecord(Stamp(first.term), first)), from: node("n1")))
    stage.end(.needsRebuild)
    stage.look(report)
    #expect(stage.hook == nil && stage.node.evidence.hasOwnWrites)

    var accepting = stage
    accepting.tell(.choose(node("n1"), acceptsLoss: true))
    (first.term, first.lossAccepted) = (term("10.n1"), term("10.n1"))
    accepting.tell(.message(.chosen(StampedRecord(Stamp(first.term), first)), from: node("n1")))
    stage.tell(.command(.reinit))
    #expect(stage.hook == .rebuild(from: node("n1")) && accepting.hook == .rebuild(from: node("n1")))
  }
}
