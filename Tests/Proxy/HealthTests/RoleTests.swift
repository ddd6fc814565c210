// The verdicts on the replies of databases and name servers, and what a role means for a server's health.

import Health
import Primitives
import Testing

private func bytes(_ text: String) -> ArraySlice<UInt8> { ArraySlice(text.utf8) }

@Suite struct `Checks that know roles` {
  @Test(arguments: [
    ("Primary", "Synced", "OFF", "NONE", CheckOutcome.success("synced in 1 ms")),
    ("Primary", "Donor/Desynced", "OFF", "NONE", .failure("its state is Donor/Desynced, not Synced")),
    ("non-Primary", "Initialized", "OFF", "NONE", .deposed("it is outside the primary component (non-Primary)")),
    ("Primary", "Synced", "ON", "NONE", .replica("it is read-only")),
    ("Primary", "Synced", "OFF", "ALL", .deposed("it has wsrep_reject_queries=ALL")),
  ])
  func `judge a Galera node`(
    _ component: String, _ state: String, _ readOnly: String, _ rejects: String, _ wanted: CheckOutcome
  ) {
    let rows =
      "wsrep_local_state_comment:\(state)\nwsrep_cluster_status:\(component)\nread_only:\(readOnly)\nwsrep_reject_queries:\(rejects)\n"
    #expect(DatabaseRole.galeraNode.outcome(of: bytes(rows), took: "1 ms") == wanted)
  }

  @Test(arguments: [DatabaseRole.galeraNode, .mysqlPrimary, .postgresqlPrimary])
  func `pass no server without a result`(_ role: DatabaseRole) {
    #expect(role.outcome(of: [], took: "") == .failure("unexpected response: "))
  }

  @Test(arguments: [
    ("role:master\r\n", CheckOutcome.success("master in 1 ms")),
    ("role:slave\r\nmaster_host:a\r\nmaster_port:1\r\nmaster_link_status:up\r\n", .replica("it is a replica of a:1")),
    (
      "role:slave\r\nmaster_host:a\r\nmaster_port:1\r\nmaster_link_status:down\r\n",
      .deposed("it is a replica of a:1, but has no link to it")
    ),
  ])
  func `wait for the whole reply of Redis`(_ info: String, _ wanted: CheckOutcome) {
    let question = RedisQuestion(.role, password: "secret")
    let reply = Array("+OK\r\n$\(info.utf8.count)\r\n\(info)\r\n".utf8)
    for count in reply.indices { #expect(question.outcome(of: Array(reply[..<count]), took: "1 ms") == nil) }
    #expect(question.outcome(of: reply, took: "1 ms") == wanted)
  }

  @Test func `never show a password that the server repeats`() {
    let reply = Array("-ERR unknown command 'AUTH', with args beginning with: 'long-sec'\r\n".utf8)
    #expect(
      RedisQuestion(.life, password: "long-secret").outcome(of: reply, took: "")
        == .failure("redis says: ERR unknown command 'AUTH', with args beginning with: '***'"))
  }

  /// The server's own word comes first. `y` agrees, `n` names another master, `x` has failed, and `.` has not responded yet.
  @Test(arguments: [
    ("yyy.", "success"), ("yy..", "nil"), ("yyn.", "nil"), ("yynn", "deposed"), ("ynn.", "deposed"),
    ("yyxx", "failure"),
    ("yynx", "failure"), ("xnn.", "deposed"), ("xyyy", "silence"), (".yyy", "nil"), ("yyynn", "failure"),
  ])
  func `need a majority of the Sentinels`(_ replies: String, _ wanted: String) {
    let outcomes: [Character: CheckOutcome] = ["y": .success(""), "n": .deposed("b:1"), "x": .silence("no response")]
    var vote = SentinelVote(sentinelCount: replies.count - 1)
    (vote.own, vote.votes) = (outcomes[replies.first!], replies.dropFirst().map { outcomes[$0] })
    #expect((vote.outcome.map { "\($0)" } ?? "nil").hasPrefix(wanted))
  }

  /// Each word is one check, as above. The last one has the verdict.
  @Test(arguments: [
    ("yyy. .nn.", "deposed"), ("yyy. xyyx .nn.", "deposed"), ("yyy. .ny.", "nil"), ("yyy. .nn. .nn.", "nil"),
    ("ynn. yyn.", "failure"), ("ynn. yy..", "nil"), ("ynn. yyn. yyy. yyn.", "nil"),
    ("ynn. yyn. yyn. yyn. yyn. yyn.", "nil"),
  ])
  func `wait for no dead host during a failover`(_ checks: String, _ wanted: String) {
    let outcomes: [Character: CheckOutcome] = ["y": .success(""), "n": .deposed("b:1"), "x": .silence("no response")]
    var vote = SentinelVote(sentinelCount: 3)
    for replies in checks.split(separator: " ") {
      vote.beginRound()
      (vote.own, vote.votes) = (outcomes[replies.first!], replies.dropFirst().map { outcomes[$0] })
    }
    #expect((vote.outcome.map { "\($0)" } ?? "nil").hasPrefix(wanted))
  }

  @Test func `take a server down at once for its role, and keep checking a replica`() {
    let now = Instant(nanoseconds: 0)
    for outcome in [CheckOutcome.replica("replica"), .deposed("deposed")] {
      var health = HealthState(settings: HealthSettings(every: .seconds(1), down: .seconds(60)), now: now, seed: 1)
      _ = health.handle(.success(""), now: now)
      #expect(health.handle(.failure(""), now: now) == nil)
      #expect(health.handle(outcome, now: now)?.verdict == .down)
      for _ in 0..<20 { _ = health.handle(outcome, now: now) }
      #expect(health.isReplica == (outcome == .replica("replica")))
      #expect((health.nextCheck - now < .seconds(2)) == health.isReplica)
      _ = health.handle(.failure("refused"), now: now)
      #expect(!health.isReplica)
    }
  }

  @Test(arguments: [(0, true, true), (2, false, false), (3, true, false), (5, true, false), (9, false, false)])
  func `judge a name server by its code`(_ code: Int, _ passesWithoutName: Bool, _ passesWithName: Bool) {
    let query: [UInt8] = [1, 2, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
    func passes(_ reply: [UInt8], _ name: String?) -> Bool {
      if case .success = DNSReply.outcome(of: reply[...], to: query, name: name, took: "") { true } else { false }
    }
    let reply: [UInt8] = [1, 2, 0x81, UInt8(code)] + query[4...]
    #expect(passes(reply, nil) == passesWithoutName && passes(reply, "a.example") == passesWithName)
    #expect(!passes(query, nil), "an echo is no response")
  }
}
