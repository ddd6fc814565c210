// Decides whether this member fails one group of clients: several of them go unanswered, and none succeeds for unusually long.

package import Handshakes
package import Primitives

package struct ClientWatch: Sendable {
  package enum Verdict: Sendable {
    case passes, fails
    /// Another member has failed these clients too, so a move would not help.
    case failsEverywhere
  }

  /// The meaning of a silence that has lasted.
  package enum Finding: Sendable {
    case loss
    /// Fewer than three clients fail, but they were served themselves.
    case smallLoss
    /// Every member's rules drop the clients that were served.
    case shutOut
  }

  /// The members' firewalls about one failing client. It is barred if all of them drop it.
  package enum Ruling: Sendable { case pending, counts, barred }

  /// The verdicts of the rules and probes in one round.
  package struct Hints {
    /// Rules or probes call a port of the group blocked on this member.
    package var blocksPort: Bool = false
    package var ruling: (_ client: IPAddress, _ port: UInt16) -> Ruling = { _, _ in .counts }

    package init() {}
  }

  private static let fewestClients: Int = 3
  /// One client may abandon a handshake or two.
  private static let fewestAttempts: Int = 3
  private static let shortestSilence: TimeSpan = .seconds(3)
  /// A fault begins only while clients still fail.
  private static let freshTime: TimeSpan = .seconds(15)
  /// Failures of clients, and of other members, are forgotten after this time.
  private static let memory: TimeSpan = .seconds(600)
  /// A member without a share gets no clients, so its fault ends after this time without a failure.
  private static let retry: BackOff = BackOff(from: .seconds(90), to: .seconds(720))
  private static let reportInterval: TimeSpan = .seconds(5)
  /// A report leaves further clients out.
  private static let reportedCount: Int = 64
  /// A port counts after clients in so many rounds, so that a scan does not make it count.
  private static let visitsOfPort: Int = 3

  private let group: ClientGroup
  /// Only these networks can accuse, so scanners cannot. A flood verifies none, so it evicts none.
  private var networks: RecentTable<IPAddress, Void> = RecentTable(capacity: 1_024)
  private var ports: RecentTable<UInt16, (visits: Int, isForwarded: Bool)> = RecentTable(capacity: 32)
  private var history: ClientHistory = ClientHistory()
  private var silence: Silence?
  /// The silence may move the VIP, and the other members hear of it.
  private var isFault: Bool = false
  private var strangers: Strangers = Strangers()
  private var faultCount: Int = 0
  private var peers: [NodeName: (isFailing: Bool, at: Instant)] = [:]
  private var unreported: Set<IPAddress> = []
  private var reported: (isFailing: Bool, at: Instant)?
  private var stranger: (network: IPAddress, at: Instant)?

  package init(_ group: ClientGroup) { self.group = group }

  /// See `ReplySchedule`.
  package var strangerAt: Instant? { stranger?.at }

  /// A member needs a program on each of these to serve the group.
  package var localPorts: [UInt16] { servedPorts(areForwarded: false) }

  private func servedPorts(areForwarded: Bool) -> [UInt16] {
    ports.entries.filter { $0.value.value == (Self.visitsOfPort, areForwarded) }.keys.sorted()
  }

  /// Nil while no member has served the group.
  package func verdict(now: Instant) -> Verdict? {
    guard isFault else { return networks.entries.isEmpty ? nil : .passes }
    return failsElsewhere(now: now) ? .failsEverywhere : .fails
  }

  package var finding: Finding? { silence?.finding }

  /// The members should evaluate their rules for these.
  package var askedClients: [(client: IPAddress, port: UInt16)] { silence?.asked.map { ($0.key, $0.value.port) } ?? [] }

  package func hasFailingStrangers(now: Instant) -> Bool {
    networks.entries.isEmpty && strangers.areFailing(now: now)
  }

  /// By port: the clients that still fail, while no member has served the group.
  func freshStrangers(now: Instant) -> [UInt16: [IPAddress]] {
    networks.entries.isEmpty ? strangers.failing(within: Self.freshTime, now: now) : [:]
  }

  /// With this member, most of those that have had clients would fail. So at most half of them give up their shares.
  private func failsElsewhere(now: Instant) -> Bool {
    peers.values.count(where: \.isFailing)
      >= max(1, peers.values.count { !$0.isFailing && now - $0.at < Self.freshTime })
  }

  // MARK: This member's clients

  /// - Parameters:
  ///   - observed: the round's seconds, times the part of the flows that it has seen.
  ///   - listens: whether a program of this host listens on a port.
  package mutating func round(
    _ handshakes: [Handshake], observed: Double, listens: (UInt16) -> Bool, hints: Hints = Hints(), now: Instant
  ) {
    history.clock += observed
    for handshake in handshakes where handshake.hasFailed { noteFailure(handshake, listens: listens, now: now) }
    noteCompleted(handshakes.filter { !$0.hasFailed }, listens: listens, now: now)
    guard let present: Silence = silence else { return }
    let memory: TimeSpan = isFault ? Self.retry.delay(afterFailures: faultCount - 1) : Self.memory
    if now - present.failedAt >= memory {
      (silence, isFault) = (nil, false)
    } else if !isFault {
      judge(hints, now: now)
    }
  }

  /// This member gets no clients of the group now, or their failures had another cause.
  package mutating func pause() {
    (silence, isFault) = (nil, false)
    history.interrupt()
  }

  private mutating func judge(_ hints: Hints, now: Instant) {
    guard var present: Silence = silence.take() else { return }
    let (counted, barred): (Set<IPAddress>, Set<IPAddress>) = present.sort(by: hints.ruling, now: now)
    // A host that no member has ever admitted is no client.
    for client in barred where !history.hasServed(client) {
      present.remove(client)
      history.ban(client, now: now)
    }
    if now - present.began.at >= Self.shortestSilence, now - present.failedAt < Self.freshTime {
      let found: Finding? =
        counted.count >= Self.fewestClients
        ? .loss
        : present.attempts < Self.fewestAttempts
          ? nil
          : counted.contains(where: history.hasServed)
            ? .smallLoss : barred.contains(where: history.hasServed) ? .shutOut : nil
      if let found, hints.blocksPort || hasLasted(present, as: found, now: now) { present.finding = found }
    } else if now - present.failedAt >= Self.retry.first {
      present.finding = nil
    }
    silence = present.clients.isEmpty ? nil : present
    guard present.finding == .loss || present.finding == .smallLoss && hints.blocksPort else { return }
    (isFault, faultCount) = (true, faultCount + 1)
    history.interrupt()
  }

  private func hasLasted(_ silence: Silence, as finding: Finding, now: Instant) -> Bool {
    let realCount: Int = silence.realCount(atLeast: finding == .loss ? Self.fewestClients : 1)
    return failsElsewhere(now: now) && realCount > 0
      || history.clock - silence.began.clock >= history.silenceNeeded(by: silence.clients, realCount: realCount)
  }

  private mutating func noteFailure(_ handshake: Handshake, listens: (UInt16) -> Bool, now: Instant) {
    let client: IPAddress = group.identity(of: handshake.client)
    if networks.entries.isEmpty, handshake.outcome == .retried, listens(handshake.target.port) {
      strangers.note(client, at: handshake.target.port, now: now)
    }
    // A stopped program is a matter for `requires`. Behind NAT, it shows by refusing at once, so that no client retries.
    // But a VIP that these clients have brought here must not lose them unnoticed.
    guard networks[ClientGroup.network(of: client)] != nil, !history.renewBan(of: client, now: now),
      let port = ports[handshake.target.port], port.visits == Self.visitsOfPort,
      port.isForwarded && handshake.outcome == .retried || listens(handshake.target.port) || failsElsewhere(now: now)
    else { return }
    if silence == nil { silence = Silence(clock: history.clock, now: now) }
    silence?.add(handshake, of: client, now: now)
    // An outage must not end because its clients are forgotten.
    guard finding != nil else { return }
    networks.store((), for: ClientGroup.network(of: client), now: now)
    ports.store(port, for: handshake.target.port, now: now)
  }

  private mutating func noteCompleted(_ handshakes: [Handshake], listens: (UInt16) -> Bool, now: Instant) {
    guard !handshakes.isEmpty else { return }
    if let silence, !handshakes.allSatisfy(\.isLate) {
      history.noteRefused(silence.clients, retrying: silence.retrying, now: now)
    }
    history.noteServed(handshakes.map { group.identity(of: $0.client) }, now: now)
    (silence, isFault, faultCount, peers) = (nil, false, 0, peers.filter { !$0.value.isFailing })
    var visited: Set<UInt16> = []
    for handshake in handshakes {
      let network: IPAddress = ClientGroup.network(of: handshake.client)
      guard handshake.outcome == .verified || networks[network] != nil else {
        stranger = (network, now)
        continue
      }
      networks.store((), for: network, now: now)
      visited.insert(handshake.target.port)
      if unreported.count < Self.reportedCount { unreported.insert(group.identity(of: handshake.client)) }
      if stranger?.network == network { stranger = nil }
    }
    for port in visited {
      let visits: Int = group.port == nil ? (ports[port]?.visits ?? 0) + 1 : Self.visitsOfPort
      ports.store(
        (min(visits, Self.visitsOfPort), ports[port]?.isForwarded != false && !listens(port)), for: port, now: now)
    }
  }

  package mutating func expire(now: Instant) {
    networks.expire(now: now)
    ports.expire(now: now)
    history.expire(now: now)
    peers = peers.filter { isFault || now - $0.value.at < Self.memory }
  }

  // MARK: Other members

  /// Nil unless a report is due.
  package mutating func report(now: Instant) -> ClientReport? {
    let isFailing: Bool = isFault
    guard isFailing || !unreported.isEmpty else { return nil }
    if let reported, reported.isFailing == isFailing, now - reported.at < Self.reportInterval { return nil }
    reported = (isFailing, now)
    return report(of: exchange(&unreported, with: []).sorted(), isFailing: isFailing)
  }

  /// For a member that has just started. Nil while no member has served the group.
  package var introduction: ClientReport? {
    let newest: [IPAddress] = history.servedClients.filter { networks[ClientGroup.network(of: $0)] != nil }.suffix(
      Self.reportedCount)
    return newest.isEmpty ? nil : report(of: newest, isFailing: nil)
  }

  private func report(of clients: [IPAddress], isFailing: Bool?) -> ClientReport {
    ClientReport(
      group: group, isFailing: isFailing, clients: clients, banned: history.bannedClients.suffix(Self.reportedCount),
      ports: localPorts,
      forwardedPorts: servedPorts(areForwarded: true), gap: .microseconds(Int64(history.usualGap * 1e6)))
  }

  package mutating func hear(_ report: ClientReport, from peer: NodeName, now: Instant) {
    for client in report.clients { networks.store((), for: ClientGroup.network(of: client), now: now) }
    for port in report.ports { ports.store((Self.visitsOfPort, false), for: port, now: now) }
    for port in report.forwardedPorts { ports.store((Self.visitsOfPort, true), for: port, now: now) }
    history.inherit(report, now: now)
    guard let isFailing: Bool = report.isFailing else { return }
    // A member that still fails repeats its report.
    if !isFailing { peers = peers.filter { now - $0.value.at < Self.freshTime } }
    peers[peer] = (isFailing, now)
  }
}
