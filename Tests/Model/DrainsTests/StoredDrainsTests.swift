// Drains as the code of commit 073402de has stored them: those of members in `intents`, and those of servers in `zone.json`.

import Drains
import Foundation
import Intents
import Primitives
import Testing

@Suite struct StoredDrainsTests {
  private let n1: NodeName = NodeName("n1")!

  @Test func `the drains of members keep their meaning, and only gain the owner`() throws {
    let text: String = """
      afloat-intents 1
      drain/n2 1 n1 by=rolling-d7043291@n1 deadline=1799120912028207941 on-deadline=fail reason= since=1799120312028207941
      drain/n3 1 n1 by=root@n1 deadline=1799120912620124577 on-deadline=fail reason= since=1799120312620124577 \
      until-healthy=yes until-reboot=yes
      end 2 0112deaa30ca369d

      """
    let stored: Intents = try Intents(text: text)
    let drains: [(key: NodeName, value: DrainIntent)] = stored.drains.sorted { $0.key < $1.key }
    #expect(drains.map(\.value.owner) == [.rolling(member: n1), .reboot])
    var again: Intents = Intents()
    for (node, drain) in drains { try again.setDrain(drain, of: node, author: n1) }
    let lines: [Substring] = again.text.replacing(#/ owner=\S+/#, with: "").split(separator: "\n")
    #expect(again.drains == stored.drains && lines.dropLast() == text.split(separator: "\n").dropLast())
  }

  @Test func `the drains of servers keep their meaning`() throws {
    let text: String = """
      [{"by":"root@n1","deadlineUnixNanoseconds":1799120908893784370,"onDeadline":"fail","reason":"a new disk",
        "sinceUnixNanoseconds":1799120308893784370,"untilReboot":false},
       {"by":"root@s2","deadlineUnixNanoseconds":1799120908998091075,"onDeadline":"fail","reason":"",
        "sinceUnixNanoseconds":1799120308998091075,"untilReboot":true},
       {"by":"root@s3","deadlineUnixNanoseconds":1799120909083462207,"onDeadline":"fail","reason":"updates",
        "sinceUnixNanoseconds":1799120309083462207,"untilHealthy":true,"untilReboot":true},
       {"by":"root@s4","deadlineUnixNanoseconds":1799120909221730772,"isLeaving":true,"onDeadline":"fail",
        "reason":"it leaves the zone","sinceUnixNanoseconds":1799120309221730772,"untilReboot":false},
       {"by":"rolling-5d5a63f2@n1","deadlineUnixNanoseconds":1799120909429080464,"onDeadline":"fail","reason":"",
        "sinceUnixNanoseconds":1799120309429080464,"untilReboot":false}]
      """
    let drains: [DrainIntent] = try JSONDecoder().decode([DrainIntent].self, from: Data(text.utf8))
    #expect(drains.map(\.owner) == [.operator, .reboot, .reboot, .leave, .rolling(member: n1)])
    #expect(drains.map { $0.afterReboot == $0 } == [true, false, false, true, true])
    #expect(drains.map { $0.afterReboot?.awaitsHealth } == [false, nil, true, false, false])
    #expect(drains.map(\.gracePeriod) == [.zero, .zero, .zero, .zero, .seconds(10)])
    #expect(drains.allSatisfy { $0.span == .seconds(600) && $0.onDeadline == .fail })
  }
}
