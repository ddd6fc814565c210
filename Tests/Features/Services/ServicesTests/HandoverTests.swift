// Planned handovers: drained leaders, named successors, and nodes that stand only because another one wants it.

import Primitives
import Services
import Testing

@Suite struct `A drained leader` {
  @Test func `of a service without data hands over to a node that is ready`() {
    var setup = ServiceSetup(
      voters: VoterLists(["n1", "n2", "n3"].map(node)), databases: ["n1", "n2", "n3"].map(node))
    setup.stopsWithLease = true
    var stage = Stage("n2", setup)
    let idle = CopyReport(role: .follower, history: .withoutData())
    stage.end()
    stage.look(idle)
    stage.tell(.leaseGained)
    stage.look(idle)
    for name in ["n1", "n3"] { stage.answer(name, idle) }
    stage.write("n3")
    stage.end()
    stage.look(CopyReport(role: .leader, history: .withoutData(stage.term)))
    stage.tell(.draining(true))
    #expect(stage.node.view == .leading, "nobody has said that it is ready")
    stage.tell(.message(.standby(stage.term!, isReady: false), from: node("n1")))
    #expect(stage.node.view == .leading)
    stage.tell(.message(.standby(stage.term!, isReady: true), from: node("n3")))
    #expect(stage.effects.contains(.shutGate) && stage.hook == .demote && stage.node.isHandingOver)
    stage.end()
    #expect(stage.effects.contains(.handLease(to: node("n3"))))
  }

  /// n1 leads under 5.n1, with two followers and `acknowledgements` of theirs for each write.
  private func leader(acknowledgements: Int, flushed: [String: UInt64]) -> (Stage, (UInt64) -> CopyReport) {
    var setup = ServiceSetup(
      voters: VoterLists(["n1", "n2", "n3"].map(node)), databases: ["n1", "n2", "n3"].map(node),
      synchronous: acknowledgements)
    setup.every = .seconds(1)
    let own = StampedRecord(Stamp(term("5.n1")), record.with(copies: record.copies, acknowledgements: acknowledgements))
    var stage = Stage("n1", setup, voter: RecordVoter(promised: term("5.n1"), accepted: own))
    let report = { (end: UInt64) in
      CopyReport(
        role: .leader, history: history("1.n1@0 5.n1@100", end: end),
        flushed: Dictionary(uniqueKeysWithValues: flushed.map { (node($0.key), max($0.value, end)) }))
    }
    stage.look(report(200))
    stage.tell(.leaseGained)
    stage.answer("n2", record: own, nil)
    stage.write("n2")
    for _ in 0..<6 {
      if stage.hook == .check { stage.end(.done, report(200)) } else { stage.end() }
      stage.wait(.milliseconds(30))
    }
    return (stage, report)
  }

  private func ready(_ stage: inout Stage, _ names: String...) {
    for name in names { stage.tell(.message(.standby(stage.term!, isReady: true), from: node(name))) }
  }

  @Test func `hands over to the copy that has most`() {
    var (stage, report) = leader(acknowledgements: 1, flushed: ["n2": 200, "n3": 210])
    #expect(stage.node.view == .leading)
    ready(&stage, "n2", "n3")
    stage.tell(.draining(true))
    #expect(stage.node.isHandingOver)
    if stage.hook == .check { stage.end(.done, report(200)) }
    #expect(stage.hook == .demote)
    stage.tell(.databaseEnded)
    #expect(stage.effects.contains(.handLease(to: node("n3"))), "it need not run again before")
  }

  @Test func `tries the other copy after a handover has failed`() {
    var (stage, report) = leader(acknowledgements: 1, flushed: ["n2": 200, "n3": 210])
    let own = stage.node.voter.accepted
    ready(&stage, "n2", "n3")
    stage.tell(.draining(true))
    if stage.hook == .check { stage.end(.done, report(200)) }
    stage.tell(.databaseEnded)
    #expect(stage.effects.contains(.handLease(to: node("n3"))))
    stage.end()
    stage.look(report(200))
    stage.tell(.leaseGained)
    stage.answer("n2", record: own, nil)
    stage.write("n2")
    for _ in 0..<20 where stage.hook != .demote {
      ready(&stage, "n3", "n2")
      if stage.hook == .check { stage.end(.done, report(200)) } else if stage.hook != nil { stage.end() }
      stage.wait(.milliseconds(30))
    }
    stage.tell(.databaseEnded)
    #expect(stage.effects.contains(.handLease(to: node("n2"))))
  }

  @Test func `whose writes nobody acknowledges has the successor acknowledge them first`() {
    var (stage, report) = leader(acknowledgements: 0, flushed: ["n2": 200, "n3": 200])
    ready(&stage, "n2")
    stage.tell(.draining(true))
    #expect(stage.node.view == .leading, "clients go on")
    for _ in 0..<20 where stage.node.view == .leading {
      if stage.hook == .check { stage.end(.done, report(300)) } else { stage.end() }
      stage.write("n2")
      stage.wait(.milliseconds(30))
    }
    #expect(stage.node.isHandingOver && stage.node.view == .promoting)
    #expect(stage.node.voter.accepted?.record.copies == ["n1", "n2"].map(node))
    #expect(stage.node.voter.accepted?.record.acknowledgements == 1)
  }
}

@Suite struct `A node that would not stand for a lease by itself` {
  @Test func `does so where another one hands it the lease`() {
    var setup = ServiceSetup(
      voters: VoterLists(["n1", "n2", "n3"].map(node)), databases: ["n1", "n2", "n3"].map(node))
    setup.isAutomatic = false
    let led = RecordVoter(promised: term("5.n1"), accepted: StampedRecord(Stamp(term("5.n1")), record))
    var stage = Stage("n2", setup, voter: led)
    stage.look(follower("1.n1@0 5.n1@100", end: 150))
    #expect(!stage.effects.contains(.standForLease(true)))
    stage.tell(.draining(true))
    stage.tell(.message(.invite, from: node("n1")))
    #expect(stage.effects.contains(.standForLease(true)))
    stage.wait(.seconds(6))
    #expect(stage.effects.contains(.standForLease(false)))
  }
}
