// A database and its lease: the demotion without one, the wait for slow hooks with one, and the end by majority.

import Primitives
import Services
import Testing

private let all = ["n1", "n2", "n3"].map(node)
private let setup = ServiceSetup(voters: VoterLists(all), databases: all)
private let marks = "1.n1@0 5.n1@100"
private let old = StampedRecord(Stamp(term("5.n1")), record)
private let voter = RecordVoter(promised: term("5.n1"), accepted: old)
private let primary = CopyReport(
  role: .leader, history: history(marks, end: 200), flushed: [node("n2"): 200, node("n3"): 200])

/// n1, after its agent's start.
private func restarted() -> Stage {
  var stage = Stage("n1", setup, voter: voter)
  stage.look(primary)
  return stage
}

private func leader() -> Stage {
  var stage = restarted()
  stage.tell(.leaseGained)
  stage.answer("n2", record: old, follower(marks, end: 200))
  stage.write("n2")
  stage.work(primary)
  #expect(stage.node.view == .leading)
  return stage
}

private func replica(_ name: String = "n2") -> Stage {
  var stage = Stage(name, setup, voter: voter)
  stage.work(follower(marks, end: 200))
  return stage
}

extension Stage {
  /// Checks end as they come, and any other hook stays.
  fileprivate mutating func pass(seconds: Double, _ report: CopyReport = primary) {
    for _ in 0..<Int(seconds * 10) {
      wait(.milliseconds(100))
      look(report)
    }
  }

  fileprivate var votes: Bool {
    effects.contains {
      switch $0 {
      case .send(.sealed, _), .send(.written, _): true
      default: false
      }
    }
  }
}

@Suite struct `A primary without its lease` {
  @Test func `is demoted in order after the grace period`() {
    var stage = leader()
    stage.tell(.leaseLost)
    stage.pass(seconds: 1.9)
    #expect(stage.hook == nil && stage.node.mayBePrimary)
    stage.pass(seconds: 0.1)
    #expect(stage.hook == .demote && HookContext(of: stage.node).isFenced)
    stage.end(.retry)
    stage.pass(seconds: 0.1)
    #expect(stage.hook == .demote && stage.node.mayBePrimary)
    stage.end()
    #expect(stage.hook == .check && !stage.node.mayBePrimary)
  }

  @Test func `does not wait for a check that hangs`() {
    var stage = leader()
    stage.tell(.leaseLost)
    stage.wait(.seconds(1))
    #expect(stage.hook == .check)
    stage.wait(.seconds(1))
    #expect(stage.effects.contains(.interruptHook))
    stage.end(.retry)
    #expect(stage.hook == .demote)
  }

  @Test(arguments: [false, true]) func `restarts nothing after a stall within the grace period`(isDrained: Bool) {
    var stage = leader()
    stage.tell(.draining(isDrained))
    stage.tell(.leaseLost)
    #expect(!stage.effects.contains(.standForLease(false)))
    stage.pass(seconds: 1.9)
    stage.tell(.leaseGained)
    stage.answer("n2", record: stage.node.voter.accepted, follower(marks, end: 200))
    stage.write("n2")
    stage.work(primary)
    stage.pass(seconds: 20)
    #expect(stage.node.view == .leading && stage.hook == nil)
  }

  @Test func `is still known as restored after its demotion, whatever it has written since`() {
    var stage = Stage("n1", setup, voter: voter)
    stage.tell(.message(.acknowledged(Watermark(term: term("5.n1"), position: 300)), from: node("n2")))
    stage.pass(seconds: 10, CopyReport(role: .leader, history: history(marks, end: 200), start: "1"))
    stage.end()
    stage.look(CopyReport(role: .follower, history: history(marks, end: 400), start: "2"))
    #expect(stage.node.copy.report?.isRolledBack == true)
  }

  @Test func `asks for it again although it is unhealthy`() {
    var stage = Stage("n1", setup, voter: voter)
    stage.end(.retry, CopyReport(role: .leader, history: history(marks, end: 200), isFit: false))
    #expect(stage.effects.contains(.standForLease(true)))
  }

