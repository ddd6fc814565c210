// Seeded clients, floods and bans send their segments through the sample, the tracker and the verdict of one member.

import Grading
import Handshakes
import Primitives
import Testing

private let vip = Endpoint("192.0.2.100:80")!
private let group = ClientGroup(vip: "web", address: vip.address, port: 80, isRouted: true)
private let (known, foreign): (UInt32, UInt32) = (0xcb00_7100, 0xc633_6400)

private struct Step {
  var round: Int
  var kind: Segment.Kind = .other
  var offset: UInt32 = 0
  var length: UInt32 = 0
  var received: UInt32 = 0
}

private func empty(_ rounds: Int..., offset: UInt32 = 0) -> [Step] { rounds.map { Step(round: $0, offset: offset) } }
private func request(_ rounds: Int...) -> [Step] { [Step(round: 0)] + rounds.map { Step(round: $0, length: 90) } }

private let ignoredClients: [String: [Step]] = [
  "repeats its request": request(0, 0, 1, 3, 6, 13),
  "repeats its request slowly": request(0, 2, 6, 14),
  "waits for a greeting": empty(0, 2, 6, 14),
  "is reset by the firewall": request(0) + [Step(round: 2, kind: .refusal)],
]

private let respondedClient: [Step] = request(0) + [Step(round: 0, offset: 90, received: 500)]

private let servedClients: [String: [Step]] = [
  "gets a response": respondedClient,
  "waits for a slow application": request(0),
  "is idle": empty(0),
  "is idle, and deferred": empty(0, 2),
  "loses two segments, and waits": request(0, 1, 2),
  "loses many segments": request(0, 1, 3, 6) + [Step(round: 6, offset: 90, received: 500)],
  "probes a closed window": request(0) + empty(1, 3, 6, 13, offset: 89),
  "responds to keepalive probes": empty(0, 2, 4, 6, 8, 10),
  "sends keepalive probes": empty(0) + empty(2, 6, offset: .max),
]

private struct Site {
  enum Fate { case served, dropped, unheard, forged }

  var random: SeededRandom
  var tracker = HandshakeTracker()
  var schedule = ReplySchedule()
  var watch = ClientWatch(group)
  var listens = true
  var hints = ClientWatch.Hints()
  var round = 0
  var readCount = 0
  var sentCount: UInt64 = 0
  var arrivals: [Int: [Segment]] = [:]
  var replies: [Segment] = []

  init(seed: UInt64 = 1) { random = SeededRandom(seed: seed) }

  var now: Instant { Instant(nanoseconds: 0) + .milliseconds(500 * Int64(round)) }

  mutating func connect(_ fate: Fate, count: Int = 1, from hosts: Range<UInt32> = 0..<200, in network: UInt32 = known) {
    for _ in 0..<count {
      let (host, sequence) = (
        hosts.lowerBound + UInt32(random.next() % UInt64(hosts.count)), UInt32(random.next() >> 32)
      )
      let client = Endpoint(address: IPAddress(v4: network + host), port: UInt16(random.next() >> 48))
      for delay in fate == .dropped ? [0, 2, 6] : [0] {
        arrivals[round + delay, default: []].append(Segment(.syn, from: client, to: vip, sequence: sequence))
      }
      guard fate == .served || fate == .forged else { continue }
      replies.append(Segment(.synAck, from: vip, to: client, sequence: 7))
      arrivals[round + Int(sequence % 8 / 7), default: []].append(
        Segment(.other, from: client, to: vip, sequence: sequence &+ 1, acknowledgement: fate == .served ? 8 : 9))
    }
  }

  /// A client sends these segments after its SYN, each in its round.
  mutating func play(_ steps: [Step], count: Int = 3, from hosts: Range<UInt32> = 0..<200) {
    for _ in 0..<count {
      let host = hosts.lowerBound + UInt32(random.next() % UInt64(hosts.count))
      let client = Endpoint(address: IPAddress(v4: known + host), port: UInt16(random.next() >> 48))
      arrivals[round, default: []].append(Segment(.syn, from: client, to: vip, sequence: .max - 5))
      replies.append(Segment(.synAck, from: vip, to: client, sequence: 7))
      for step in steps {
        arrivals[round + step.round, default: []].append(
          Segment(
            step.kind, from: client, to: vip, sequence: (UInt32.max - 4) &+ step.offset,
            acknowledgement: 8 + step.received,
            length: step.length))
      }
    }
  }

