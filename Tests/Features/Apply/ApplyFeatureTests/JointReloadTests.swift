// The decisions of a reload of all members.

import APIModel
import AgentKit
import ApplyFeature
import Primitives
import Testing

@Suite("Joint reloads") struct JointReloadTests {
  let n1 = NodeName("n1")!
  let n2 = NodeName("n2")!

  @Test("a reload of all needs every answer and one file, and names members that did not go back") func jointReload() {
    func round(_ files: [NodeName: String]) -> JointReloadRound {
      JointReloadRound(
        members: [n1, n2],
        answers: files.mapValues { .reloaded(.init(applied: false, changes: [], warnings: [], configuration: $0)) })
    }
    #expect(round([n1: "a", n2: "a"]).refusal(allowsDifferent: false) == nil)
    #expect(
      round([n1: "a", n2: "b"]).refusal(allowsDifferent: false)?.body.lines == [
        "n1: file checksum a", "n2: file checksum b",
      ])
    #expect(round([n1: "a"]).refusal(allowsDifferent: true) != nil)
    #expect(round([n1: "a"]).refusal(after: round([n1: "a"])).status == 503)
  }
}
