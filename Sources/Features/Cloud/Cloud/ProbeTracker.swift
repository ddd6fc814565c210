// `reach: {probe: PORT}`. A load balancer does not say where it sends traffic, so its probes stand in for reads.
// It probes standbys too, so the members can compare, and find the one that it does not reach.

package import Primitives

package struct ProbeTracker: Sendable {
  /// A load balancer needs several failed probes to give a node up.
  package static let departure = TimeSpan.seconds(30)
  /// It also needs several good probes to accept the successor, so the previous holder's port stays open meanwhile.
  package static let overlap = TimeSpan.seconds(10)
  /// A node has a problem if another one has been probed for this long without it.
  private static let longestLag = TimeSpan.seconds(20)
  private static let longestSilence = TimeSpan.seconds(30)
  private static let longestInterval = TimeSpan.seconds(16)
  /// While no holder is probed, failed members try again after these pauses.
  private static let pauses = BackOff(from: .seconds(60), to: .seconds(3_600))

  private struct Peer {
    var probedSince: Instant
    var probedAt: Instant
    /// Its first probe as the holder.
    var confirmedAt: Instant?
  }

  package var hasQuorum: Bool = false
  package private(set) var isOpen = false
  private let node: NodeName
  private var holding = Holding(holder: nil)
  private var peers: [NodeName: Peer] = [:]
  private var heldSince: Instant?
  private var openAt: Instant?
  private var probedAt: Instant?
  private var isProbedAtVIP = false
  /// Only other members are being probed.
  private var lags = false
  /// The time at which this node failed as the holder, for a reason that a standby cannot test.
  private var failedAt: Instant?
  /// Tenures that have failed in a row.
  private var failureCount = 0

  package init(node: NodeName) { self.node = node }

  /// With quorum a standby lacks the VIP's address, so no probe to that address reaches it.
  private var standbysSeeProbes: Bool { !hasQuorum || !isProbedAtVIP }

  /// Only a holder's first probe reveals whether standbys can see probes.
  private var hasSeenNoProbe: Bool { hasQuorum && probedAt == nil }

  /// The other side of a partition has a holder too, and the load balancer would share the clients between both.
  private var isCutOff: Bool { !hasQuorum && holding.isOutnumbered && !holding.hasServers }

  // MARK: Events

  /// `isAtVIP` is known only for an accepted probe.
  package mutating func noteProbe(isAtVIP: Bool?, now: Instant) {
    if hasSeenNoProbe { (failedAt, failureCount) = (nil, 0) }
    (probedAt, lags) = (now, false)
    if let isAtVIP { (failedAt, failureCount, isProbedAtVIP) = (nil, 0, isAtVIP || isProbedAtVIP) }
  }

  package mutating func retry() { failedAt = nil }

  /// Nil: the member is unreachable.
  package mutating func hear(_ report: ReachReport?, from peer: NodeName, now: Instant) {
    if report?.isProbedAtVIP == true { isProbedAtVIP = true }
    guard let report, let age = report.workedAgo else { return peers[peer] = nil }
    let isConfirmed = report.placement?.isOnly(peer) == true
    // A pause of the load balancer has concerned this node too.
    let since = peers[peer].flatMap { now - age - $0.probedAt <= Self.longestInterval ? $0.probedSince : nil }
    peers[peer] = Peer(
      probedSince: since ?? now, probedAt: now - age,
      confirmedAt: isConfirmed ? peers[peer]?.confirmedAt ?? now : nil)
  }

  package mutating func follow(_ next: Holding, now: Instant) {
    holding = next
    heldSince = next.holder == node ? heldSince ?? now : nil
    let confirmations = peers.values.compactMap(\.confirmedAt)
    let isReplaced = confirmations.contains { now - $0 >= Self.overlap }
    isOpen = heldSince != nil || isOpen && !hasQuorum && next.isHealthy && !isReplaced
    if isCutOff { isOpen = false }
    if isOpen { openAt = now } else if !getsTraffic(now: now), !confirmations.isEmpty { openAt = nil }
    judge(isServed: !confirmations.isEmpty, now: now)
  }

  private mutating func judge(isServed: Bool, now: Instant) {
    let isBehind = peers.values.contains {
      $0.probedAt - max($0.probedSince, probedAt ?? $0.probedSince) >= Self.longestLag
    }
    let beginsToLag = isBehind && standbysSeeProbes && !exchange(&lags, with: true)
    let cannotCompare = !standbysSeeProbes || hasSeenNoProbe && peers.isEmpty
    if let failedAt {
      if heldSince == nil, !isServed, now - failedAt >= Self.pauses.delay(afterFailures: failureCount - 1) { retry() }
    } else if let heldSince,
      beginsToLag || cannotCompare && now - max(heldSince, probedAt ?? heldSince) >= Self.longestSilence
    {
      failureCount += 1
      // After a second failure, the arrival of probes proves nothing: their responses may be lost.
      if cannotCompare || failureCount > 1 { failedAt = now }
    }
  }

  // MARK: Conclusions

  package func getsTraffic(now: Instant) -> Bool { openAt.map { now - $0 < Self.departure } ?? false }

  private var error: String? {
    if isCutOff { return "it reaches neither a majority nor any server, so its probe port is closed" }
    let remedy = "allow the probe port in its firewall, and add it to the load balancer's backends"
    if failedAt != nil {
      return "the load balancer did not probe it as the holder (\(remedy); then run afloat reload there)"
    }
    return standbysSeeProbes && lags ? "the load balancer's probes do not reach it (\(remedy))" : nil
  }

  /// The reason why this node is only a last resort. The election gives no VIP to an ineligible survivor, so that has none.
  package var problem: String? {
    if holding.holder == nil, holding.isOutnumbered { return nil }
    let isUntried = heldSince == nil && probedAt == nil && standbysSeeProbes && !peers.isEmpty
    return error ?? (isUntried ? "the load balancer has not probed this node yet" : nil)
  }

  /// The reason why a drain of this node is not finished.
  package var blocker: String? {
    guard openAt != nil else { return nil }
    return peers.values.contains { $0.confirmedAt != nil }
      ? "the cloud's load balancer may still send clients here"
      : "the cloud's load balancer has not probed the new holder"
  }

  package func report(now: Instant) -> ReachReport {
    var report = ReachReport()
    (report.error, report.isProbedAtVIP) = (error, isProbedAtVIP)
    report.workedAgo = probedAt.flatMap { now - $0 < Self.longestSilence ? now - $0 : nil }
    guard let heldSince else { return report }
    let isProbed = report.error == nil && report.workedAgo.map { now - $0 >= heldSince } == true
    (report.placement, report.heldFor) = (
      isProbed ? Placement(members: [node]) : Placement(hasGaps: true), now - heldSince
    )
    return report
  }
}
