// Disks that return from a snapshot: the watermark, the comparison with replicas, and the operator's choice.

import Foundation
import Primitives
import Services
import Testing

@Suite struct `A restored disk` {
  private let setup = ServiceSetup(
    voters: VoterLists(["n1", "n2", "n3"].map(node)), databases: ["n1", "n2", "n3"].map(node))
  private let marks = "1.n1@0 5.n1@100"
  private let watermark = Watermark(term: term("5.n1"), position: 500)

  private var current: ServiceRecord {
    var current = record
    current.leadsSince = term("1.n1")
    return current
  }

  private func verdict(
    _ me: String, _ copies: [String: CopyReport], votes: [String] = ["n1", "n2", "n3"], watermark: Watermark? = nil,
    record: ServiceRecord? = nil, waited: TimeSpan = .seconds(1)
  ) -> Verdict {
    var candidacy = Candidacy(term("9.\(me)"))
    for vote in votes {
      candidacy.add(vote: StampedRecord(Stamp(term("5.n1")), record ?? current), of: node(vote), watermark: watermark)
    }
    for (name, report) in copies { candidacy.add(report, of: node(name)) }
    return candidacy.verdict(node(me), setup, waited: waited)
  }

  private func isPromotion(_ verdict: Verdict) -> Bool { if case .promote = verdict { true } else { false } }

