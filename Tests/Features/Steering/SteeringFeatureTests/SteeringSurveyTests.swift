// Shares, blame and departures in a cluster of three, in which n1 holds the VIP.

import APIModel
import Control
import Primitives
import SteeringFeature
import Testing

private let nodes = ["n1", "n2", "n3"].map { NodeName($0)! }

private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

private func survey(of reporting: Range<Int> = 0..<3, _ change: (Int, inout SteeringReport) -> Void) -> SteeringSurvey {
  var reports: [NodeName: SteeringReport] = [:]
  for index in reporting {
    var (report, vip) = (SteeringReport(), SteeringReport.VIP())
    report.voters = nodes
    (vip.steers, vip.targets) = (index == 0, report.mask(of: nodes))
    report.vips["web"] = vip
    change(index, &report)
    reports[nodes[index]] = report
  }
  return SteeringSurvey(reports: reports, holders: ["web": nodes[0]])
}

struct SteeringSurveyTests {
  @Test func `shares follow new connections, then open ones, then readiness`() {
    func shares(new: [UInt32], open: [UInt32]) -> [Double] {
      survey {
        $1.vips["web"]?.accepted = new[$0]
        $1.vips["web"]?.connections = open[$0]
        $1.vips["web"]?.targets = 0b011
      }.shares(of: "web", among: nodes).map(\.share)
    }
    #expect(shares(new: [300, 100, 0], open: [0, 0, 9_000]) == [0.75, 0.25, 0])
    #expect(shares(new: [2, 0, 0], open: [100, 100, 200]) == [0.25, 0.25, 0.5])
    #expect(shares(new: [0, 0, 0], open: [0, 0, 0]) == [0.5, 0.5, 0])
  }

  @Test func `failing handshakes are reported, but not a flood or a scan of the holder`() {
    func blamed(_ completed: UInt32?...) -> [Int] {
      let all = survey {
        $1.vips["web"]?.accepted = 100
        $1.vips["web"]?.completed = completed[$0]
      }
      return nodes.indices.filter { all.failsHandshakes(nodes[$0], at: "web") }
    }
    #expect(blamed(95, 10, nil) == [1] && blamed(95, 50, 95) == [1])
    #expect(blamed(0, 95, 95) == [0])
    #expect(blamed(5, 5, 5).isEmpty && blamed(5, 95, 95).isEmpty && blamed(200, 50, 50).isEmpty)
  }

  @Test func `faults have the numbers of the previous release`() {
    let faults: [ShareFault] = [.packetLoss, .brokenLink, .otherEndOfLink, .failingHandshakes]
    let read = (UInt8(1)...4).map { number in
      survey { $1.vips["web"]?.fault = number }.fault(of: nodes[0], for: "web")
    }
    #expect(read == faults && faults.map(\.rawValue) == [1, 2, 3, 4])
  }

  @Test func `enough members keep their shares`() {
    func leaving(_ faults: ShareFault?...) -> [Int] {
      let all = survey { $1.vips["web"]?.fault = faults[$0]?.rawValue }
      return nodes.indices.filter { all.countsFault(of: nodes[$0], for: "web") }
    }
    #expect(leaving(nil, .failingHandshakes, nil) == [1])
    #expect(leaving(nil, .failingHandshakes, .failingHandshakes).isEmpty)
    #expect(leaving(.failingHandshakes, nil, nil).isEmpty)
    #expect(leaving(nil, .otherEndOfLink, .brokenLink) == [2])
    #expect(leaving(.packetLoss, nil, nil) == [0])
  }

  @Test func `a member retries its handshakes after growing pauses`() {
    var timer = ShareFaultTimer()
    let steps: [(Int64, Bool)] = [(0, true), (3, true), (32, false), (33, true), (36, true), (95, false), (96, false)]
    let isOut = steps.map {
      timer.follow($1 ? [.failingHandshakes] : [], isHolder: false, hasShare: $1, now: at($0)) != nil
    }
    #expect(isOut == [false, true, true, false, true, true, false])
  }

  @Test func `a member that has kept its share needs no pause`() {
    var timer = ShareFaultTimer()
    let steps: [(Int64, Bool)] = [(0, true), (3, true), (4, false)]
    let isOut = steps.map {
      timer.follow($1 ? [.failingHandshakes] : [], isHolder: false, hasShare: true, now: at($0)) != nil
    }
    #expect(isOut == [false, true, false])
  }

  @Test func `loss that returns with the share gets longer pauses`() {
    var timer = ShareFaultTimer()
    let steps: [(Int64, Bool)] = [(0, true), (5, false), (8, true), (27, false), (28, false)]
    let isOut = steps.map { timer.follow($1 ? [.packetLoss] : [], isHolder: true, hasShare: $1, now: at($0)) != nil }
    #expect(isOut == [true, false, true, true, false])
  }

