// Services without copies of data: any node may lead, by its lease, and never two at one time.

import Primitives
import Services
import Testing

@Suite struct `A service without data` {
  private static let idle = CopyReport(role: .follower, history: .withoutData())
  private static func runs(_ term: Term?) -> CopyReport { CopyReport(role: .leader, history: .withoutData(term)) }
  private let last = StampedRecord(
    Stamp(term("5.n1")),
    ServiceRecord(
      leader: node("n1"), term: term("5.n1"), history: .withoutData(), copies: [node("n1")], acknowledgements: 0))

  private func stage(_ name: String = "n2", voter: RecordVoter = RecordVoter()) -> Stage {
    var setup = ServiceSetup(
      voters: VoterLists(["n1", "n2", "n3"].map(node)), databases: ["n1", "n2", "n3"].map(node))
    (setup.stopsWithLease, setup.waitsForStop) = (true, true)
    return Stage(name, setup, voter: voter)
  }

  /// At the point where it has the lease and knows itself to be fit.
  private func candidate(voter: RecordVoter = RecordVoter()) -> Stage {
    var stage = stage(voter: voter)
    #expect(stage.hook == .demote, "it may run from before")
    stage.end()
    stage.look(Self.idle)
    stage.tell(.leaseGained)
    stage.look(Self.idle)
    return stage
  }

  private func leader() -> Stage {
    var stage = candidate()
    for name in ["n1", "n3"] { stage.answer(name, Self.idle) }
    stage.write("n3")
    stage.end()
    stage.look(Self.runs(stage.term))
    #expect(stage.node.view == .leading)
    return stage
  }

  @Test func `starts once every member has reported, and a majority knows where`() {
    var stage = candidate()
    #expect(stage.hook == nil)
    stage.answer("n3", Self.idle)
    #expect(stage.node.shortage == .members([node("n1")]))
    stage.answer("n1", Self.idle)
    #expect(stage.hook == nil, "nobody else knows yet that it runs here")
    stage.write("n3")
    #expect(stage.hook == .promote(stage.term!))
    stage.end()
    stage.look(Self.runs(stage.term))
    #expect(stage.node.view == .leading)
  }

  @Test func `waits for the earlier leader's end, or for the time that it has to end`() {
    var stage = candidate()
    stage.answer("n3", record: last, nil)
    #expect(stage.term == term("6.n2"), "its first term was below the record's")
    stage.look(Self.idle)
    stage.answer("n3", record: last, Self.idle)
    #expect(stage.node.shortage == .ending(node("n1")))
    var silent = candidate(voter: RecordVoter(promised: last.stamp.term, accepted: last))
    silent.answer("n3", record: last, Self.idle)
    #expect(silent.node.shortage == .ending(node("n1")))
    silent.wait(.seconds(7))
    #expect(silent.node.voter.accepted?.record.leader == node("n2"))
    stage.answer("n1", record: last, Self.runs(term("5.n1")))
    #expect(stage.node.shortage == .ending(node("n1")))
    stage.answer("n1", record: last, Self.idle)
    #expect(stage.node.voter.accepted?.record.leader == node("n2"))
  }

  /// A candidate that knows of the last leader from one other voter.
  private func successor(removedAfter: Term? = nil) -> Stage {
    var stage = candidate()
    stage.answer("n3", record: last, nil)
    stage.look(Self.idle)
    stage.answer("n3", record: last, Self.idle)
    stage.tell(.message(.sealed(stage.term!, record: last, removedAfter: removedAfter), from: node("n3")))
    return stage
  }

  @Test func `waits beyond that time for a leader that votes, but cannot stop`() {
    var stage = successor()
    stage.answer("n1", record: last, nil)
    stage.wait(.seconds(7))
    #expect(stage.node.shortage == .ending(node("n1")))
  }

  @Test func `starts after a removal only if the last leader has reported`() {
    var stage = successor(removedAfter: term("5.n1"))
    stage.wait(.seconds(7))
    #expect(stage.node.view == .standing && stage.node.voter.accepted == nil)
    stage.answer("n1", record: last, Self.idle)
    #expect(stage.node.voter.accepted?.record.firstTerm == stage.term)
  }

  @Test func `starts beside a silent leader only with a majority that has had the service all along`() {
    let names = (1...5).map { node("n\($0)") }
    var setup = ServiceSetup(voters: VoterLists(names), databases: names)
    setup.stopsWithLease = true
    var candidacy = Candidacy(term("6.n2"))
    for (name, vote) in [("n2", last), ("n3", last), ("n4", nil)] {
      candidacy.add(vote: vote, of: node(name))
      candidacy.add(Self.idle, of: node(name))
    }
    #expect(candidacy.verdictByLease(node("n2"), setup, isTimeOver: true) == .wait(.removal([node("n4")])))
    candidacy.add(vote: last, of: node("n5"))
    guard case .promote(let record) = candidacy.verdictByLease(node("n2"), setup, isTimeOver: true) else {
      Issue.record("it does not start")
      return
    }
    #expect(record.firstTerm == nil)
  }