  mutating func download() {
    let client = Endpoint(address: IPAddress(v4: known), port: 40_000)
    arrivals[round, default: []] += Array(repeating: Segment(.other, from: client, to: vip, sequence: 1), count: 600)
  }

  /// Whether the check turns bad within so many seconds.
  mutating func fails(within seconds: Int, _ traffic: (inout Site) -> Void) -> Bool {
    for _ in 0..<seconds * 2 {
      traffic(&self)
      let copied = (arrivals.removeValue(forKey: round) ?? []).filter { tracker.sample.contains($0.source.port) }
      let (handshakes, coverage) = tracker.round(
        arrivals: Array(copied.prefix(500)), replies: schedule.isReading ? replies : [], isWhole: copied.count <= 500,
        now: now)
      watch.round(handshakes, observed: coverage / 2, listens: { [listens] _ in listens }, hints: hints, now: now)
      sentCount += UInt64(replies.count * 10)
      schedule.endRound(strangerAt: watch.strangerAt, sent: sentCount, now: now)
      (replies, round, readCount) = ([], round + 1, readCount + min(copied.count, 500))
      if watch.verdict(now: now) ?? .passes != .passes { return true }
    }
    return false
  }

  mutating func expect(
    fails isExpected: Bool, within seconds: Int, at place: SourceLocation = #_sourceLocation,
    _ traffic: (inout Site) -> Void
  ) {
    let hasFailed = fails(within: seconds, traffic)
    #expect(hasFailed == isExpected, "in round \(round)", sourceLocation: place)
  }

  mutating func serve(_ count: Int = 3, from hosts: Range<UInt32> = 0..<200) {
    expect(fails: false, within: 20) { $0.connect(.served, count: count, from: hosts) }
  }

  mutating func hear(_ other: inout Site) {
    if let report = other.watch.report(now: other.now) { watch.hear(report, from: NodeName("n1")!, now: now) }
  }
}

struct ClientWatchTests {
  @Test(arguments: [3, 50, 600], 1...3 as ClosedRange<UInt64>)
  func `an outage shows at any load, beside a download`(count: Int, seed: UInt64) {
    var site = Site(seed: seed)
    site.serve(count)
    site.expect(fails: true, within: 14) {
      $0.download()
      $0.connect(.dropped, count: count)
    }
    #expect(site.readCount < site.round * FlowSample.segmentBudget * 3 / 2)
  }

  @Test(arguments: ignoredClients.keys.sorted(), [3, 50])
  func `clients accuse if the host ignores their sequels, even beside a monitor that only connects`(
    client: String, count: Int
  ) {
    var site = Site()
    site.serve(count)
    site.expect(fails: true, within: 20) {
      $0.play(ignoredClients[client]!, count: count)
      $0.play([Step(round: 0), Step(round: 0, kind: .reset)], count: 1, from: 200..<201)
    }
  }

  @Test(arguments: servedClients.keys.sorted())
  func `a served client outweighs ignored ones, and hides no later outage`(client: String) {
    var site = Site()
    site.serve(from: 0..<4)
    site.expect(fails: false, within: 60) {
      $0.play(servedClients[client]!, from: 0..<4)
      $0.play(request(0, 1, 3, 6), from: 100..<200)
    }
    site.expect(fails: false, within: 20) { $0.play(servedClients[client]!, from: 0..<4) }
    site.expect(fails: true, within: 20) { $0.connect(.dropped, count: 3, from: 0..<4) }
  }

  @Test func `refused clients accuse, unless no program listens`() {
    for listens in [true, false] {
      var site = Site()
      site.serve()
      site.listens = listens
      site.expect(fails: listens, within: 12) { $0.connect(.unheard, count: 3) }
    }
  }