  @Test func `has no rival in a replica that is being rebuilt`() {
    var stage = replica()
    stage.tell(.message(.chosen(old), from: node("n1")))
    stage.look(follower(marks, end: 200))
    stage.tell(.command(.reinit))
    #expect(stage.hook == .rebuild(from: node("n1")) && stage.effects.contains(.standForLease(false)))
  }

  @Test func `is not handed to a replica that has just been barred from leading`() {
    var (stage, next) = (leader(), setup)
    stage.tell(.message(.standby(stage.term!, isReady: true), from: node("n2")))
    next.neverLeading = [node("n2")]
    stage.node.take(next)
    stage.tell(.stopping)
    #expect(!stage.node.isHandingOver)
  }

  @Test func `has longer after its agent's start`() {
    var stage = restarted()
    stage.pass(seconds: 9.9)
    #expect(stage.hook == nil)
    stage.pass(seconds: 0.1)
    #expect(stage.hook == .demote)
  }

  @Test func `stays in a pause, and stays fenced`() {
    var stage = leader()
    stage.tell(.paused(true))
    stage.tell(.leaseLost)
    stage.pass(seconds: 30)
    #expect(stage.hook == nil && stage.node.mayBePrimary)
    stage.tell(.paused(false))
    stage.pass(seconds: 10)
    #expect(stage.hook == .demote)
  }

  @Test(arguments: [RecordVoter(), voter]) func `stays if the service has never had its data`(voter: RecordVoter) {
    var stage = Stage("n2", setup, voter: voter)
    stage.pass(seconds: 30, CopyReport(role: .leader, history: history("-@0", end: 50, identity: "8")))
    #expect(stage.hook == nil && !stage.node.mayBePrimary)
  }
}

@Suite struct `A candidate whose replica is busy with a hook` {
  private func candidate(afterSeconds seconds: Int, report: CopyReport? = nil, votes: Bool = true) -> Stage {
    var stage = replica()
    stage.tell(.leaseGained)
    stage.look(follower(marks, end: 200))
    stage.answer("n3", record: old, nil)
    for _ in 0..<seconds * 10 where stage.node.view == .standing {
      stage.pass(seconds: 0.1, follower(marks, end: 200))
      if votes { stage.answer("n3", record: old, report) }
    }
    return stage
  }

  @Test func `waits for its report`() {
    var stage = candidate(afterSeconds: 20)
    stage.answer("n3", record: old, follower(marks, end: 200))
    #expect(stage.node.view == .promoting)
  }

  @Test func `does not wait for it if its own database cannot lead`() {
    var stage = replica()
    let unfit = CopyReport(role: .follower, isFit: false, reason: "locked")
    stage.tell(.leaseGained)
    stage.look(unfit)
    stage.answer("n3", record: old, nil)
    for _ in 0..<55 where stage.node.view == .standing {
      stage.pass(seconds: 0.1, unfit)
      stage.answer("n3", record: old, nil)
    }
    #expect(stage.node.view == .following)
  }

  @Test func `gives up once the hooks' limits are over`() {
    #expect(candidate(afterSeconds: 48).node.view == .following)
  }

  @Test func `gives up as usual if that agent is gone, or reports no position`() {
    #expect(candidate(afterSeconds: 5, votes: false).node.view == .following)
    #expect(candidate(afterSeconds: 5, report: CopyReport(role: .stopped, isFit: false)).node.view == .following)
  }
}

@Suite struct `A service that is removed` {
  @Test func `keeps its leader until a majority has removed it`() {
    var stage = leader()
    stage.tell(.removing(true))
    stage.pass(seconds: 20)
    #expect(stage.node.view == .leading && !stage.node.hasEnded)
    stage.tell(.message(.removed(old.stamp), from: node("n3")))
    #expect(stage.node.hasEnded)
  }

  @Test func `leaves the last leader a primary after its agent's restart`() {
    var stage = restarted()
    stage.tell(.removing(true))
    stage.tell(.message(.removed(old.stamp), from: node("n3")))
    #expect(stage.node.hasEnded)
  }

  @Test func `demotes a former leader first`() {
    var stage = restarted()
    stage.tell(.removing(true))
    stage.pass(seconds: 10)
    stage.tell(.message(.removed(Stamp(term("6.n2"))), from: node("n3")))
    #expect(stage.hook == .demote && !stage.node.hasEnded)
    stage.end()
    #expect(stage.node.hasEnded)
  }

