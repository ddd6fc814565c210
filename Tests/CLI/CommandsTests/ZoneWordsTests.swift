// A zone on the screen, and the arguments and the outcome of a join.

import APIModel
import Commands
import Control
import Primitives
import Testing

@Suite("Words about a zone") struct ZoneWordsTests {
  private let views = ViewsTests.plain
  private let now = ViewsTests.now

  private func membership(_ state: APIServer.State, fault: String? = nil) -> APIMembership {
    let core = (1...3).map {
      APIMembership.CoreMember(name: "n\($0)", address: "192.0.2.1\($0):7077", fault: $0 == 3 ? fault : nil)
    }
    var membership = APIMembership(cluster: "zone-a", name: "web-117", labels: ["app"], core: core)
    membership.seen = APIZoneServer(name: "web-117", labels: ["app"], state: .alive, joined: now)
    membership.seen?.pools = ["app": state]
    return membership
  }

  @Test func theSummaryNamesSilentServers() {
    var zone = APIZoneSummary()
    (zone.alive, zone.drained, zone.silent, zone.labels) = (212, 2, 1, ["db": 15, "app": 200])
    zone.someSilent = [APIZoneServer(name: "web-117", labels: [], state: .silent, joined: now)]
    zone.someSilent[0].lastHeardMilliseconds = 40_200
    #expect(views.zone(zone) == "servers: 212 alive, 2 drained, 1 unreachable: web-117, 40 s\nlabels: app 200, db 15\n")
  }

  @Test func aStatusOfAThousandServersFitsAScreen() {
    let servers = (0..<1_000).map { (number: Int) in
      APIServer(
        name: "web-\(number)", address: "192.0.2.21:80", state: number < 100 ? .drain : number == 999 ? .down : .up,
        weight: 100, connections: 0, requests: 0, failures: 0, lastCheck: "")
    }
    var status = APIStatus(verdict: .degraded, reasons: [], cluster: "zone-a", node: "n1", version: "0.2.0")
    status.pools = [APIPool(name: "app", servers: servers)]
    status.pools[0].label = "app"
    status.drains = (0..<100).map { APIDrain(node: "web-\($0)", phase: .drained, by: "ann", reason: "", since: now) }
    status.zone = APIZoneSummary()
    status.zone?.alive = 900
    let text = views.status(status)
    #expect(text.split(separator: "\n").count < 24)
    for words in ["899 up, 100 drain, 1 down", "app/web-999", "and 95 more drains"] { #expect(text.contains(words)) }
  }

  @Test func aServerShowsEachFault() {
    let text = views.membership(membership(.up, fault: "connection refused"))
    #expect(text.hasPrefix("server web-117 (app) of zone-a\n") && text.contains("192.0.2.13:7077  connection refused"))
  }

  @Test func aJoinWaitsForMembersAndPoolsAndTellsTheFirstTimeOfServing() {
    var report = JoinReport(cluster: "zone-a", name: "web-117")
    report.take(membership(.down, fault: "no answer"), elapsed: .seconds(1))
    #expect(report.missing.count == 2 && report.text.contains("connected to n1, n2; not serving yet"))
    report.take(membership(.up, fault: "no answer"), elapsed: .milliseconds(1_800))
    report.take(membership(.up), elapsed: .seconds(3))
    #expect(report.text == "joined zone-a as web-117 (app); connected to n1, n2, n3; serving after 1.8 s\n")
  }

  @Test func aJoinNamesTheOrderThatEndsMaintenance() {
    var report = JoinReport(cluster: "zone-a", name: "web-117")
    report.take(membership(.maint), elapsed: .seconds(1))
    #expect(report.text.contains("afloat server app/NAME ready") && !report.text.contains("application"))
  }

  @Test func addressesOfBothFamiliesGetTheUsualPort() throws {
    let word = CoreAddresses.word(["192.0.2.11", "192.0.2.12:9", "2001:db8::1", "[2001:db8::2]", "[2001:db8::3]:9"])
    #expect(word.hasPrefix("'"))
    #expect(try CoreAddresses.endpoints(word).map(\.port) == [7077, 9, 7077, 7077, 9])
  }

  @Test(arguments: ["", ",", "192.0.2.11:0", "n1:", ":7077", "a b"])
  func otherWordsAreNoAddresses(word: String) {
    #expect(throws: CommandFailure.self) { try CoreAddresses.endpoints(word) }
  }
}
