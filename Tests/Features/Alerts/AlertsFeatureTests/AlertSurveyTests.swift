// The facts that a node draws from its status.

import API
import APIModel
import AgentKit
import Alerts
import AlertsFeature
import Control
import Primitives
import Settings
import Testing

@Suite struct AlertSurveyTests {
  private func problems(uptime: Int64 = 100, _ change: (inout APISources) -> Void) throws -> [String] {
    try facts(uptime: uptime, change).filter(\.isProblem).map(\.key)
  }

  private func facts(uptime: Int64 = 100, _ change: (inout APISources) -> Void) throws -> [Fact] {
    let file = """
      cluster: {name: z, interface: eth0, key: file:k, members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}}
      vips: {web: {addresses: [192.0.2.100/24], quorum: majority}}
      """
    let configuration = try Configuration.parse(Array(file.utf8), file: "t.yaml")
    let names = ["n1", "n2", "n3"].map { NodeName($0)! }
    var view = NodeView()
    view.elector = ElectorStatus(
      vips: [
        VIPStatus(
          name: "web", holder: names[0], role: .holder, sinceUnixNanoseconds: 1, cause: "", ineligible: nil,
          eligible: names)
      ],
      members: names.map {
        MemberStatus(
          name: $0, state: .alive, draining: false, roundTrip: nil, lossIn: nil, lossOut: nil, lastHeardAgo: .zero,
          configurationDigest: configuration.digest, intentsDigest: nil, softwareVersion: nil)
      }, dropped: [:], worstStall: .zero, detectionTime: .zero, warnings: [],
      voters: VotersStatus(voters: names, silent: [], uncounted: [], missing: 0, missingFor: nil))
    var sources = APISources(
      node: names[0], version: "", started: APITime(unixNanoseconds: 0), configuration: configuration, view: view)
    change(&sources)
    return AlertSurvey(sources, sources.status, uptime: .seconds(uptime)).facts
  }

  @Test("a lost majority is told, except during the start", arguments: [Int64(1), 100]) func quorum(_ uptime: Int64)
    throws
  {
    let found = try problems(uptime: uptime) {
      $0.view.elector?.vips[0].holder = nil
      $0.view.elector?.voters = VotersStatus(voters: [], silent: [], uncounted: [], missing: 1, missingFor: .seconds(1))
    }
    #expect(found == (uptime == 1 ? [] : ["critical/vip/web", "no_quorum/voters"]))
  }

  @Test("a drained member may be away") func drained() throws {
    let found = try problems {
      for index in 1...2 { $0.view.elector?.members[index].state = .dead }
      $0.drains = [APIDrain(node: "n2", phase: .drained, by: "", reason: "", since: APITime(unixNanoseconds: 0))]
    }
    #expect(found == ["member_gone/n3"])
  }

  @Test func `any other degraded condition is a problem, unless a drain explains it`() throws {
    let found = try problems {
      $0.drains = [APIDrain(node: "n2", phase: .drained, by: "", reason: "", since: APITime(unixNanoseconds: 0))]
      $0.conditions = [.node("n2"), .node("n3"), .agent].map { Condition(.hostProblem, $0, "broken") }
    }
    #expect(found.sorted() == ["degraded/node/n1/host_problem", "degraded/node/n3/host_problem"])
  }

  @Test func `an outage that no client meets is only degraded`() throws {
    func keys(_ severity: Condition.Severity) throws -> [String] {
      try problems { $0.conditions = [Condition(as: severity, .poolOutage, .pool("app"), "down")] }
    }
    #expect(try keys(.critical) == ["critical/pool/app"])
    #expect(try keys(.degraded) == ["degraded/pool/app/pool_outage"])
  }

  @Test(arguments: [Int64(-300), 299, 300]) func `a clock that differs by five minutes is a problem`(_ ahead: Int64)
    throws
  {
    let now: ClockReading = ClockReading(unixNanoseconds: 1_800_000_000_000_000_000, boot: Instant(nanoseconds: 0))
    var skews: ClockSkews = ClockSkews()
    skews.note(NodeName("n2")!, unixNanoseconds: now.unixNanoseconds + ahead * 1_000_000_000, now: now)
    let found = try problems { $0.conditions = skews.conditions(on: $0.node, now: now) }
    #expect(found == (ahead == 299 ? [] : ["configuration/clock/n2"]))
  }

  @Test("an overdue reboot is a problem") func overdue() throws {
    let found = try problems {
      $0.conditions = [Condition(.rebootOverdue, .node("s1"), "late", nodes: ["s1"])]
    }
    #expect(found == ["member_gone/reboot/s1"])
  }

  @Test("another file on one member is a problem") func files() throws {
    #expect(try problems { $0.view.elector?.members[2].configurationDigest = 1 } == ["configuration/files"])
  }

  @Test("only a member that was never heard gets time to boot") func resigned() throws {
    let found = try problems(uptime: 20) {
      for index in 1...2 {
        $0.view.elector?.members[index].state = .dead
        $0.view.elector?.members[index].lastHeardAgo = nil
      }
      $0.view.elector?.members[2].configurationDigest = nil
    }
    #expect(found == ["member_gone/n2"])
  }

  @Test("another key is named at once") func otherKey() throws {
    let found = try facts {
      $0.view.elector?.members[2].state = .dead
      $0.view.elector?.members[2].refused = RefusedMember(.otherKey, lasting: .zero)
    }
    let texts = found.map(\.text)
    #expect(texts.contains("member n3 is gone: it signs with a different key than n1"))
  }

  @Test("a stranger with a VIP's address is a problem") func duplicate() throws {
    let found = try problems { $0.network.claims = ["web": "02:00:5e:00:53:99"] }
    #expect(found == ["configuration/duplicate/web"])
  }

  @Test("a vacancy is not told as the cause of a move") func vacancy() throws {
    let found = try facts {
      $0.view.elector?.vips[0].cause = "nobody held it"
      $0.view.elector?.vips[0].wasVacant = true
    }
    #expect(found.contains(Fact.held(.vipMoved, "web", by: "n1", cause: "")))
  }
}
