// The limits that receivers set, and problems that a receiver could miss.

import AlertDelivery
import Alerts
import Primitives
import Simulator
import Testing

@Suite struct ReceiverLimitsTests {
  @Test(arguments: [("https://ntfy.sh/topic", true), ("https://ntfy.example.org/topic", false)])
  func `only the public ntfy server has a daily quota`(url: String, hasQuota: Bool) throws {
    var receiver = Receiver(name: "phone", destination: url, way: .webhook(try #require(WebhookURL(url))))
    receiver.format = .ntfy
    #expect(receiver.hasDailyQuota == hasQuota)
  }

  private func started(_ nodeCount: Int) -> AlertWorld {
    var world = AlertWorld(nodeCount: nodeCount)
    world.run(seconds: 6)
    return world
  }

  @Test("no node repeats a message before its Retry-After") func retryAfter() {
    var world = started(3)
    (world.receiverWorks, world.advice) = (false, RetryAdvice(notBefore: .seconds(100)))
    world.facts = [AlertWorld.down("app/s1")]
    world.run(seconds: 90)
    #expect(world.attempts == 1)
    world.receiverWorks = true
    world.run(seconds: 30)
    #expect(world.events.map(\.status) == [.firing])
  }

  @Test(
    "a deleted webhook is tried ever more rarely, and a busy one every minute",
    arguments: [401, 403, 404, 410, 429, 503])
  func permanent(_ status: Int) {
    var world = started(1)
    (world.receiverWorks, world.advice) = (false, RetryAdvice(httpStatus: status, retryAfter: nil))
    world.facts = [AlertWorld.down("app/s1")]
    world.run(seconds: 1_100)
    #expect((status < 429 ? 9...11 : 20...25).contains(world.attempts))
  }

  @Test("a daily quota holds back other messages, but not a critical problem") func quota() {
    var world = started(1)
    world.hasDailyQuota = true
    for turn in 0..<70 {
      world.facts = [AlertWorld.down("app/s\(turn)")]
      world.run(seconds: 31)
    }
    let count = world.inbox.count
    #expect((50...55).contains(count))
    world.facts.append(Fact(.critical, "vip/web", text: "no holder", recovery: "a holder"))
    world.run(seconds: 8)
    #expect(world.inbox.dropFirst(count).contains { $0.notice.events.first?.text == "no holder" })
  }

  @Test("pagers show a problem that ended while they were unreachable") func missed() throws {
    var world = started(1)
    (world.receiverWorks, world.facts) = (false, [AlertWorld.down("app/s1")])
    world.run(seconds: 10)
    world.facts = []
    world.run(seconds: 10)
    world.receiverWorks = true
    world.run(seconds: 70)
    let letter = Letter(try #require(world.inbox.first?.notice), cluster: "a", node: "n1")
    let url = try #require(WebhookURL("https://pd.example/v2/enqueue"))
    let pages = try letter.requests(to: url, as: .pagerDuty, key: "K", now: 0)
    #expect(pages.map { $0.body.contains(#""event_action":"trigger""#) } == [true, false])
    let alerts = try letter.requests(to: url, as: .alertmanager, key: "", now: 0)
    #expect(alerts[0].body.contains(#""endsAt":"1970-01-01T00:10:00.000Z""#))
  }

  @Test("a receiver learns of the end of an open problem whose kind it no longer wants") func removedKind() {
    var world = started(2)
    world.facts = [AlertWorld.down("app/s1")]
    world.run(seconds: 10)
    (world.kinds, world.facts) = ([.critical], [AlertWorld.down("app/s2")])
    world.run(seconds: 10)
    #expect(world.events.map(\.text) == ["server app/s1 is down", "server app/s1 is up"])
  }

  @Test("short absences of a member do not restart the delay of its problem") func absences() {
    var world = started(1)
    var lossy = Fact(.degraded, "node/n2/loss", text: "loss", recovery: "no loss")
    lossy.patience = .seconds(20)
    for _ in 0..<4 {
      world.facts = [lossy]
      world.run(seconds: 8)
      world.facts = [.unknown(.degraded, "node/n2/")]
      world.run(seconds: 1)
    }
    #expect(world.events.map(\.text) == ["loss"])
  }

  @Test("a VIP that keeps moving is told, although single pauses are not", arguments: [6, 40]) func restless(
    _ moves: Int
  ) {
    var world = started(1)
    for turn in 0...moves {
      var fact = Fact.held(.vipMoved, "db", by: "n\(turn % 2 + 1)", cause: "")
      fact.patience = .seconds(3)
      world.facts = [fact]
      world.run(seconds: turn == 0 ? 10 : 2)
    }
    #expect(world.events.isEmpty == (moves == 6))
  }

  @Test("a server's message may show the host, and no other part of the URL") func secrets() throws {
    let url = try #require(WebhookURL("https://me:hunter2@ntfy.example/hooks/t0ken-abcd?auth=a%2Fxyzzy"))
    #expect(Set(url.secretWords) == ["hunter2", "hooks", "t0ken", "abcd", "auth", "2Fxyzzy", "xyzzy"])
  }
}
