// The agent's pure parts of a zone: keys, pools by label, the admission of drains, and the sizes of messages.

import AgentKit
import Control
import Drains
import Intents
import Primitives
import Testing
import Zone
@testable import ZoneFeature

@Suite struct ZoneValuesTests {
  let core = NodeName("n1")!
  let facts = ServerFacts(version: "1", boot: "b", keyIDs: [])
  let longName = NodeName(String(repeating: "n", count: NodeName.maximumByteCount))!

  func server(_ number: UInt8, _ label: String, host: UInt8? = nil, isDrained: Bool = false) -> ServerRecord {
    let stamp = WriteStamp(time: Int64(number), author: core)
    var record = ServerRecord(
      serial: Serial(bytes: [number]), name: NodeName("web-\(number)")!, labels: [label],
      address: IPAddress("192.0.2.\(host ?? number)")!, facts: facts, stamp)
    if isDrained { record.drain.set(DrainIntent(reason: "", sinceUnixNanoseconds: 0, by: "root"), stamp) }
    return record
  }

  func register(_ records: [ServerRecord]) -> ZoneRegister {
    var register = ZoneRegister()
    register.merge(RegisterPart(records: records))
    return register
  }

  /// The values come from Python's hmac.
  @Test func keysAreGoldenAndOutliveAnExchange() throws {
    let (old, new) = ([UInt8](repeating: 9, count: 32), [UInt8](repeating: 8, count: 32))
    let (keys, name) = (ZoneKeys(cluster: "z", clusterKeys: [old]), NodeName("web-1")!)
    let key = keys.key(of: name, Serial(bytes: [UInt8](repeating: 1, count: 16)))
    #expect(
      key == ServerKey(id: "e5249653", secret: "2927b1ed03fed27101d563c43cd89112389e1f59af855a3b82ea68d4dfa9fb9a"))
    let token = keys.token(for: Invitation(round: 1, end: 2000, nonce: "00", labels: ["app"]))
    let read = try #require(ZoneIdentity.read(token: token))
    #expect(Hexadecimal.text(read.key) == "8e12e9e3373d4f923840572d2986b86566c4a3977e2fdd18c96efdc4f23c1104")
    #expect(
      ZoneKeys.serial(of: JoinMessage(name: name, claim: "00", facts: facts)).description
        == "1adcc75c8d07358209e297676b1de4e4")
    #expect(ZoneKeys(cluster: "z", clusterKeys: [new, old]).key(for: read.identity) == read.key)
    #expect(ZoneKeys(cluster: "z", clusterKeys: [new]).key(for: read.identity) == nil)
  }

  @Test func aPoolTakesItsLabelAndEachAddressOnceButNoneOfTheCore() {
    let cluster = ElectorConfiguration(
      clusterName: "z", node: core, interfaces: ["lo"], group: Endpoint("239.255.70.76:7076")!,
      keys: [[UInt8](repeating: 9, count: 32)], heartbeat: .milliseconds(10), deadAfter: 3, aloneAfter: .seconds(5),
      members: [MemberConfiguration(name: core, addresses: [IPAddress("192.0.2.11")!], role: .voter)], vips: [],
      digest: 0)
    let named = PoolConfiguration(
      name: "p", balance: .roundRobin, affinity: .none,
      servers: [ServerConfiguration(name: "s", endpoint: Endpoint("192.0.2.2:80")!)], check: .init(kind: .none))
    var labelled = named
    labelled.labelled = LabelledServers(label: "app", port: 81, tls: nil)
    let servers = [server(1, "app"), server(2, "db"), server(3, "app"), server(4, "app", host: 3), server(11, "app")]
    let pools = ZonePools.fill([named, labelled], from: register(servers), cluster)
    #expect(pools[0].servers[0].member?.text == "web-2")
    #expect(pools[1].servers.map { "\($0.name) \($0.endpoint)" } == ["web-1 192.0.2.1:81", "web-4 192.0.2.3:81"])
  }

  @Test func drainsKeepToSharesAndLeaveNoPoolEmpty() {
    let servers = (UInt8(1)...20).map { server($0, "app", isDrained: $0 == 1) } + [server(21, "db")]
    let name = servers[1].name
    var losses: [PoolLoss] = []
    var admission = ServerAdmission(
      servers: servers.map { .init($0.name, labels: $0.labels.value, isDrained: $0.drain.value != nil) }, shares: [:],
      usualLimit: 1)
    #expect(admission.objections(to: name, losses: losses).first?.cause.contains("(web-1)") == true)
    #expect(admission.objections(to: servers[20].name, losses: losses).isEmpty)
    admission.isOwnRequest = true
    admission.shares = ["app": .percent(9)]
    #expect(admission.objections(to: name, losses: losses).first?.cause.contains("web-1") == false)
    admission.shares = ["app": .percent(10)]
    #expect(admission.objections(to: name, losses: losses).isEmpty)
    losses = [PoolLoss(pool: "p", total: 2, left: 0, missing: ["web-1 is drained"])]
    #expect(admission.objections(to: name, losses: losses).first?.cause.contains("pool p") == true)
  }

  @Test func theLargestPieceOfARegisterFitsAFrame() throws {
    let (fact, text) = (
      String(repeating: "f", count: 40), String(repeating: "t", count: DrainIntent.maximumTextByteCount)
    )
    let (stamp, count) = (WriteStamp(time: 1, author: longName), ServerRecord.maximumLabelCount)
    var record = ServerRecord(
      serial: Serial(bytes: [1]), name: longName,
      labels: Array(repeating: String(repeating: "l", count: ServerRecord.maximumLabelByteCount / count), count: count),
      address: IPAddress("2001:db8:1111:1111:1111:1111:1111:1111")!,
      facts: ServerFacts(version: fact, boot: fact, keyIDs: Array(repeating: fact, count: ServerFacts.maximumKeyCount)),
      stamp)
    var drain = DrainIntent(
      reason: text, sinceUnixNanoseconds: 1, deadlineUnixNanoseconds: 2, onDeadline: .force, by: text)
    (drain.owner, drain.unmetRequirements) = (.rolling(member: longName), Array(repeating: .max, count: 16))
    record.drain.set(drain, stamp)
    record.setMissedRun(String(text.prefix(100)), stamp)
    var part = RegisterPart(records: Array(repeating: record, count: 100))
    part.ended = Array(repeating: register([record]).ending([longName], at: 1).ended[0], count: 1_024)
    for index in part.ended.indices { part.ended[index].isExpiry = true }
    var desk: ZoneDesk = ZoneDesk(
      node: longName, register: register([record]), reserved: .init(names: [], addresses: []),
      now: Instant(nanoseconds: 0))
    desk.rejoin = RejoinTerms(span: .seconds(1), keyID: fact)
    part.records += Array(repeating: desk.expiring([longName], unixNow: 1).records[0], count: 100)
    part.records.reverse()
    for piece in part.pieces {
      #expect(
        try ChannelFrame.encode(.command(id: 1, MessageCoding.value(of: ZoneCore.Command.recordZone(piece)))) != nil)
    }
  }

  @Test func theLargestReportsOnServersFitAFrame() throws {
    var use = ServerUse(
      pool: longName.text, server: longName.text, member: longName, state: .starting, connections: 1)
    use.passedAgo = .zero
    var report = NodeReport(node: longName, intentsDigest: 0, draining: [longName])
    report.servers = Array(repeating: use, count: ServerReports.maximumPoolCount)
    report.ended = [longName.text: 1]
    report.clock = .init(unixNanoseconds: 1, drains: [.init(node: longName, sinceUnixNanoseconds: 1, elapsed: .zero)])
    #expect(
      try ChannelFrame.frame(
        of: ZoneCore.Message.serverReports(Array(repeating: report, count: ServerReports.perMessage))) != nil)
  }
}
