// The predictions of `afloat explain`.

import APIModel
import Commands
import Control
import Primitives
import Testing

@Suite struct ExplainerTests {
  private func explainer(_ change: (inout APIStatus) -> Void = { _ in }) -> Explainer {
    let names = ["n1", "n2", "n3"]
    let voters = names.map { NodeName($0)! }
    var status = APIStatus(
      verdict: .ok, reasons: [], cluster: "z", node: "n1", version: "",
      members: names.map { APIMember(name: $0, address: "", role: "voter", state: .alive, isSelf: $0 == "n1") },
      vips: [
        APIVIP(
          name: "web", addresses: [], interface: "", holder: "n1", since: nil, cause: "", quorum: "majority",
          eligible: names)
      ],
      services: [
        APIService(
          name: "db", leader: "n1", term: 1, leaseMilliseconds: 120, state: "leading", acknowledgements: 1,
          members: names.map { APIServiceMember(name: $0, role: "follower", counts: $0 != "n3", fit: true) })
      ])
    status.vips[0].placement = APIPlacement(successors: ["n3", "n2"])
    status.services[0].placement = APIPlacement(successors: ["n2"])
    change(&status)
    var rules = APIRules(voters: voters, vips: [], services: [], pools: [])
    rules.vips["web"] = .init("web", voters: voters, prefer: voters.reversed(), failback: .never)
    return Explainer(status, rules: rules, events: [], now: APITime(unixNanoseconds: 0))
  }

  @Test("the successor is the first of the published placement") func successor() throws {
    #expect(try explainer().vip("web").why.contains("n3 ranks higher, but failback is set to never"))
    #expect(try explainer().vip("web").changes[0] == "if n1 fails, n3 takes VIP web")
    let unfit = APIPlacement(
      successors: ["n2"], excluded: [.init(node: "n2", reason: "requirements", cause: "it fails")])
    let answer = try explainer { $0.vips[0].placement = unfit }.vip("web")
    #expect(answer.changes[0] == "if n1 fails, n2 takes VIP web as the last resort")
    #expect(answer.why.contains("n2 is not eligible: it fails"))
  }

  @Test("no successor is promised without a spare vote") func lastVote() throws {
    let explainer = explainer { $0.members[2].state = .dead }
    #expect(try explainer.vip("web").changes[0] == "if n1 fails, no majority is left, and VIP web has no holder")
    #expect(try explainer.node("n2").changes[0] == "if it fails, the voters lose their majority")
  }

  @Test("only a copy that counts is a candidate, and none during a pause") func service() throws {
    #expect(try explainer().service("db").changes[0].hasSuffix("(candidates: n2)"))
    #expect(try explainer { $0.services[0].paused = true }.service("db").changes[0].hasSuffix("since it is paused"))
  }

  @Test("an unknown name lists the known ones") func unknown() {
    #expect(throws: APIError(error: "there is no VIP wbe (known VIPs: web)")) { try explainer().vip("wbe") }
  }
}