  @Test(arguments: [false, true])
  func `gets a returning voter's vote only from a candidate that knew of the removal`(knows: Bool) {
    var voter = RecordVoter(promised: last.stamp.term, accepted: last)
    voter.noteRemoval()
    var stage = stage("n3", voter: voter)
    var record = last.record
    record.era = 0
    (record.leader, record.term, record.firstTerm) = (node("n2"), term("6.n2"), knows ? term("6.n2") : nil)
    stage.tell(.message(.write(StampedRecord(Stamp(record.term), record)), from: node("n2")))
    #expect(stage.effects.contains(.send(.written(Stamp(record.term)), to: node("n2"))) == knows)
  }

  @Test func `asks the voters again if its record is not chosen`() {
    var stage = successor()
    stage.answer("n1", record: last, Self.idle)
    let first = stage.term!
    stage.wait(.seconds(6))
    #expect(stage.node.view == .standing && stage.term! > first)
  }

  @Test func `ends with the lease, whatever is being done to it`() {
    var stage = leader()
    stage.wait(.seconds(2))
    #expect(stage.hook == .check)
    stage.tell(.leaseLost)
    #expect(stage.effects.contains(.interruptHook) && stage.effects.contains(.shutGate))
    stage.end(.retry)
    stage.wait(.milliseconds(20))
    #expect(stage.hook == .demote)
  }

  @Test(arguments: [ServiceEvent.move(to: node("n3")), .draining(true), .stopping, .shutDown])
  func `gets its time for a planned stop, while the lease lasts`(_ event: ServiceEvent) {
    var stage = leader()
    stage.tell(.message(.standby(stage.term!, isReady: true), from: node("n3")))
    stage.tell(event)
    #expect(stage.hook == .demote && HookContext(of: stage.node).isPatient)
    stage.wait(.seconds(600))
    #expect(stage.node.hasLease && !stage.effects.contains(.interruptHook))
    stage.tell(.leaseLost)
    #expect(stage.effects.contains(.interruptHook))
    stage.wait(stage.node.wakeAt - stage.now)
    #expect(stage.effects.contains(.interruptHook), "the hook may have begun after the first interruption")
    stage.end(.retry)
    stage.wait(.milliseconds(20))
    #expect(stage.hook == .demote && !HookContext(of: stage.node).isPatient && !stage.effects.contains(.interruptHook))
  }

  @Test func `gets its time to stop before the first start, until a leader is known`() {
    var stage = stage()
    stage.wait(.seconds(600))
    #expect(stage.hook == .demote && HookContext(of: stage.node).isPatient && !stage.effects.contains(.interruptHook))
    stage.tell(.message(.chosen(last, running: nil), from: node("n1")))
    #expect(stage.effects.contains(.interruptHook))
    let restarted = self.stage(voter: RecordVoter(promised: last.stamp.term, accepted: last))
    #expect(restarted.hook == .demote && !HookContext(of: restarted.node).isPatient)
  }

  @Test(arguments: [false, true])
  func `waits for a silent leader after a pause, unless it was heard since`(wasHeard: Bool) {
    var stage = stage(voter: RecordVoter(promised: last.stamp.term, accepted: last))
    stage.end()
    stage.look(Self.idle)
    stage.tell(.paused(true))
    stage.tell(.paused(false))
    if wasHeard { stage.tell(.message(.chosen(last, running: nil), from: node("n1"))) }
    stage.look(Self.idle)
    stage.tell(.leaseGained)
    stage.look(Self.idle)
    stage.answer("n3", record: last, Self.idle)
    stage.wait(.seconds(7))
    #expect((stage.node.voter.accepted?.record.leader == node("n2")) == wasHeard)
  }

  @Test func `does not return to an agent that is stopping`() {
    var stage = leader()
    stage.tell(.stopping)
    stage.tell(.leaseLost)
    stage.work(Self.idle)
    stage.tell(.message(.invite, from: node("n3")))
    #expect(!stage.effects.contains(.standForLease(true)))
  }

  @Test func `goes to another node where it ends by itself, if one could run it`() {
    var alone = leader()
    var stage = alone
    stage.tell(.message(.standby(stage.term!, isReady: true), from: node("n3")))
    stage.tell(.databaseEnded)
    #expect(stage.effects.contains(.shutGate) && stage.hook == .demote, "a part of it may still run")
    #expect(!HookContext(of: stage.node).isPatient)
    stage.end()
    #expect(stage.effects.contains(.handLease(to: nil)))
    alone.tell(.databaseEnded)
    #expect(alone.node.hasLease, "no other node answers")
  }
}
