// The decisions of an adoption.

import APIModel
import AdoptionFeature
import Control
import Primitives
import Testing

@Suite("Adoption") struct AdoptionTests {
  let n1 = NodeName("n1")!
  let n2 = NodeName("n2")!
  var begun: AdoptionOrder { AdoptionOrder().begun(by: n1, homes: ["a": n1]) }

  func finished(_ order: AdoptionOrder) -> AdoptionOrder {
    (0..<20).reduce(order) { order, _ in order.following([.init(order: order)]) }
  }

  func survey(_ first: Set<String>, _ second: Set<String>, failback: Failback = .never) -> AdoptionSurvey {
    let reports = [n1: first, n2: second].mapValues { held in
      var report = AdoptionReport(order: AdoptionOrder())
      report.foreignVIPs = held
      return report
    }
    let vips = ["a", "b"].map {
      VIPConfiguration(name: $0, addresses: [], interface: "eth0", prefer: [n2], failback: failback, announce: .zero)
    }
    return AdoptionSurvey(order: AdoptionOrder(), members: [n1, n2], vips: vips, reports: reports)
  }

  @Test("a step waits for members that are silent, busy or behind") func barrier() {
    let done = AdoptionReport(order: begun)
    let others: [AdoptionReport?] = [nil, .init(order: begun, waiting: "busy"), .init(order: AdoptionOrder())]
    for other in others { #expect(begun.following([done, other]) == begun) }
    #expect(begun.following([done, done]).phase == .stoppingBackups)
  }

  @Test("runs end at rest, and a member without state catches up") func rest() {
    #expect(finished(begun).phase == .adopted)
    #expect(finished(finished(begun).begun(by: n2, homes: [:])).phase == .watching)
    #expect(AdoptionOrder().following([nil, .init(order: finished(begun))]) == finished(begun))
  }

  @Test("two runs that begin at once become one") func rivals() {
    let other = AdoptionOrder().begun(by: n2, homes: ["a": n2])
    let reports: [AdoptionReport?] = [.init(order: begun), .init(order: other)]
    #expect(begun.following(reports) == other)
    #expect(other.following(reports) == other)
  }

  @Test("a failed undoing outranks its own end") func turningBack() {
    let undoing = finished(begun).begun(by: n2, homes: ["a": n1])
    #expect(undoing.turnedBack(by: n1, because: "no move").phase == .adopted)
    let back = undoing.following([.init(order: undoing)]).turnedBack(by: n1, because: "no daemon")
    #expect(back.phase == .pinning && back.homes == undoing.homes)
    #expect(finished(undoing).following([.init(order: back)]) == back)
  }

  @Test("each VIP is taken on its holder, and the forecast goes by failback") func homes() {
    let found = survey(["a"], ["b"]).adopting()
    #expect(found.homes == ["a": n1, "b": n2])
    #expect(found.obstacles + found.doubts == [])
    #expect(survey(["a"], ["b"]).shown.vips[0].afloat == "n1")
    #expect(survey(["a"], ["b"], failback: .atOnce).shown.vips[0].afloat == "n2")
  }

  @Test("two holders, a silent member and a missing gate cannot be forced") func obstacles() {
    #expect(survey(["a", "b"], ["b"]).adopting().obstacles.count == 1)
    #expect(survey(["a"], []).adopting().doubts.count == 1)
    var split = survey(["a"], ["b"])
    split.reports[n1]?.hasGate = false
    #expect(split.adopting().obstacles.first?.hasPrefix("n1 has no kernel gate") == true)
    split.reports[n2] = nil
    #expect(split.adopting().obstacles.first?.hasPrefix("n2 is not reporting") == true)
  }

  @Test(
    "keepalived's file is found",
    arguments: [["-f", "k"], ["-nf", "k"], ["-fk"], ["--use-file=k"], ["--dont-fork", "--use-file", "k"]])
  func file(_ arguments: [String]) { #expect(KeepalivedDuties.file(in: arguments) == "k") }

  @Test("addresses outside the VIPs are losses, and peers and comments are not") func losses() {
    let text =
      "virtual_ipaddress\r\n{\r\n192.0.2.1/24\r\n192.0.2.2 dev eth0\r\n}\r\nunicast_peer {\n192.0.2.3\n}\n! virtual_routes {"
    #expect(
      KeepalivedDuties.losses(in: text, besides: [IPAddress("192.0.2.1")!], routes: []) == [
        "keepalived's address 192.0.2.2 is not part of any VIP (add it under `vips:`, or it is lost when keepalived stops)"
      ])
  }

  @Test(arguments: [
    ("203.0.113.0/24 via 192.0.2.1", false), ("default via 192.0.2.1", false), ("to 203.0.113.0/25 dev eth0", true),
    ("default via 192.0.2.1 table main", false), ("default via 192.0.2.1\ndefault via 192.0.2.2 table isp", true),
    ("default via 192.0.2.1\ndefault via 192.0.2.2 metric 5", true), ("default via 2001:db8::1", true),
    ("198.51.100.0/24 via 192.0.2.9", true), ("src 192.0.2.1 to 192.0.2.9 dev eth0", false),
    ("203.0.113.0/24 dev eth0 table 7", true), ("2001:db8::/32 dev eth0", true),
    ("2001:db8::/32 dev eth0 table 7", false), ("2001:db8::/32 dev eth0 table isp", false),
  ])
  func `a virtual route is a loss unless a VIP has it`(line: String, isLost: Bool) {
    let networks: [String] = ["2001:db8::/32", "203.0.113.0/24", "0.0.0.0/0", "192.0.2.9/32"]
    var routes: [VIPRoute] = networks.map { VIPRoute(to: AddressPrefix($0)!) }
    routes[0].table = 7
    let text = "virtual_routes\n{\n\(line)\n}\npriority 100"
    #expect(KeepalivedDuties.losses(in: text, besides: [], routes: routes).isEmpty != isLost)
  }
}