  @Test func `sustained loss is blamed on one member, but an outage or common loss is not`() {
    func blamed(_ losses: [Double], into hearers: [NodeName]) -> [NodeName] {
      var watch = LossWatch()
      for loss in losses {
        let links = nodes.flatMap { hearer in
          nodes.filter { $0 != hearer }.map {
            LinkStatus(
              hearer: hearer, other: $0, isHeard: true, loss: hearers.contains(hearer) ? loss : 0, roundTrip: nil)
          }
        }
        watch.follow(links, members: nodes)
      }
      return nodes.filter(watch.isToBlame)
    }
    let rising = [0.03, 0.04, 0.05, 0.06, 0.07, 0.04]
    #expect(blamed(rising, into: [nodes[2]]) == [nodes[2]])
    #expect(blamed(rising + [0.01], into: [nodes[2]]).isEmpty && blamed(rising, into: nodes).isEmpty)
    #expect(blamed(Array(repeating: 0.4, count: 30), into: [nodes[2]]).isEmpty)
  }

  @Test func `a broken link between standbys counts against both ends`() {
    let seen = survey {
      $1.unreachable = $0 == 1 ? [nodes[2]] : []
      $1.vips["web"]?.connections = 1
    }
    #expect(nodes.map { seen.linkFault(of: $0, for: "web") } == [nil, .otherEndOfLink, .brokenLink])
    let cutOff = nodes.map { seen.memberCutOff(byMoving: "web", to: $0, servers: .all, settled: []) }
    #expect(cutOff == [nil, nodes[2], nodes[1]])
  }

  @Test func `a BGP move needs the tunnel only if it works elsewhere`() {
    func isRefused(closed: [NodeName], settled: [NodeName] = nodes) -> Bool {
      survey { if $0 == 0 { $1.unreachable = closed } }
        .memberCutOff(byMoving: "web", to: nodes[2], servers: .holder, settled: Set(settled)) != nil
    }
    #expect(isRefused(closed: [nodes[2]]))
    #expect(!isRefused(closed: [nodes[1], nodes[2]]) && !isRefused(closed: [nodes[2]], settled: [nodes[0], nodes[2]]))
  }

  @Test(arguments: [19, 20] as [UInt32]) func `an isolated holder leaves if that loses fewer connections`(own: UInt32) {
    let seen = survey {
      $1.unreachable = $0 == 0 ? [] : [nodes[0]]
      $1.vips["web"]?.connections = $0 == 0 ? own : 10
    }
    #expect(seen.isCheaperToMove("web", from: nodes[0]) == (own < 20))
  }

  @Test func `the view of the steering member decides readiness`() {
    #expect(survey { if $0 == 0 { $1.vips["web"]?.targets = 0b010 } }.ready(for: "web") == [nodes[1]])
    #expect(survey(of: 1..<3) { _, _ in }.ready(for: "web") == Set(nodes))
    #expect(survey(of: 1..<3) { $1.vips["web"]?.targets = 0b110 }.ready(for: "web") == [nodes[0]])
  }

  @Test(arguments: 0..<3) func `only the member behind a firewall is blamed`(index: Int) {
    let node = nodes[index]
    let seen = survey { $1.unreachable = $0 == index ? nodes.filter { $0 != node } : [node] }
    #expect(seen.conditions(isRequired: true).map(\.subject) == [.node(node.text)])
    #expect(seen.conditions(isRequired: true).verdict == .degraded)
    #expect(seen.conditions(isRequired: false).verdict == .ok)
    #expect(nodes.filter(seen.isIsolated) == [node])
  }

  @Test func `a port that is closed everywhere makes nobody ineligible`() {
    let seen = survey { index, report in report.unreachable = nodes.filter { $0 != nodes[index] } }
    #expect(nodes.map(seen.lacksTunnel) == [false, true, true])
    #expect(nodes.map(seen.isIsolated) == [false, false, false])
  }

  @Test(arguments: [false, true]) func `a departure waits for members, and longer for routers`(byBGP: Bool) {
    var departure = Departure()
    let hasLeft = [true, false, false, false, true, false].enumerated().map { second, getsTraffic in
      departure.follow(getsTraffic: getsTraffic, byBGP: byBGP, now: at(Int64(second)))
      return departure.blocker == nil
    }
    #expect(hasLeft == [false, false, !byBGP, true, false, false])
  }

  @Test func `a recent count ignores the first value, old growth and restarts`() {
    var count = RecentCount()
    let samples: [(UInt64, Int64)] = [(500, 0), (530, 5), (531, 12), (2, 13), (6, 14)]
    let growth = samples.map { count.growth(to: $0, now: at($1)) }
    #expect(growth == [0, 30, 1, 0, 4])
  }
}
