// Failovers with an obstacle: only a drained replica is left, or the successor's database ends before its promotion.

import Primitives
import Services
import Testing

private let members = ["n1", "n2", "n3"].map(node)
private let usualSetup = ServiceSetup(voters: VoterLists(members), databases: members, synchronous: 1)
private let registered = StampedRecord(Stamp(term("5.n1")), record)
private let ledVoter = RecordVoter(promised: term("5.n1"), accepted: registered)
private let replica = CopyReport(role: .follower, history: history("1.n1@0 5.n1@100", end: 150), isStreaming: true)

@Suite struct `A drained synchronous replica` {
  private func drained(_ setup: ServiceSetup = usualSetup, voter: RecordVoter = ledVoter) -> Stage {
    var stage = Stage("n2", setup, voter: voter)
    stage.tell(.draining(true))
    return stage
  }

  /// Whether the node begins to stand for the lease in that time.
  private func stands(_ stage: inout Stage, within seconds: Int, seesLeader: Bool = false) -> Bool {
    var effects: [ServiceEffect] = []
    for _ in 0..<seconds {
      stage.wait(.seconds(1))
      effects += stage.effects
      if seesLeader {
        stage.tell(.message(.chosen(registered), from: node("n1")))
        effects += stage.effects
      }
      for _ in 0..<5 where stage.hook != nil {
        stage.end(.done, replica)
        effects += stage.effects
      }
    }
    return effects.contains(.standForLease(true))
  }

  @Test func `stands for the lease only after it has seen no leader for a while`() {
    var stage = drained()
    let besideLeader = stands(&stage, within: 20, seesLeader: true)
    let early = stands(&stage, within: 4)
    let late = stands(&stage, within: 2)
    #expect(!besideLeader && !early && late)
    stage.tell(.message(.chosen(registered), from: node("n1")))
    #expect(stage.effects.contains(.standForLease(false)))
  }

  @Test func `gives the other members their turn after the start of its agent`() {
    var stage = drained()
    let early = stands(&stage, within: 4)
    let late = stands(&stage, within: 2)
    #expect(!early && late)
  }

  @Test func `does not count the time of a pause`() {
    var stage = drained()
    stage.tell(.paused(true))
    let duringPause = stands(&stage, within: 20)
    stage.tell(.paused(false))
    let early = stands(&stage, within: 4)
    let late = stands(&stage, within: 2)
    #expect(!duringPause && !early && late)
  }

  @Test func `never stands with manual failover`() {
    var setup = usualSetup
    setup.isAutomatic = false
    var stage = drained(setup)
    let hasStood = stands(&stage, within: 20)
    #expect(!hasStood)
  }

  @Test func `never stands if it must not be promoted`() {
    var setup = usualSetup
    setup.neverLeading = [node("n2")]
    var stage = drained(setup)
    let hasStood = stands(&stage, within: 20)
    #expect(!hasStood)
  }

  @Test func `never stands once the leader has gone on without it`() {
    let two = StampedRecord(Stamp(term("5.n1")), record.with(copies: ["n1", "n3"].map(node), acknowledgements: 1))
    var stage = drained(voter: RecordVoter(promised: term("5.n1"), accepted: two))
    let hasStood = stands(&stage, within: 20)
    #expect(!hasStood)
  }
}

@Suite struct `A restart of the database before its promotion` {
  @Test func `is announced by the candidate`() {
    var stage = Stage("n2", usualSetup, voter: ledVoter)
    stage.work(replica)
    stage.tell(.leaseGained)
    stage.work(replica)
    stage.answer("n3", record: registered, follower("1.n1@0 5.n1@100", end: 140))
    #expect(stage.hook == .promote(term("6.n2")))
    stage.end(.retry)
    stage.look(CopyReport(role: .stopped, isFit: false))
    stage.wait(.seconds(1))
    #expect(stage.hook == .demote)
    stage.end()
    for name in ["n1", "n3"] { #expect(stage.effects.contains(.send(.restarted(term("6.n2")), to: node(name)))) }
  }

  /// n3 has sealed 6.n2, and its hook `follow` has ended with `outcome`.
  private func sealed(_ outcome: HookOutcome) -> Stage {
    var stage = Stage("n3", usualSetup, voter: ledVoter)
    stage.work(replica)
    stage.tell(.message(.seal(term("6.n2")), from: node("n2")))
    #expect(stage.hook == .follow(node("n2")))
    stage.end(outcome)
    stage.look(replica)
    return stage
  }

  @Test func `makes a replica follow again, if it has sealed that term`() {
    var stage = sealed(.done)
    stage.tell(.message(.restarted(term("5.n1")), from: node("n1")))
    #expect(stage.hook == nil)
    stage.tell(.message(.restarted(term("6.n2")), from: node("n2")))
    #expect(stage.hook == .follow(node("n2")))
  }

  @Test func `leaves a diverged replica alone`() {
    var stage = sealed(.needsRebuild)
    stage.tell(.message(.restarted(term("6.n2")), from: node("n2")))
    #expect(stage.hook == nil)
  }
}