  @Test func `keeps a former leader fenced during a pause`() {
    var stage = restarted()
    stage.tell(.paused(true))
    stage.tell(.removing(true))
    stage.tell(.message(.removed(Stamp(term("6.n2"))), from: node("n3")))
    #expect(stage.node.mayBePrimary && !stage.node.hasEnded)
  }

  @Test func `gets no new leader with the vote of a node that has removed it`() {
    var stage = replica()
    stage.tell(.removing(true))
    #expect(stage.effects.contains(.standForLease(false)))
    stage.tell(.message(.seal(term("6.n3")), from: node("n3")))
    #expect(!stage.votes)
    stage.tell(.message(.write(StampedRecord(Stamp(term("6.n3")), record)), from: node("n3")))
    #expect(!stage.votes && stage.node.voter.accepted == old)
  }

  @Test func `still lets its present leader go on after a stall`() {
    var stage = replica()
    stage.tell(.removing(true))
    stage.tell(.message(.seal(term("6.n1")), from: node("n1")))
    #expect(stage.votes)
    var promoted = record
    promoted.term = term("6.n1")
    stage.tell(.message(.write(StampedRecord(Stamp(term("6.n1")), promoted)), from: node("n1")))
    #expect(!stage.votes)
    stage.tell(.message(.write(StampedRecord(Stamp(term("6.n1")), record)), from: node("n1")))
    #expect(stage.votes)
  }

  @Test func `ends on a standby whose program is gone`() {
    var withoutData = setup
    withoutData.stopsWithLease = true
    var stage = Stage("n2", withoutData, voter: voter)
    stage.end(.retry)
    stage.tell(.removing(true))
    stage.tell(.message(.removed(old.stamp), from: node("n1")))
    #expect(stage.node.hasEnded)
  }

  @Test(arguments: [true, false]) func `stays on a replica while its living leader has it`(isLeaderAlive: Bool) {
    var stage = replica()
    stage.tell(.removing(true))
    for _ in 0..<12 {
      stage.wait(.seconds(1))
      if isLeaderAlive { stage.tell(.message(.chosen(old), from: node("n1"))) }
      stage.tell(.message(.removed(old.stamp), from: node("n3")))
    }
    #expect(stage.node.hasEnded == !isLeaderAlive)
    stage.tell(.message(.removed(old.stamp), from: node("n1")))
    #expect(stage.node.hasEnded)
  }

  @Test func `keeps its primary under the lease if the removal is taken back`() {
    var stage = restarted()
    for isRemoving in [true, false, true] { stage.tell(.removing(isRemoving)) }
    #expect(!stage.node.hasEnded)
    stage.tell(.removing(false))
    var next = Stage("n1", setup, voter: stage.node.voter)
    stage.pass(seconds: 10)
    next.pass(seconds: 10)
    #expect(stage.hook == .demote && next.hook == .demote, "also after another restart")
  }

  @Test func `is remembered as removed by a replica that adds it again`() {
    var stage = replica()
    stage.tell(.removing(true))
    stage.tell(.removing(false))
    #expect(stage.node.voter.record == nil && stage.effects.contains(.persist(stage.node.voter)))
  }

  @Test func `counts a member of release 0_3_0 only under the lease`() {
    for (var stage, ends) in [(leader(), true), (restarted(), false)] {
      stage.tell(.removing(true))
      stage.tell(.membersWithout([node("n2"): true]))
      #expect(stage.node.hasEnded == ends)
    }
  }

  @Test func `gets no successor beside a leader of that release, even after its last report`() {
    var stage = replica()
    stage.tell(.membersWithout([node("n1"): true]))
    #expect(stage.effects.contains(.standForLease(false)))
    stage.tell(.membersWithout([node("n3"): false]))
    stage.tell(.message(.seal(term("6.n3")), from: node("n3")))
    #expect(!stage.votes)
    stage.tell(.membersWithout([node("n1"): false]))
    #expect(stage.effects.contains(.standForLease(true)))
  }
}
