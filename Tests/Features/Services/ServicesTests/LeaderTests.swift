// Mistakes that a leader and its voters must not make, each with the planted fault that makes it. These need a meeting of events
// that random histories seldom have.

import Primitives
import Services
import Testing

@Suite struct `A leader of a service with data` {
  private static let all = ["n1", "n2", "n3"].map(node)
  private let setup = ServiceSetup(voters: VoterLists(all), databases: all, synchronous: 1)
  private let led = RecordVoter(promised: term("5.n1"), accepted: StampedRecord(Stamp(term("5.n1")), record))

  @Test(arguments: [false, true]) func `lets no client in before a majority has its record`(isFaulty: Bool) {
    var stage = Stage("n2", setup, voter: led, faults: isFaulty ? .opensUnregistered : [])
    let before = follower("1.n1@0 5.n1@100", end: 150)
    stage.work(before)
    stage.tell(.leaseGained)
    stage.work(before)
    stage.answer("n3", record: led.accepted, follower("1.n1@0 5.n1@100", end: 140))
    #expect(stage.hook == .promote(term("6.n2")))
    stage.end()
    let after = CopyReport(
      role: .leader, history: history("1.n1@0 5.n1@100 6.n2@150", end: 160), flushed: [node("n3"): 160])
    stage.work(after)
    #expect(stage.node.view == (isFaulty ? .leading : .promoting))
    stage.write("n3")
    stage.work(after)
    #expect(stage.node.view == .leading)
  }

  @Test(arguments: [false, true]) func `counts a copy only when that has everything`(isFaulty: Bool) {
    let two = StampedRecord(Stamp(term("5.n1")), record.with(copies: ["n1", "n2"].map(node), acknowledgements: 1))
    var stage = Stage(
      "n1", setup, voter: RecordVoter(promised: term("5.n1"), accepted: two),
      faults: isFaulty ? .countsUnfinishedCopies : [])
    func report(third: UInt64) -> CopyReport {
      CopyReport(
        role: .leader, history: history("1.n1@0 5.n1@100", end: 200), flushed: [node("n2"): 200, node("n3"): third])
    }
    stage.work(report(third: 120))
    stage.tell(.leaseGained)
    stage.answer("n2", record: two, nil)
    stage.write("n2")
    stage.work(report(third: 120))
    #expect(stage.node.view == .leading)
    #expect(stage.node.voter.accepted?.record.copies.contains(node("n3")) == isFaulty)
    stage.wait(.seconds(1))
    stage.work(report(third: 200))
    #expect(stage.node.voter.accepted?.record.copies.contains(node("n3")) == true)
  }

  @Test(arguments: [false, true])
  func `keeps a replica from leading at once if another server has acknowledged in its name`(isStrict: Bool) throws {
    let (pair, marks): ([NodeName], String) = (["n1", "n2"].map(node), "1.n1@0 5.n1@100")
    var setup: ServiceSetup = ServiceSetup(voters: VoterLists(Self.all), databases: pair)
    (setup.isStrict, setup.keepsReplica) = (isStrict, isStrict)
    let two: StampedRecord = StampedRecord(Stamp(term("5.n1")), record.with(copies: pair, acknowledgements: 1))
    var stage: Stage = Stage("n1", setup, voter: RecordVoter(promised: term("5.n1"), accepted: two))
    var report: CopyReport = CopyReport(role: .leader, history: history(marks, end: 200), flushed: [node("n2"): 200])
    report.committed = 200
    stage.work(report)
    stage.tell(.leaseGained)
    stage.answer("n2", record: two, nil)
    stage.write("n2")
    for _ in 0..<4 {
      stage.wait(.seconds(1))
      stage.work(report)
    }
    #expect(stage.node.watermark?.position == 200)

    (report.history, report.flushed, report.required) = (history(marks, end: 300), [:], 300)
    stage.wait(.seconds(1))
    stage.end(.done, report)
    let watermark: Watermark = try #require(stage.node.watermark)
    #expect(watermark.position == 300 && stage.effects.contains(.send(.acknowledged(watermark), to: node("n3"))))
    for end: UInt64 in [200, 300] {
      var candidacy: Candidacy = Candidacy(term("9.n2"))
      candidacy.add(vote: two, of: node("n2"))
      candidacy.add(vote: two, of: node("n3"), watermark: watermark)
      candidacy.add(follower(marks, end: end), of: node("n2"))
      #expect((candidacy.verdict(node("n2"), setup) == .wait(.restored)) == (end == 200))
    }
  }

  @Test(arguments: [false, true], [false, true])
  func `does not wait for a drained replica that has disconnected`(isDrained: Bool, isStrict: Bool) {
    let pair = ["n1", "n2"].map(node)
    var setup = ServiceSetup(voters: VoterLists(Self.all), databases: pair)
    (setup.isStrict, setup.keepsReplica) = (isStrict, isStrict)
    let two = StampedRecord(Stamp(term("5.n1")), record.with(copies: pair, acknowledgements: 1))
    var stage = Stage("n1", setup, voter: RecordVoter(promised: term("5.n1"), accepted: two))
    var report = CopyReport(role: .leader, history: history("1.n1@0 5.n1@100", end: 200), flushed: [node("n2"): 200])
    stage.work(report)
    stage.tell(.leaseGained)
    stage.answer("n2", record: two, nil)
    stage.write("n2")
    stage.work(report)
    stage.tell(.drainedMembers(isDrained ? [node("n2")] : []))
    stage.wait(.seconds(1))
    stage.work(report)
    #expect(stage.node.view == .leading && stage.node.voter.accepted?.record.copies == pair)
    report.flushed = [:]
    stage.wait(.seconds(1))
    stage.work(report)
    #expect(stage.node.voter.accepted?.record.acknowledgements == (isDrained && !isStrict ? 0 : 1))
  }
}

@Suite struct `A voter that restarts` {
  @Test func `still refuses what is older than its last promise`() throws {
    let all = ["n1", "n2", "n3"].map(node)
    let setup = ServiceSetup(voters: VoterLists(all), databases: Array(all.prefix(2)))
    var stage = Stage("n3", setup)
    stage.tell(.message(.seal(term("7.n2")), from: node("n2")))
    guard case .persist(let disk) = stage.effects.first else {
      Issue.record("the promise is on the disk before it is told")
      return
    }
    #expect(stage.effects.dropFirst().first == .send(.sealed(term("7.n2"), record: nil), to: node("n2")))
    let late = ServiceMessage.write(StampedRecord(Stamp(term("6.n1")), record))
    func answer(_ disk: RecordVoter) -> ServiceEffect? {
      var stage = Stage("n3", setup, voter: disk)
      stage.tell(.message(late, from: node("n1")))
      return stage.effects.last
    }
    #expect(answer(disk) == .send(.refused(promised: term("7.n2")), to: node("n1")))
    #expect(
      answer(RecordVoter()) == .send(.written(Stamp(term("6.n1"))), to: node("n1")), "one that forgets would vote")
  }
}
