// The requests that chat and paging services get, and the name by which mail is sent.

import AlertDelivery
import Alerts
import Primitives
import Simulator
import Testing

@Suite struct WebhookFormatTests {
  private func requests(_ format: WebhookFormat, _ url: String, _ notice: Notice? = nil) throws -> [Letter.Request] {
    let letter = Letter(notice ?? .test(by: "<users/all> @all *x*", unixNanoseconds: 0), cluster: "a", node: "n1")
    return try letter.requests(to: #require(WebhookURL(url)), as: format, key: "K", now: 0)
  }

  @Test("Discord confirms the message, and reads no mention or markup in it") func discord() throws {
    let request = try requests(.discord, "https://chat.example/api/webhooks/1/t?thread_id=2")[0]
    #expect(request.url.hasSuffix("?thread_id=2&wait=true"))
    #expect(request.body.hasPrefix(#"{"allowed_mentions":{"parse":[]},"content":"\\[afloat a\\] TEST"#))
    #expect(request.body.contains(#"\\@all \\*x\\*"#))
  }

  @Test("Google Chat gets no other field than the text") func googleChat() throws {
    #expect(
      try requests(.googleChat, "https://chat.example/v1")[0].body
        == "{\"text\":\"[afloat a] TEST: alerts reach this receiver (asked by <\u{200b}users/all> @all *x*) [1970-01-01T00:00:00Z]\"}"
    )
  }

  @Test("Teams gets an adaptive card with plain text") func teams() throws {
    let body = try requests(.teams, "https://flows.example/run")[0].body
    #expect(body.contains(#""contentType":"application/vnd.microsoft.card.adaptive"}],"type":"message"}"#))
    #expect(body.contains(#"{"inlines":[{"text":"[afloat a]","type":"TextRun"}],"type":"RichTextBlock"}"#))
  }

  @Test(
    "ntfy gets the topic in the body",
    arguments: [
      ("https://n.example/ops", "https://n.example/"),
      ("https://n.example/ntfy/ops/?auth=a/b", "https://n.example/ntfy/?auth=a/b"),
    ])
  func ntfy(_ url: String, _ root: String) throws {
    let request = try requests(.ntfy, url)[0]
    #expect(request.url == root && request.body.hasSuffix(#""topic":"ops"}"#))
  }

  @Test("PagerDuty resolves a problem by its key, and a move pages nobody") func pagerDuty() throws {
    var world = AlertWorld(nodeCount: 2)
    world.run(seconds: 6)
    world.nodes[0].isUp = false
    world.run(seconds: 15)
    world.nodes[0].isUp = true
    world.run(seconds: 30)
    let all = try world.inbox.flatMap { try requests(.pagerDuty, "https://pd.example/v2/enqueue", $0.notice) }
    let problems = all.filter { $0.url.hasSuffix("/v2/enqueue") }.map { $0.body.split(separator: ",").prefix(2) }
    #expect(problems.map { $0[1] } == [#""event_action":"trigger""#, #""event_action":"resolve""#])
    #expect(Set(problems.map { $0[0] }).count == 1)
    #expect(
      all.count { $0.url.hasSuffix("/v2/change/enqueue") } == 2
        && all.allSatisfy { $0.body.contains(#""routing_key":"K""#) })
  }

  @Test("a long message fits Discord's limit") func long() throws {
    var world = AlertWorld(nodeCount: 1)
    world.run(seconds: 6)
    world.facts = (0..<30).map { AlertWorld.down("p\($0)/" + String(repeating: "ä", count: 150)) }
    world.run(seconds: 16)
    #expect(try requests(.discord, "https://chat.example/", world.inbox[0].notice)[0].body.count < 2_200)
  }

  @Test("planned moves are no flaps, so a failover after them is told at once") func plannedMoves() {
    var world = AlertWorld(nodeCount: 1)
    for turn in 0..<8 {
      world.facts = [.held(.leaderChanged, "db", by: "n\(turn % 2 + 1)", cause: "", isPlanned: turn < 7)]
      world.run(seconds: 10)
    }
    #expect(world.events.count == 7 && !world.events.contains(where: \.isFlapping))
  }

  @Test(
    "a mail server hears the full name, or an address",
    arguments: [
      ("n1.example.org", "", "n1.example.org"), ("n1", "127.0.1.1\tn1.example.org n1 # own\r\n", "n1.example.org"),
      ("n1", "127.0.1.1 n1 n1.localdomain\n192.0.2.9 n10.example.org", "%5B192.0.2.11%5D"),
    ])
  func greeting(_ name: String, _ hosts: String, _ path: String) {
    let addresses = ["127.0.0.1", "192.0.2.11"].compactMap { IPAddress($0) }
    #expect(MailHost(name: name, hosts: hosts, addresses: addresses).greetingAsPath == path)
  }
}
