// No commit on one disk among three possible leaders, and no leader on data that it cannot prove. Each rule with its price.

import Primitives
import Services
import Testing

private let all = ["n1", "n2", "n3"].map(node)
private let marks = "1.n1@0 5.n1@100"

@Suite struct `A leader that keeps a replica` {
  private let connected = CopyReport(
    role: .leader, history: history(marks, end: 200), flushed: [node("n2"): 200, node("n3"): 200])
  private let alone = CopyReport(role: .leader, history: history(marks, end: 200))

  private func leader(_ record: ServiceRecord, _ report: CopyReport, isStrict: Bool = false) -> Stage {
    var setup = ServiceSetup(voters: VoterLists(all), databases: all)
    (setup.keepsReplica, setup.isStrict) = (true, isStrict)
    let stamped = StampedRecord(Stamp(term("5.n1")), record)
    var stage = Stage("n1", setup, voter: RecordVoter(promised: term("5.n1"), accepted: stamped))
    stage.work(report)
    stage.tell(.leaseGained)
    stage.answer("n2", record: stamped, nil)
    stage.write("n2")
    stage.work(report)
    return stage
  }

  /// The replicas that count after 10 s with this report.
  private func replicas(_ stage: inout Stage, _ report: CopyReport) -> [String] {
    for _ in 0..<10 {
      stage.wait(.seconds(1))
      stage.work(report)
      stage.write("n2")
    }
    return stage.node.chosen?.record.commitRule.copies.map(\.text) ?? ["no record"]
  }

  @Test func `drops one broken replica, and never the last one`() {
    var stage = leader(record, connected)
    var one = connected
    one.flushed[node("n3")] = nil
    #expect(replicas(&stage, one) == ["n2"])
    #expect(replicas(&stage, alone) == ["n2"])
  }

  @Test(arguments: [false, true]) func `serves before its first replica, unless the file says strict`(isStrict: Bool) {
    let stage = leader(record.with(copies: [node("n1")], acknowledgements: 0), alone, isStrict: isStrict)
    #expect(stage.node.view == (isStrict ? .promoting : .leading))
  }

  @Test(arguments: [false, true])
  func `continues alone after an accepted loss, in its term, until a replica streams`(wasOpen: Bool) {
    var stage = leader(record, wasOpen ? connected : alone)
    #expect(replicas(&stage, alone) == ["n2", "n3"])
    stage.tell(.continueAlone)
    #expect(replicas(&stage, alone) == [])
    #expect(stage.node.view == .leading && stage.node.chosen?.record.term == record.term)
    #expect(replicas(&stage, connected) == ["n2", "n3"])
    #expect(replicas(&stage, alone) == ["n2", "n3"])
  }

  @Test(arguments: [false, true]) func `does not count a delayed replica, unless the file says strict`(isStrict: Bool) {
    var stage = leader(record, alone, isStrict: isStrict)
    stage.tell(.message(.standby(stage.term!, isReady: false, hasReplayDelay: true), from: node("n3")))
    #expect(replicas(&stage, alone) == (isStrict ? ["n2", "n3"] : []))
    #expect(stage.node.view == (isStrict ? .promoting : .leading))
  }

  @Test(arguments: [false, nil] as [Bool?]) func `counts only a replica that denies a delay`(hasReplayDelay: Bool?) {
    var stage = leader(record, alone)
    stage.tell(.message(.standby(stage.term!, isReady: false, hasReplayDelay: hasReplayDelay), from: node("n3")))
    #expect(replicas(&stage, alone) == (hasReplayDelay == nil ? [] : ["n2", "n3"]))
  }

  @Test func `forgets an accepted loss if a replica returns first`() {
    var stage = leader(record, connected)
    stage.tell(.continueAlone)
    #expect(replicas(&stage, connected) == ["n2", "n3"])
    #expect(replicas(&stage, alone) == ["n2", "n3"])
  }

  @Test func `never continues alone if the file says strict`() {
    var stage = leader(record, connected, isStrict: true)
    stage.tell(.continueAlone)
    #expect(replicas(&stage, alone) == ["n2", "n3"])
  }
}

