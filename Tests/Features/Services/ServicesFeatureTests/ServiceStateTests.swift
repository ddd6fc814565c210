// Stateful services in the API and in the verdict, from what the nodes say of their parts.

import API
import APIModel
import AgentKit
import Control
import Primitives
import ServicesFeature
import Settings
import Testing

@Suite struct ServiceStateTests {
  private let n1 = NodeName("n1")!, n2 = NodeName("n2")!

  /// n1 leads, n2 follows, n3 is a witness.
  private func survey(_ options: String, _ change: (inout [NodeName: ServiceView]) -> Void) throws -> (
    APISources, ServiceViews
  ) {
    let text = """
      cluster:
        name: z
        interface: eth0
        key: file:k
        members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: {address: 192.0.2.13, role: witness}}
      vips: {db: {addresses: [192.0.2.100/24]}}
      services: {db: {kind: postgresql, vip: db\(options)}}
      """
    var views = [
      n1: ServiceView(
        name: "db", phase: .leading, role: .leader, term: "17.n1", leader: n1, position: 0x1_0000_2000, isFit: true,
        copies: [n1, n2], acknowledgements: 1, sinceUnixNanoseconds: 5_000_000_000),
      n2: ServiceView(
        name: "db", role: .follower, term: "17.n1", leader: n1, position: 0x1_0000_1000, isFit: true, isStreaming: true,
        copies: [n1, n2], acknowledgements: 1),
    ]
    change(&views)
    var sources = APISources(
      node: n1, version: "1", started: APITime(unixNanoseconds: 0),
      configuration: try Configuration.parse(Array(text.utf8), file: "t.yaml"), view: NodeView())
    let all = ServiceViews(
      views.mapValues { [$0] }, leaderless: views[n1]?.phase == .leading ? [:] : ["db": .seconds(12)])
    sources.now = APITime(unixNanoseconds: 100_000_000_000)
    ServiceSurvey.add(all, to: &sources)
    return (sources, all)
  }

  private func sources(_ options: String = "", _ change: (inout [NodeName: ServiceView]) -> Void = { _ in }) throws
    -> APISources
  {
    try survey(options, change).0
  }

  private func reasons(_ sources: APISources) -> [String] {
    sources.status.reasons.filter { $0.hasPrefix("service ") || $0.contains("of service") }
  }

  @Test func `a leader, its copies and how far they are behind`() throws {
    let service = try #require(try sources().shown.services.first)
    #expect(service.leader == "n1" && service.state == "leading" && service.term == 17)
    #expect(service.leaseMilliseconds == 120 && service.acknowledgements == 1)
    #expect(service.since == APITime(unixNanoseconds: 5_000_000_000))
    #expect(service.members.map(\.role) == ["leader", "follower", "witness"])
    #expect(service.members[1].behindBytes == 0x1000 && service.members[1].reason == "could take over")
    #expect(reasons(try sources()) == [])
  }

  @Test(arguments: [
    ("", true, "it is drained, and takes over only if no other member can"),
    ("", false, "it is waiting for a majority to grant it the leader lease"),
    (", failover: manual", true, "it cannot take over until you run afloat undrain n2"),
    (", failover: manual", false, "it cannot take over until you run afloat undrain n2"),
  ])
  func `a drained replica takes over only with automatic failover`(options: String, hasLeader: Bool, reason: String)
    throws
  {
    var (sources, views) = try survey(options) { if !hasLeader { $0[n1] = nil } }
    sources.drains = [APIDrain(node: "n2", phase: .drained, by: "n1", reason: "", since: sources.now)]
    ServiceSurvey.add(views, to: &sources)
    #expect(sources.shown.services[0].members[1].reason == reason)
  }

  @Test(arguments: [true, false]) func `a node may lack writes only after the first term`(hasTerm: Bool) throws {
    let sources = try sources { views in
      views[n1] = nil
      views[n2]?.copies = hasTerm ? [n1] : []
      if !hasTerm { views[n2]?.term = nil }
    }
    #expect((sources.shown.services[0].members[1].reason == "its data may lack acknowledged writes") == hasTerm)
  }

