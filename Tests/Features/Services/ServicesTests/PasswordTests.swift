// The change of the replicas' password in a service's record.

import Primitives
import Services
import Testing

@Suite struct `A new password` {
  private static let all = ["n1", "n2", "n3"].map(node)
  private let setup = ServiceSetup(voters: VoterLists(all), databases: all, synchronous: 1)
  private let old = String(repeating: "a", count: 32)
  private let report = CopyReport(
    role: .leader, history: history("1.n1@0 5.n1@100", end: 200), flushed: [node("n2"): 200, node("n3"): 200])

  private func password(key: UInt32, serial: UInt32 = 0) -> String {
    var generator = SystemRandomNumberGenerator()
    return RolePassword.draw(keyID: key, serial: serial, using: &generator)
  }

  private var voter: RecordVoter {
    let first = ServiceRecord(
      leader: record.leader, term: record.term, history: record.history, copies: Self.all, acknowledgements: 1,
      secret: old)
    return RecordVoter(promised: term("5.n1"), accepted: StampedRecord(Stamp(term("5.n1")), first))
  }

  private func leader() -> Stage {
    var stage = Stage("n1", setup, voter: voter)
    stage.work(report)
    stage.tell(.leaseGained)
    stage.answer("n2", record: voter.accepted, nil)
    stage.write("n2")
    stage.work(report)
    return stage
  }

  @Test func `names its key, unlike one of an older release`() {
    #expect(RolePassword.keyID(of: password(key: 7)) == 7 && RolePassword.keyID(of: old) == nil)
    #expect(password(key: .max) != password(key: .max))
  }

  @Test func `reaches the database only after a majority has it, and keeps the gate open`() {
    var stage = leader()
    let new = password(key: 7)
    stage.tell(.replaceSecret(new))
    stage.work(report)
    #expect(stage.node.voter.accepted?.record.secret == new && HookContext(of: stage.node).secret == old)
    stage.write("n3")
    #expect(HookContext(of: stage.node).secret == new && stage.node.view == .leading)
    #expect(stage.node.chosen?.record.commitRule == voter.accepted?.record.commitRule)
    stage.tell(.replaceSecret(password(key: 7)))
    #expect(stage.node.voter.accepted?.record.secret == new)
  }

  @Test(arguments: [0, 35, 36 * 36 * 36 * 36 - 1] as [UInt32])
  func `of the same key succeeds only the one before it`(serial: UInt32) {
    let (present, next) = (password(key: 7, serial: serial), password(key: 7, serial: serial + 1))
    #expect(RolePassword.serial(of: present) == serial && RolePassword.keyID(of: next) == 7)
    #expect(RolePassword.isSuccessor(next, of: present) && !RolePassword.isSuccessor(present, of: next))
    #expect(!RolePassword.isSuccessor(password(key: 7, serial: serial + 1), of: next))
  }

  @Test func `is not written by a replica, or during a pause`() {
    var (replica, paused) = (Stage("n2", setup, voter: voter), leader())
    paused.tell(.paused(true))
    replica.tell(.replaceSecret(password(key: 7)))
    paused.tell(.replaceSecret(password(key: 7)))
    #expect(replica.node.voter.accepted?.record.secret == old && paused.node.voter.accepted?.record.secret == old)
  }

  @Test func `reaches a replica that was away, and the promotion after a failover`() throws {
    var stage = leader()
    let new = password(key: 7)
    stage.tell(.replaceSecret(new))
    stage.write("n3")
    let chosen = try #require(stage.node.chosen)
    var away = Stage("n2", setup, voter: voter)
    away.tell(.message(.chosen(chosen), from: node("n1")))
    #expect(HookContext(of: away.node).secret == new)

    var successor = Stage("n2", setup, voter: voter)
    let own = follower("1.n1@0 5.n1@100", end: 200)
    successor.work(own)
    successor.tell(.leaseGained)
    successor.work(own)
    successor.answer("n3", record: chosen, own)
    #expect(successor.hook == .promote(term("6.n2")) && HookContext(of: successor.node).secret == new)
  }
}
