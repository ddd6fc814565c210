// One node's part in alerts, as a value. Nodes exchange their facts, the senior node writes settled changes into the ledger, and
// one node per receiver sends the difference between the ledger and the receipts. Nothing needs a majority, since the last
// survivor has the most to tell.

package import Primitives

package struct AlertDesk: Sendable {
  package enum Effect: Sendable {
    /// Nil: to all peers.
    case send(AlertMessage, to: NodeName?)
    /// The shell must answer with `finish`.
    case deliver(Notice, to: String)
    /// The message in flight is out of date. The shell ends that delivery, unless the receiver may have the message already.
    case withdraw(from: String)
  }

  package struct Observation: Sendable {
    let sight: Sight
    let heard: Set<NodeName>?
    let memberCount: Int

    /// `heard`: the other members with heartbeats; nil without an elector.
    package init(_ facts: [Fact], heard: Set<NodeName>?, memberCount: Int) {
      sight = Sight(facts)
      self.heard = heard
      self.memberCount = memberCount
    }
  }

  struct Peer: Sendable {
    var report: DeskReport
    var heardAt: Instant
    var sight: Sight?
    var pages: (digest: UInt64, facts: [Fact]) = (0, [])
  }

  let node: NodeName
  var ledger = Ledger()
  var timeline = Timeline()
  var picture = Picture()
  var peers: [NodeName: Peer] = [:]
  var outboxes: [String: Outbox] = [:]
  var effects: [Effect] = []
  private var sight = Sight([])
  private var seniority: Int64?
  private var linkedAt: [NodeName: Instant] = [:]
  /// Members with heartbeats and without reports.
  private var awaitedSince: [NodeName: Instant] = [:]
  private let started: Instant
  private var listensUntil: Instant
  private var lastStep: Instant
  private var agreedAt: Instant
  private var repairedAt: Instant
  private var lastReport: (report: DeskReport, at: Instant)?

  package init(node: NodeName, stored: [AlertRecord], now: Instant) {
    self.node = node
    (started, lastStep, agreedAt, repairedAt) = (now, now, now, now)
    listensUntil = now + AlertTiming.listen
    ledger.merge(stored)
  }

  /// The shell stores `records` whenever `digest` changes.
  package var digest: UInt64 { ledger.digest }
  package var records: [AlertRecord] { ledger.records.sorted { $0.key < $1.key }.map(\.value) }
  package var problems: [AlertRecord] {
    ledger.records.values.filter(\.fact.isProblem)
      .sorted { ($0.fact.urgency, $0.fact.subject) < ($1.fact.urgency, $1.fact.subject) }
  }

  /// The start of the record's state, by this node's present clock.
  package func date(of record: AlertRecord, now: AlertTime) -> Int64 { timeline.corrected(record.date, now) }

  /// The keys identify receivers across nodes.
  package mutating func configure(_ receivers: [String: [AlertKind]], withQuota: Set<String> = []) {
    outboxes = outboxes.filter { receivers[$0.key] != nil || $0.value.duty.isSending }
    for (id, kinds) in receivers {
      var outbox: Outbox = outboxes[id] ?? Outbox()
      outbox.duty.kinds = kinds.map(\.rawValue)
      outbox.quotaUntil = withQuota.contains(id) ? outbox.quotaUntil ?? started : nil
      outboxes[id] = outbox
    }
  }

  /// Call every `AlertTiming.step`.
  package mutating func step(_ seen: Observation, now time: AlertTime) -> [Effect] {
    let now = time.instant
    // The peers may have taken over during a stall, so this node meets them anew.
    if now - lastStep >= AlertTiming.listen { (peers, agreedAt, listensUntil) = ([:], now, now + AlertTiming.listen) }
    lastStep = now
    if seniority == nil, now - started >= AlertTiming.listen { seniority = ledger.nextStamp(time) }
    peers = peers.filter { now - $1.heardAt < AlertTiming.lapse }
    linkedAt = linkedAt.filter { now - $1 < AlertTiming.detour }
    timeline.prune(to: ledger)
    share(seen.sight)
    let sights =
      peers.compactMap { name, peer in peer.sight.map { (node: name, sight: $0) } } + [(node: node, sight: sight)]
    picture.update(sights.sorted { $0.node < $1.node }, open: problems.map(\.fact), now: now)
    if Reach(count: 1 + (seen.heard?.count ?? peers.count), of: seen.memberCount).isMajority {
      effects += outboxes.filter { $1.duty.isSending && $1.isFromMinority }.keys.sorted().map { .withdraw(from: $0) }
    }
    let isAgreed = compareLedgers(now)
    if let reach = reach(seen, now), isAgreed, now >= listensUntil {
      // Sending comes first: a change leaves one step later, when the peers have its record.
      for id in outboxes.keys.sorted() { serve(id, reach, time) }
      if first(by: \.seniority) == node { write(isProvisional: !reach.isMajority, time) }
    }
    return flush(time)
  }

  package mutating func receive(_ message: AlertMessage, from link: NodeName, now: Instant) -> [Effect] {
    let origin = message.origin
    guard origin != node else { return [] }
    switch message.body {
    case .report(let report): take(report, of: origin, now)
    case .records(let records):
      ledger.merge(records)
      timeline.learn(message.ages ?? [], now: now)
    case .facts(let page, let digest):
      guard var peer = peers[origin], peer.sight?.digest != digest else { break }
      let gathered = Sight(page + (peer.pages.digest == digest ? peer.pages.facts : []))
      peer.pages = (digest, gathered.digest == digest ? [] : Array(gathered.facts.values))
      if gathered.digest == digest { peer.sight = gathered }
      peers[origin] = peer
    }
    guard link == origin else { return [] }
    linkedAt[link] = now
    // A node without links has only just started or returned.
    if message.linked.isEmpty { return [] }
    return linkedAt.keys.filter { $0 != origin && !message.linked.contains($0) }.sorted().map { .send(message, to: $0) }
  }

  // MARK: Peers

  private mutating func take(_ report: DeskReport, of origin: NodeName, _ now: Instant) {
    ledger.witness(report.stamp)
    guard var peer = peers[origin] else {
      peers[origin] = Peer(report: report, heardAt: now)
      // A peer from the other side of a partition may be a sender too, and may have receipts.
      if report.seniority != nil { (listensUntil, agreedAt) = (now + AlertTiming.listen, now) }
      for id in outboxes.keys { outboxes[id]?.duty.failures = 0 }
      return
    }
    guard report.stamp > peer.report.stamp else { return }
    for (id, duty) in report.duties where duty.sent > peer.report.duties[id]?.sent ?? 0 {
      outboxes[id]?.duty.failures = 0
    }
    // A restarted peer has the records from its disk, but not their ages.
    if peer.report.seniority == nil, report.seniority != nil, first(by: \.seniority) == node {
      publish(problems, now: now)
    }
    (peer.report, peer.heardAt) = (report, now)
    peers[origin] = peer
  }

  private mutating func share(_ next: Sight) {
    defer { sight = next }
    guard next.digest != sight.digest || peers.values.contains(where: { $0.report.lacks.contains(node) }) else {
      return
    }
    let facts = next.facts.sorted { $0.key < $1.key }.map(\.value)
    for start in stride(from: 0, to: max(1, facts.count), by: AlertMessage.factsPerPage) {
      broadcast(.facts(Array(facts[start...].prefix(AlertMessage.factsPerPage)), digest: next.digest))
    }
  }

  /// False while a peer may have receipts that are missing here.
  private mutating func compareLedgers(_ now: Instant) -> Bool {
    if peers.values.allSatisfy({ $0.report.ledgerDigest == ledger.digest }) {
      agreedAt = now
      return true
    }
    // One node speaks for all that have the same copy.
    let speaks = !peers.contains { $0 < node && $1.report.ledgerDigest == ledger.digest }
    let isOverdue = now - agreedAt >= AlertTiming.agree
    if now - max(agreedAt, repairedAt) >= (speaks && !isOverdue ? AlertTiming.repair : AlertTiming.agree) {
      repairedAt = now
      publish(records, now: now)
    }
    return isOverdue
  }

  /// Nil while a minority waits for the reports of members that have returned.
  private mutating func reach(_ seen: Observation, _ now: Instant) -> Reach? {
    let heard = seen.heard ?? Set(peers.keys)
    awaitedSince = Dictionary(
      uniqueKeysWithValues: heard.filter { peers[$0]?.sight == nil }.map { ($0, awaitedSince[$0] ?? now) })
    let awaited = awaitedSince.values.count { now - $0 < AlertTiming.reconnect }
    let reach = Reach(count: 1 + heard.count - awaited, of: seen.memberCount)
    return awaited > 0 && !reach.isMajority ? nil : reach
  }

  private var ownReport: DeskReport {
    DeskReport(
      seniority: seniority, factsDigest: sight.digest, ledgerDigest: ledger.digest,
      lacks: peers.filter { $1.sight?.digest != $1.report.factsDigest }.keys.sorted(),
      duties: outboxes.mapValues(\.duty))
  }

  var reports: [(node: NodeName, report: DeskReport)] { [(node, ownReport)] + peers.map { ($0, $1.report) } }

  func first(by rank: (DeskReport) -> Int64?) -> NodeName? {
    reports.compactMap { name, report in rank(report).map { ($0, name) } }.min { $0 < $1 }?.1
  }

  private mutating func broadcast(_ body: AlertMessage.Body, ages: [Timeline.Age]? = nil) {
    effects.append(.send(AlertMessage(origin: node, linked: linkedAt.keys.sorted(), body: body, ages: ages), to: nil))
  }

  mutating func publish(_ records: [AlertRecord], now: Instant) {
    ledger.merge(records)
    for start in stride(from: 0, to: records.count, by: AlertMessage.recordsPerPage) {
      let page = Array(records[start...].prefix(AlertMessage.recordsPerPage))
      broadcast(.records(page), ages: timeline.ages(in: page, now: now))
    }
  }

  mutating func flush(_ time: AlertTime) -> [Effect] {
    var report = ownReport
    if lastReport.map({ $0.report != report || time.instant - $0.at >= AlertTiming.report }) ?? true {
      lastReport = (report, time.instant)
      report.stamp = ledger.nextStamp(time)
      broadcast(.report(report))
    }
    return exchange(&effects, with: [])
  }

  // MARK: The ledger

  private mutating func write(isProvisional: Bool, _ time: AlertTime) {
    let changed = picture.tracks.filter {
      $1.fact.state != ledger.records[$0]?.fact.state ?? Fact.good && $1.isSettled(time.instant)
    }
    guard !changed.isEmpty else { return }
    let duties = reports.flatMap(\.report.duties)
    var written: [AlertRecord] = []
    for (key, track) in changed.sorted(by: { $0.key < $1.key }) {
      let before = ledger.records[key]
      let state = before?.fact.state ?? (track.fact.isMove ? track.firstState : Fact.good)
      // After a partition, this node's state can be older than the other side's record.
      let isOlder: Bool = before.map { timeline.age(of: $0.date, time) < time.instant - track.since } ?? false
      var record = AlertRecord(
        fact: track.fact, date: timeline.mark(isOlder ? time.instant : track.since, time),
        stamp: ledger.nextStamp(time), onsets: before?.onsets ?? 0, isProvisional: isProvisional,
        receipts: before?.receipts ?? [:])
      for (id, duty) in duties where record.receipts[id] == nil && duty.kinds.contains(track.fact.kind) {
        record.receipts[id] = Receipt(
          date: timeline.mark(time.instant, time), state: track.fact.isMove ? state : Fact.good, onsets: record.onsets)
      }
      let isOnset = track.fact.state != Fact.good && track.fact.state != state
      if isOnset, !isProvisional, before?.isProvisional != true { record.onsets &+= 1 }
      written.append(record)
    }
    publish(written, now: time.instant)
  }
}