  @Test func `without a leader the verdict says since when, and what each node lacks`() throws {
    let sources = try sources { views in
      views[n1] = nil
      views[n2]?.reason = "it must reach 1 more of the replicas on n1"
    }
    #expect(sources.status.verdict == .critical)
    #expect(
      reasons(sources) == [
        "service db has no leader for 12 s (n1: its agent has not reported yet; n2: it must reach 1 more of the replicas on n1)"
      ])
    #expect(sources.shown.services[0].state == "no leader")
    #expect(sources.shown.services[0].since == APITime(unixNanoseconds: 88_000_000_000))
  }

  @Test(arguments: [true, false]) func `a living leader behind a cut link may still lead`(isAlive: Bool) throws {
    let (_, views) = try survey("") { $0[n1] = nil }
    let message = views.hiddenLeader(of: "db", from: n2, alive: isAlive ? [n1, n2] : [n2])
    #expect(message?.hasPrefix("n1 is alive and may still lead db") == (isAlive ? true : nil))
  }

  @Test(arguments: [true, false]) func `a hidden leader is no outage while it lives`(isAlive: Bool) throws {
    var (sources, views) = try survey("") {
      $0[n1]?.phase = .following
      $0[n1]?.role = .follower
      $0[n1]?.leader = n2
      $0[n2] = nil
    }
    let leader = MemberStatus(
      name: n2, state: isAlive ? .alive : .dead, draining: false, roundTrip: nil, lossIn: nil, lossOut: nil,
      lastHeardAgo: nil, configurationDigest: nil, intentsDigest: nil, softwareVersion: nil)
    sources.view.elector = ElectorStatus(
      vips: [], members: [leader], dropped: [:], worstStall: .zero, detectionTime: .zero, warnings: [])
    sources.conditions = []
    ServiceSurvey.add(views, to: &sources)
    let codes: [Condition.Code] = sources.conditions.map(\.code)
    #expect(codes.contains(.serviceUnknown) == isAlive)
    #expect(codes.contains(.serviceNoLeader) != isAlive)
  }

  @Test func `a node that takes over is named`() throws {
    let sources = try sources { views in
      views[n1]?.phase = .following
      views[n2]?.phase = .promoting
    }
    #expect(sources.shown.services[0].state == "promoting")
    #expect(reasons(sources) == ["service db has no leader for 12 s: n2 is taking over"])
  }

  @Test func `the newer of two terms counts until the old leader has said that it ended`() throws {
    let sources = try sources { views in
      views[n2]?.phase = .leading
      views[n2]?.term = "18.n2"
    }
    #expect(sources.shown.services[0].leader == "n2")
    #expect(sources.shown.services[0].members[0].role == "fenced")
  }

  @Test func `a replica that does not stream or cannot sign in degrades, with the cause`() throws {
    #expect(
      reasons(try sources { $0[n2]?.isStreaming = false }) == [
        "service db: n2 is not ready as a replica (it is not streaming from n1)"
      ])
    var database = DatabaseDetails()
    database.signInErrors = ["n1": "password authentication failed"]
    #expect(
      reasons(try sources { $0[n2]?.database = database })
        == [
          "service db: n2 is not ready as a replica (it cannot log in to the database on n1: password authentication failed)"
        ])
    #expect(reasons(try sources { $0[n2]?.problems = ["no gate"] }) == ["service db: n2: no gate"])
  }

  @Test func `commits that wait and a leader that lost writes are critical`() throws {
    #expect(reasons(try sources { $0[n1]?.connected = [:] }).first?.contains("commits are blocked") == true)
    let lost = try sources { $0[n2]?.knowsLostWrites = true }
    #expect(lost.status.verdict == .critical && reasons(lost)[0].contains("--from NODE --accept-loss"))
  }

  @Test func `a pool of replicas takes those that stream within the lag`() throws {
    let wanted = ServiceServers(service: "db", role: .replica, maxLag: 100)
    func members(_ change: (inout [NodeName: ServiceView]) -> Void) throws -> [NodeName] {
      let views = try survey("", change).1
      return [n1, n2].filter { views.isReplica($0, as: wanted) }
    }
    #expect(try members { $0[n1]?.connected = ["n2": 100] } == [n2])
    #expect(try members { ($0[n1]!.connected, $0[n2]!.unreplayed) = (["n2": 60], 60) } == [])
    #expect(try members { $0[n2]?.isStreaming = false } == [])
    #expect(try members { $0[n1] = nil } == [])
    #expect(try members { $0[n1]?.connected = [:] } == [])
  }

  @Test func `settings that only the leader has degrade`() throws {
    var leaders = DatabaseDetails()
    (leaders.archiveBacklog, leaders.walLevel) = (0, "logical")
    var replicas = DatabaseDetails()
    replicas.walLevel = "replica"
    let found = reasons(try sources { ($0[n1]!.database, $0[n2]!.database) = (leaders, replicas) })
    #expect(
      found.count == 2 && found[0].contains("n2 lacks the leader's archive_mode") && found[1].contains("wal_level"))
  }

  @Test func `a witness that a replica does not reach degrades on the leader too`() throws {
    let n3 = try #require(NodeName("n3"))
    let sources = try sources { ($0[n3], $0[n2]!.unheard) = (ServiceView(name: "db", role: .witness), [n3]) }
    #expect(
      reasons(sources) == [
        "service db: n2 gets no reports from the agent on n3, and would not get its vote in a failover"
      ])
  }

  @Test func `fewer copies, an unfit copy and a pause degrade`() throws {
    let sources = try sources { views in
      views[n1]?.acknowledgements = 0
      views[n1]?.isPaused = true
      views[n2]?.isFit = false
      views[n2]?.reason = "the data here has left that of n1"
    }
    #expect(
      reasons(sources) == [
        "service db is paused: no node takes over if the leader fails (run afloat resume db)",
        "service db: each write reaches no replica before it is acknowledged, but the configuration asks for 1",
        "service db: n2 is not eligible to lead (the data here has left that of n1)",
      ])
    #expect(sources.shown.services[0].state == "paused")
  }
}