  @Test func `the only three clients accuse, and two do not`() {
    for count: UInt32 in [2, 3] {
      var site = Site()
      site.serve(from: 0..<count)
      site.expect(fails: count == 3, within: 8) { $0.connect(.dropped, count: 3, from: 0..<count) }
    }
  }

  @Test(arguments: [false, true])
  func `two served clients are a small loss, which needs a hint`(hasHint: Bool) {
    var site = Site()
    site.serve(from: 0..<2)
    site.hints.blocksPort = hasHint
    site.expect(fails: hasHint, within: 12) { $0.connect(.dropped, count: 3, from: 0..<2) }
    #expect(site.watch.finding == .smallLoss)
    site.expect(fails: false, within: 2) { $0.play(respondedClient, from: 0..<2) }
    #expect(site.watch.finding == nil)
  }

  @Test func `two strangers are no loss, even with a hint`() {
    var site = Site()
    site.serve(from: 0..<2)
    site.hints.blocksPort = true
    site.expect(fails: false, within: 120) { $0.connect(.dropped, count: 3, from: 100..<102) }
    #expect(site.watch.finding == nil)
  }

  @Test(arguments: [ClientWatch.Ruling.counts, .pending, .barred])
  func `strangers that every member drops do not accuse a member with pooled clients`(ruling: ClientWatch.Ruling) {
    var site = Site()
    site.serve(from: 0..<12)
    site.hints.ruling = { _, _ in ruling }
    site.expect(fails: ruling != .barred, within: 300) { $0.connect(.dropped, count: 3, from: 100..<103) }
    #expect(site.watch.finding == (ruling == .barred ? nil : .loss))
  }

  @Test func `rules that shut out all former clients on every member are reported, and move nothing`() {
    var site = Site()
    site.serve(from: 0..<5)
    site.hints.ruling = { _, _ in .barred }
    site.expect(fails: false, within: 30) { $0.connect(.dropped, count: 3, from: 0..<5) }
    #expect(site.watch.finding == .shutOut)
  }

  @Test(arguments: [false, true])
  func `clients of a VIP that has served nobody only warn, unless they are a scan`(isScan: Bool) {
    var site = Site()
    site.expect(fails: false, within: 30) { $0.connect(isScan ? .unheard : .dropped, from: 0..<5) }
    #expect(site.watch.hasFailingStrangers(now: site.now) == !isScan)
    site.serve()
    #expect(!site.watch.hasFailingStrangers(now: site.now))
  }

  @Test func `a network cannot accuse after forged handshakes`() {
    var site = Site()
    site.serve()
    site.expect(fails: false, within: 20) { $0.connect(.forged, count: 20, in: foreign) }
    site.expect(fails: false, within: 60) { $0.connect(.dropped, count: 20, in: foreign) }
  }

