// Conditions, their order and their JSON.

import APIModel
import FoundationEssentials
import Testing

@Suite struct Conditions {
  @Test func `come worst first and by topic, and a warning comes once`() {
    let warning = Condition(.agentUnreachable, .node("n2"), "w")
    let all = [
      warning, Condition(.memberDead, .node("n3"), "m"),
      Condition(.serverDown, .server("s", of: "p"), "s"),
      warning, Condition(.nameOutage, .name("www"), "n"),
    ]
    #expect(all.ranked.map(\.message) == ["n", "s", "m", "w"])
    #expect([all.verdict, Array(all.prefix(2)).verdict, [warning].verdict] == [.critical, .degraded, .ok])
  }

  @Test func `of many DNS names fold into one for each kind and site`() {
    let all = ["a", "b", "b"].flatMap {
      [Condition(.nameOutage, .name($0), "n"), Condition(.siteUnhealthy, .site($0), "s")]
    }
    #expect(all.foldingNames.map(\.subject) == [.name("a"), .site("a"), .site("b")])
  }

  @Test func `of a later version are read`() throws {
    let json =
      #"{"severity":"degraded","code":"new_fault","subject":"vip/web","message":"m","remedy":"r","nodes":["n1"]}"#
    let condition = try JSONDecoder().decode(Condition.self, from: Data(json.utf8))
    #expect(condition.code == .unknown && condition.subject == .vip("web"))
    #expect(condition.text == "m (r)" && condition.concerns(node: "n1"))
  }
}