  @Test func `does not lead from below the watermark, even beside a witness alone`() {
    #expect(
      verdict("n1", ["n1": follower(marks, end: 499)], votes: ["n1", "n3"], watermark: watermark) == .wait(.restored))
    #expect(
      isPromotion(
        verdict(
          "n1", ["n1": follower(marks, end: 500)], votes: ["n1", "n3"], watermark: watermark, waited: .seconds(30))))
  }

  @Test func `leaves the lead to a replica with more complete entries`() {
    let copies = ["n1": follower(marks, end: 500), "n2": follower(marks, end: 600), "n3": follower(marks, end: 550)]
    #expect(verdict("n1", copies) == .handOn(to: node("n2")))
    #expect(isPromotion(verdict("n2", copies)))
  }

  @Test func `is not blamed for a replica's torn last entry`() {
    let torn = CopyReport(role: .follower, history: history(marks, end: 507, applied: 500))
    #expect(isPromotion(verdict("n1", ["n1": follower(marks, end: 500), "n2": torn, "n3": torn])))
  }

  @Test func `waits for a replica that responds, for 30 s, and not for an absent one`() {
    let copies = ["n1": follower(marks, end: 500), "n2": CopyReport(role: .follower, isFit: false)]
    #expect(verdict("n1", copies, votes: ["n1", "n2"]) == .wait(.positions([node("n2")])))
    #expect(isPromotion(verdict("n1", copies, votes: ["n1", "n2"], waited: .seconds(30))))
  }

  @Test func `leads once an operator has accepted the loss`() {
    var accepted = current
    accepted.lossAccepted = term("5.n1")
    let old = Watermark(term: term("1.n1"), position: 900)
    let copies = Dictionary(uniqueKeysWithValues: ["n1", "n2", "n3"].map { ($0, follower(marks, end: 500)) })
    #expect(verdict("n1", copies, watermark: old) == .wait(.restored))
    #expect(isPromotion(verdict("n1", copies, watermark: old, record: accepted)))
    #expect(
      isPromotion(verdict("n1", copies, watermark: old, record: record)), "an older release does not record the choice")
  }

  @Test func `never gets the replica that has its lost writes rebuilt`() {
    var restarted = ServiceRecord(
      leader: node("n1"), term: term("9.n1"), history: history(marks, end: 500), copies: [node("n1")],
      acknowledgements: 0)
    restarted.leadsSince = term("5.n1")
    var stage = Stage("n2", setup)
    stage.look(follower(marks, end: 600))
    stage.tell(.message(.chosen(StampedRecord(Stamp(term("9.n1")), restarted)), from: node("n1")))
    #expect(stage.hook == .follow(node("n1")))
    stage.end(.needsRebuild)
    stage.look(follower(marks, end: 600))
    #expect(stage.hook == nil && stage.node.evidence.knowsLostWrites)

    var chosen = ServiceRecord(
      leader: node("n1"), term: term("10.n1"), history: history(marks + " 9.n1@500", end: 700), copies: [node("n1")],
      acknowledgements: 0)
    (chosen.leadsSince, chosen.lossAccepted) = (chosen.term, chosen.term)
    stage.tell(.message(.chosen(StampedRecord(Stamp(chosen.term), chosen)), from: node("n1")))
    #expect(stage.hook == .rebuild(from: node("n1")))
  }

  @Test(arguments: [(600, false), (550, true)])
  func `is judged by its mark if it ran on after its record`(markedAt: UInt64, isLost: Bool) {
    var record = ServiceRecord(
      leader: node("n1"), term: term("9.n1"), history: history(marks, end: 500), copies: [node("n1")],
      acknowledgements: 0)
    record.leadsSince = term("5.n1")
    let (chosen, diverged) = (StampedRecord(Stamp(record.term), record), follower(marks + " 8.n3@600", end: 610))
    var stage = Stage("n2", setup)
    stage.look(diverged)
    stage.tell(.message(.chosen(chosen, running: history(marks, end: 520)), from: node("n1")))
    stage.end(.needsRebuild)
    stage.look(diverged)
    #expect(stage.hook == nil && !stage.node.evidence.knowsLostWrites)

    stage.tell(.message(.chosen(chosen, running: history(marks + " 9.n1@\(markedAt)", end: 700)), from: node("n1")))
    #expect(stage.node.evidence.knowsLostWrites == isLost)
    #expect(stage.hook == (isLost ? nil : .rebuild(from: node("n1"))))
  }

  @Test func `of a replica with an unknown fork does not count as heard`() {
    var forked = follower(marks, end: 900)
    let stretches = history(marks, end: 900).stretches
    forked.history = History(
      identity: record.history.identity, stretches: stretches + [Stretch(term: nil, start: 100)], end: 900)
    #expect(
      verdict("n2", ["n2": follower(marks, end: 600), "n3": forked]) == .wait(.copies([node("n3")], missing: 1)))
  }

  @Test func `does not use a term again that the voters have seen`() {
    var stage = Stage("n1", setup)
    stage.look(follower(marks, end: 500))
    stage.tell(.leaseGained)
    let first = stage.term
    stage.answer("n2", record: StampedRecord(Stamp(term("1.n1")), current), nil)
    #expect(first == term("1.n1") && stage.term == term("2.n1"))
  }

  @Test func `a delayed replica leaves the lead to another one with as much`() {
    var delayed = CopyReport(role: .follower, history: history(marks, end: 600, applied: 200))
    delayed.isDelayed = true
    #expect(verdict("n2", ["n2": delayed, "n3": follower(marks, end: 600)]) == .handOn(to: node("n3")))
    #expect(isPromotion(verdict("n3", ["n2": delayed, "n3": follower(marks, end: 600)])))
    #expect(isPromotion(verdict("n2", ["n2": delayed, "n3": follower(marks, end: 590)])))
  }

  @Test func `stored state and messages of the release before watermarks are still read`() throws {
    let stored = """
      {"accepted":{"record":{"acknowledgements":1,"copies":["n1","n2"],"history":{"applied":9,"end":9,"identity":"7",\
      "stretches":[{"start":0}]},"leader":"n1","secret":"abc","term":{"counter":5,"node":"n1"}},\
      "stamp":{"step":1,"term":{"counter":5,"node":"n1"}}},"promised":{"counter":5,"node":"n1"}}
      """
    let voter = try JSONDecoder().decode(RecordVoter.self, from: Data(stored.utf8))
    #expect(voter.accepted?.record.secret == "abc" && voter.accepted?.record.leadsSince == nil)
    let standby = #"{"standby":{"_0":{"counter":5,"node":"n1"},"isReady":true}}"#
    #expect(
      try JSONDecoder().decode(ServiceMessage.self, from: Data(standby.utf8)) == .standby(term("5.n1"), isReady: true))
    let mark = #"{"position":500,"term":{"counter":5,"node":"n1"}}"#
    #expect(try JSONDecoder().decode(Watermark.self, from: Data(mark.utf8)) == watermark)
  }
}