@Suite struct `The proof of a candidate's data` {
  private let own = follower(marks, end: 500)

  /// The record is of era 0 and the boot "first".
  private func verdict(
    _ me: String, _ copies: [String: CopyReport], of record: ServiceRecord = record, era: UInt32 = 0,
    boot: String = "first"
  ) -> Verdict {
    var (setup, record) = (ServiceSetup(voters: VoterLists(all), databases: all), record)
    (setup.voters.era, setup.boot, record.era, record.boot) = (era, boot, 0, "first")
    var candidacy = Candidacy(term("9.\(me)"))
    for voter in all { candidacy.add(vote: StampedRecord(Stamp(term("5.n1")), record), of: voter) }
    for (name, report) in copies { candidacy.add(report, of: node(name)) }
    return candidacy.verdict(node(me), setup, waited: setup.comparisonTimeout)
  }

  private func isPromotion(_ verdict: Verdict) -> Bool { if case .promote = verdict { true } else { false } }

  @Test(arguments: ["n1", "n2"]) func `is impossible after a recovery`(me: String) {
    let copies = ["n1": own, "n2": own, "n3": own]
    #expect(isPromotion(verdict(me, copies)))
    #expect(verdict(me, copies, era: 1) == .wait(.recovered))
  }

  @Test(arguments: [UInt32(0), 1]) func `by a record without an era is impossible after a recovery`(era: UInt32) {
    var voters = VoterLists(all)
    voters.era = era
    #expect(record.predatesRecovery(of: voters) == (era > 0))
  }

  @Test func `needs one synchronous replica after the leader's reboot`() {
    #expect(verdict("n1", ["n1": own], boot: "second") == .wait(.unconfirmed(["n2", "n3"].map(node))))
    #expect(isPromotion(verdict("n1", ["n1": own, "n3": follower(marks, end: 400)], boot: "second")))
  }

  @Test func `is not given by a replica that does not count, or has no position`() {
    let two = record.with(copies: ["n1", "n2"].map(node), acknowledgements: 1)
    let copies = ["n1": own, "n2": CopyReport(role: .stopped, isFit: false), "n3": own]
    #expect(verdict("n1", copies, of: two, boot: "second") == .wait(.unconfirmed([node("n2")])))
  }

  @Test func `is also needed by a database that boots as a leader`() {
    let running = CopyReport(role: .leader, history: history(marks, end: 500))
    #expect(verdict("n1", ["n1": running], boot: "second") == .wait(.unconfirmed(["n2", "n3"].map(node))))
    #expect(verdict("n1", ["n1": running, "n2": follower(marks, end: 600)], boot: "second") == .wait(.restored))
    guard case .resume = verdict("n1", ["n1": running, "n2": own], boot: "second") else {
      Issue.record("a confirmed leader goes on")
      return
    }
  }

  @Test func `is not needed without a reboot, or without synchronous replicas`() {
    #expect(isPromotion(verdict("n1", ["n1": own])))
    let alone = record.with(copies: [node("n1")], acknowledgements: 0)
    #expect(isPromotion(verdict("n1", ["n1": own], of: alone, boot: "second")))
  }

  @Test(arguments: [UInt32(0), 1]) func `is replaced by one command`(era: UInt32) {
    var (setup, old) = (ServiceSetup(voters: VoterLists(all), databases: all), record)
    (setup.voters.era, setup.boot, setup.keepsReplica, old.era, old.boot) = (era, "second", true, 0, "first")
    let stamped = StampedRecord(Stamp(term("5.n1")), old)
    var stage = Stage("n1", setup, voter: RecordVoter(promised: term("5.n1"), accepted: stamped))
    stage.work(own)
    stage.tell(.leaseGained)
    stage.work(own)
    stage.answer("n2", record: stamped, nil)
    #expect(stage.node.view == .standing && stage.node.evidence.missingProof != nil)
    stage.tell(.choose(node("n1"), acceptsLoss: true))
    stage.write("n2")
    stage.work(CopyReport(role: .leader, history: history(marks + " 6.n1@500", end: 510)))
    #expect(stage.node.view == .leading && stage.node.evidence.missingProof == nil)
  }
}