  @Test(arguments: 1...3 as ClosedRange<UInt64>)
  func `a flood that hides most clients accuses nobody`(seed: UInt64) {
    var site = Site(seed: seed)
    site.serve(1)
    site.expect(fails: false, within: 40) {
      $0.connect(.unheard, count: 1_500)
      $0.connect(.served)
    }
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func `floods and bans beside one client a minute accuse nobody`(seed: UInt64) {
    var site = Site(seed: seed)
    for minute: UInt32 in 0..<30 {
      let (bots, flood) = (30 + minute * 7..<37 + minute * 7, Int(site.random.next() % 3 * 2))
      site.connect(.served, from: 0..<30)
      site.serve(from: bots)
      site.expect(fails: false, within: 40) {
        $0.connect(.dropped, count: 2, from: bots)
        $0.connect(.unheard, count: flood, from: 30..<255)
      }
    }
  }

  @Test func `a successor finds a shared fault, and one client ends it`() {
    var (first, second) = (Site(), Site(seed: 2))
    first.serve()
    first.expect(fails: true, within: 10) { $0.connect(.dropped, count: 3) }
    second.hear(&first)
    #expect(first.watch.verdict(now: first.now) == .fails && second.watch.verdict(now: second.now) == .passes)
    second.expect(fails: true, within: 6) { $0.connect(.dropped, count: 3) }
    #expect(second.watch.verdict(now: second.now) == .failsEverywhere)
    second.expect(fails: false, within: 20) { $0.play(respondedClient) }
  }

  @Test func `hosts that were always denied do not accuse an idle member`() {
    var site = Site()
    for isIdle in [false, true] {
      site.expect(fails: false, within: 120) {
        $0.connect(.served, count: isIdle ? 0 : 3)
        $0.connect(.dropped, from: 200..<205)
      }
    }
  }

  @Test func `a successor knows the denied hosts beside a pool of lasting connections`() {
    var (first, second) = (Site(), Site(seed: 2))
    first.expect(fails: false, within: 20) {
      $0.connect(.served, from: 0..<2)
      $0.connect(.dropped, count: 2, from: 200..<204)
    }
    second.hear(&first)
    second.expect(fails: false, within: 900) { $0.connect(.dropped, from: 200..<204) }
  }

  @Test func `one success in an outage silences no witness`() {
    var site = Site()
    site.serve(from: 0..<5)
    site.expect(fails: true, within: 8) { $0.connect(.dropped, count: 3, from: 0..<5) }
    site.expect(fails: false, within: 1) { $0.play(respondedClient, count: 5, from: 0..<1) }
    site.expect(fails: true, within: 8) { $0.connect(.dropped, count: 3, from: 0..<5) }
  }

  @Test func `a member that restarts in an outage learns its clients from a peer`() throws {
    var (first, second) = (Site(), Site(seed: 2))
    first.serve()
    second.watch.hear(try #require(first.watch.introduction), from: NodeName("n1")!, now: second.now)
    second.expect(fails: true, within: 10) { $0.connect(.dropped, count: 3) }
  }

  @Test func `a successor knows that its site is quiet`() {
    var (first, second) = (Site(), Site(seed: 2))
    first.expect(fails: false, within: 600) { if $0.round % 120 == 0 { $0.connect(.served) } }
    second.hear(&first)
    second.expect(fails: false, within: 500) { $0.connect(.dropped) }
    second.expect(fails: true, within: 200) { $0.connect(.dropped) }
  }

  @Test func `a fault without further clients ends later after a relapse`() {
    var site = Site()
    site.serve()
    for seconds in [90, 180] {
      site.expect(fails: true, within: 10) { $0.connect(.dropped, count: 3) }
      let lasted = (0..<1_000).first { _ in !site.fails(within: 1) { _ in } } ?? 0
      #expect((seconds...seconds + 5).contains(lasted / 2))
    }
  }

  @Test func `recorded packets give their segments`() {
    let tcp: [UInt8] = [0x9c, 0x40, 0, 80, 0, 0, 1, 2, 0, 0, 0, 3, 0x50]
    let v4: [UInt8] = [0x46, 0, 0, 44, 0, 0, 0x40, 0, 64, 6, 0, 0, 203, 0, 113, 5, 192, 0, 2, 100, 1, 1, 1, 1]
    let (source, target) = (Endpoint("[2001:db8::5]:40000")!, Endpoint("[2001:db8::100]:80")!)
    let v6: [UInt8] = [0x60, 0, 0, 0, 0, 20, 6, 64] + source.address.bytes + target.address.bytes
    func read(_ parts: [UInt8]...) -> Segment? { Array(parts.joined()).withUnsafeBytes(Segment.init) }
    #expect(
      read(v4, tcp, [0xc2])
        == Segment(.syn, from: Endpoint("203.0.113.5:40000")!, to: vip, sequence: 258, acknowledgement: 3))
    #expect(read(v6, tcp, [0x18]) == Segment(.other, from: source, to: target, sequence: 258, acknowledgement: 3))
    #expect(read(v4, tcp, [0x11])?.length == 1 && read(v4, tcp, [0x04])?.kind == .refusal)
    #expect(read(Array(v6[..<5]), [120], Array(v6[6...]), tcp, [0x18])?.length == 100)
    #expect(read(v6, tcp, [0x14])?.kind == .reset && read(v4, tcp) == nil)
  }
}
