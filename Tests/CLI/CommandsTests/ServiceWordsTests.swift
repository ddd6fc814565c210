// What `afloat services` and `afloat status` print of stateful services.

import APIModel
import Commands
import Control
import Testing

@Suite struct ServiceWordsTests {
  private let views = Views(style: Style(isColoured: false), now: APITime(unixNanoseconds: 20_000_000_000_000))

  private var service: APIService {
    APIService(
      name: "db", leader: "n1", term: 17, leaseMilliseconds: 120, state: "leading", kind: "postgresql", vip: "db",
      since: APITime(unixNanoseconds: 9_200_000_000_000), acknowledgements: 1,
      members: [
        APIServiceMember(name: "n1", role: "leader", counts: true, fit: true, position: 0x5_0001_4800),
        APIServiceMember(
          name: "n2", role: "follower", counts: true, fit: true, streaming: true, position: 0x5_0001_4800,
          behindBytes: 0, reason: "could take over"),
        APIServiceMember(name: "n3", role: "witness", reason: "votes only"),
      ])
  }

  @Test func `who leads, and every member with its reason`() {
    let expected = """
      db: led by n1 for 3 h, term 17, with VIP db; each write reaches 1 replica before it is acknowledged
      MEMBER  ROLE      SYNCHRONOUS  POSITION    WHY
      n1      leader    yes          5/14800     -
      n2      follower  yes          up to date  could take over
      n3      witness   no           -           votes only

      """
    #expect(views.services([service]) == expected)
    #expect(views.services([]) == "no services\n")
  }

  @Test func `a service without copies has no columns for them`() {
    var service = service
    service.acknowledgements = nil
    service.members = [APIServiceMember(name: "n1", role: "standby", fit: true, reason: "could take over")]
    #expect(
      views.services([service]).hasSuffix("with VIP db\nMEMBER  ROLE     WHY\nn1      standby  could take over\n"))
  }

  @Test(arguments: [(["n4", "n2"], "n4, n2"), ([], "nobody else")])
  func `the status shows the published successors`(successors: [String], shown: String) {
    var service = service
    service.placement = APIPlacement(successors: successors)
    let status = APIStatus(verdict: .ok, reasons: [], cluster: "z", node: "n1", version: "1", services: [service])
    #expect(views.status(status).contains("leading  \(shown)\n"))
  }

  @Test func `a pause is said where the service has no leader too`() {
    var service = service
    service.leader = nil
    service.state = "no leader"
    service.paused = true
    service.placement = APIPlacement(successors: ["n1", "n2"])
    let text = views.services([service])
    #expect(text.hasPrefix("db: no leader for 3 h, term 17"))
    #expect(text.contains("paused: nothing is started, stopped or promoted until you run afloat resume db\n"))
    let status = APIStatus(verdict: .critical, reasons: [], cluster: "z", node: "n1", version: "1", services: [service])
    #expect(views.status(status).contains("db       nobody  3 h ago  no leader, paused  n1, n2\n"))
  }
}
