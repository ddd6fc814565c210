// The one rule of ejection, among peers that could replace each other: the servers of a pool, or the sides of a split.
// A request can provoke most failures, so those count only if the peers do better. An ejection lasts only while a peer works.

package import Primitives

package struct EjectionGroup: Sendable {
  package struct Member: Sendable {
    package enum Role: Sendable {
      case serving
      /// It has only sticky clients, so it cannot replace a peer.
      case resting
      /// It is out of use for another reason, and counts against the limit.
      case ejected
      case absent
    }

    /// A member that has restarted has a new one.
    package var identity: UInt64
    package var role: Role
    /// Its part of the group, which `atMostPercent` limits.
    package var weight: Int
    /// Nil: it serves only for comparison.
    package var settings: PassiveSettings?
    package var sample: ResponseSample
    /// The result of `ConnectionFailures`.
    package var failsToConnect: Bool = false
    /// Its ejection lasts at least as long as this.
    package var proof: ServerComparison.Proof?
    package var isBackup: Bool = false
    /// See `PoolJudge.Counts`.
    var failsMost: Bool = false

    package init(identity: UInt64, role: Role, weight: Int, settings: PassiveSettings?, sample: ResponseSample) {
      (self.identity, self.role, self.weight, self.settings, self.sample) = (identity, role, weight, settings, sample)
    }

    var hasClients: Bool { role == .serving || role == .resting }
  }

  package enum Cause: Equatable, Sendable {
    case connections
    /// This many sampled requests have failed in a row.
    case streak(Int, Breadth)
    case share(own: ErrorShare, peers: ErrorShare)
    case comparison(isSilent: Bool)

    var severity: Double { if case .share(let own, _) = self { own.fraction } else { 1 } }
  }

  package struct Finding: Equatable, Sendable {
    package enum State: Sendable {
      case ejected
      /// The limit, or the lack of a working peer, keeps it in use.
      case spared
      /// It is back after an ejection. The finding stays for a window, so a lasting fault does not look fixed in between.
      case onTrial
    }

    package var state: State
    package var until: Instant
    package var cause: Cause
    /// In a row.
    var ejectionCount: Int64
  }

  /// The clients for which a member fails every request.
  package enum Breadth: Sendable { case few, several }

  struct Suspect {
    let member: Member
    let cause: Cause
    /// Otherwise several clients suffer, but the peers have not shown that they do better.
    let isProven: Bool

    var failsMost: Bool {
      switch cause {
      case .streak: true
      case .share(let own, _): own.isMajority
      case .connections, .comparison: member.failsMost
      }
    }
  }

  /// A member whose requests differ from its peers' must fail at least this share of them.
  private static let leastUnlikeShare: Double = 0.9
  /// After an outage of all members, the slowest gets this long to recover.
  private static let recovery: TimeSpan = .seconds(5)
  /// An older proof only prolongs an ejection, because the member may have recovered since.
  private static let freshProof: TimeSpan = .seconds(1)
  /// Each ejection in a row lasts one `eject` longer, up to this many.
  private static let longestEjectionFactor: Int64 = 10

  /// False if the members get different kinds of requests.
  package var hasLikeRequests: Bool = true
  /// Another pool takes the clients, so even the last member may go for failed connections.
  package var isReplaceable: Bool = false
  /// By identity.
  package private(set) var findings: [UInt64: Finding] = [:]
  private var recoversUntil: Instant = Instant(nanoseconds: 0)
  private var streaks: [UInt64: FailureStreak] = [:]
  /// The long window collects enough responses at a quiet site. In the short one, earlier good ones cannot hide a new fault.
  private var long: ErrorWindow = ErrorWindow()
  private var short: ErrorWindow = ErrorWindow()

  package init() {}

  /// An idle group needs no round until a member has a response or fails to connect.
  package var isIdle: Bool { !long.isOpen && !short.isOpen && findings.isEmpty && streaks.isEmpty }

  package func isEjected(_ identity: UInt64) -> Bool { findings[identity]?.state == .ejected }

  /// Nil unless the member fails nearly every request.
  package func failing(_ member: Member) -> Breadth? {
    guard let streak = streaks[member.identity],
      streak.isComplete(failures: (member.settings ?? PassiveSettings()).failures)
    else { return nil }
    return streak.isBroad ? .several : .few
  }

  /// Several clients meet only failures, and no other member could serve them.
  package func isInOutage(_ members: [Member]) -> Bool {
    members.contains { failing($0) == .several } && !members.contains(where: works)
  }

  /// For each member: it has served nobody in the last seconds, although its peers have served several. Only then is a client that
  /// gives up waiting evidence of a hang, because clients also leave long polls and slow pages. With affinity, all clients of a
  /// healthy server may be waiting in long polls.
  package func unresponsive(_ members: [Member], hasAffinity: Bool) -> [Bool] {
    let served: [UInt64] = members.map { streaks[$0.identity]?.servedClients ?? 0 }
    let isComparable: Bool = hasLikeRequests && served.reduce(0, |).nonzeroBitCount >= ResponseSample.severalClients
    return zip(members, served).map { member, clients in
      clients == 0 && (isComparable && !hasAffinity || member.settings?.requiresProof == false)
    }
  }

  func servedClients(of identity: UInt64) -> UInt64 { streaks[identity]?.servedClients ?? 0 }

  /// Too few addresses use the group to tell their bad requests from an outage.
  package var hasFewClients: Bool {
    streaks.values.reduce(0) { $0 | $1.recentClients }.nonzeroBitCount < ResponseSample.severalClients
  }

  /// Drops a member's errors, because their cause has been removed.
  package mutating func forgive(_ identity: UInt64) {
    long.forgive(identity)
    short.forgive(identity)
    streaks[identity] = nil
  }

  /// One round, with the responses since the last one.
  package mutating func judge(_ members: [Member], window: TimeSpan, now: Instant) {
    let judged: [Member] = members.filter { $0.hasClients && !isEjected($0.identity) }
    followStreaks(of: judged, window: window, now: now)
    var suspects: [Suspect] = judged.compactMap { suspect($0, now: now) }
    let outliers: [Suspect] =
      short.add(judged, length: window / 4, now: now) + long.add(judged, length: window, now: now)
    suspects += outliers.filter { hasLikeRequests || $0.cause.severity >= Self.leastUnlikeShare }
    if isInOutage(members) { recoversUntil = now + Self.recovery }
    if now < recoversUntil { suspects.removeAll { $0.isProven && $0.cause != .connections } }
    // The worst member goes first, in case the limit spares some.
    eject(suspects.sorted { $0.cause.severity > $1.cause.severity }, among: members, window: window, now: now)
    endFindings(members, window: window, now: now)
  }

  private func suspect(_ member: Member, now: Instant) -> Suspect? {
    if member.failsToConnect { return Suspect(member: member, cause: .connections, isProven: true) }
    if let proof = member.proof, now - proof.time <= Self.freshProof {
      return Suspect(member: member, cause: .comparison(isSilent: proof.isSilent), isProven: true)
    }
    if let settings = member.settings, !settings.requiresProof, member.sample.failed != 0,
      let streak = streaks[member.identity], streak.length >= settings.failures
    {
      return Suspect(member: member, cause: .streak(streak.length, streak.isBroad ? .several : .few), isProven: true)
    }
    guard member.sample.failed != 0, failing(member) == .several, let streak = streaks[member.identity] else {
      return nil
    }
    return Suspect(member: member, cause: .streak(streak.length, .several), isProven: streak.isOutdone)
  }

  private func works(_ member: Member) -> Bool {
    let finding: Finding? = findings[member.identity]
    let isUnreachable: Bool = member.failsToConnect || finding?.state == .spared && finding?.cause == .connections
    return member.role == .serving && finding?.state != .ejected && !isUnreachable && member.proof == nil
      && failing(member) == nil
  }

  private mutating func followStreaks(of members: [Member], window: TimeSpan, now: Instant) {
    var before: [UInt64: FailureStreak] = exchange(&streaks, with: [:])
    var (seen, seenTwice, served): (UInt64, UInt64, UInt64) = (0, 0, 0)
    for member in members {
      var streak: FailureStreak = before.removeValue(forKey: member.identity) ?? FailureStreak()
      streak.add(member.sample, longestGap: window, now: now)
      seenTwice |= seen & member.sample.seen
      seen |= member.sample.seen
      served |= streak.provenClients(in: member.sample)
      if !streak.isEmpty { streaks[member.identity] = streak }
    }
    for member in members where member.sample.passed == 0 {
      streaks[member.identity]?.compare(
        member.sample, with: FailureStreak.Peers(seen: seenTwice | seen & ~member.sample.seen, served: served))
    }
  }

  private mutating func eject(
    _ suspects: [Suspect], among members: [Member], window: TimeSpan, now: Instant
  ) {
    if suspects.isEmpty { return }
    let totalWeight: Int = members.reduce(0) { $0 + $1.weight }
    var ejectedWeight: Int = members.reduce(0) {
      $0 + ($1.role == .ejected || $1.hasClients && isEjected($1.identity) ? $1.weight : 0)
    }
    var workingCount: Int = members.count(where: works)
    let backupCount: Int = members.count { $0.isBackup && works($0) }
    // One client's retries do not make a member busy.
    let busy: [UInt64] = members.filter { works($0) && streaks[$0.identity]?.recentClients.nonzeroBitCount ?? 0 > 1 }
      .map(\.identity)
    for suspect in suspects where !isEjected(suspect.member.identity) {
      let (member, cause): (Member, Cause) = (suspect.member, suspect.cause)
      // Idle peers, such as a backup, cannot show that they do better. So they get their chance.
      // After an ejection, the peers only look busy because they have just had this member's clients.
      let hasRelapsed: Bool =
        findings[member.identity]?.state == .onTrial && failing(member) == .several && now >= recoversUntil
      guard let settings = member.settings,
        suspect.isProven || hasRelapsed || busy.allSatisfy({ $0 == member.identity })
      else { continue }
      var finding: Finding = Finding(
        state: .spared, until: now + window, cause: cause, ejectionCount: findings[member.identity]?.ejectionCount ?? 0)
      let peerCount: Int = workingCount - (works(member) ? 1 : 0)
      // A backup may only show a maintenance page, which is worse than a server that serves most requests.
      if !member.isBackup, peerCount > 0, peerCount <= backupCount, !suspect.failsMost { continue }
      let fits: Bool = (ejectedWeight + member.weight) * 100 <= totalWeight * settings.atMostPercent
      if fits && peerCount > 0 || isReplaceable && cause == .connections && settings.atMostPercent > 0 {
        (ejectedWeight, workingCount) = (ejectedWeight + member.weight, peerCount)
        // A failed connection is retried on another server, so a new trial harms no client.
        finding.ejectionCount =
          cause == .connections || !suspect.isProven && !hasRelapsed
          ? 1 : min(finding.ejectionCount + 1, Self.longestEjectionFactor)
        (finding.state, finding.until) = (.ejected, now + settings.eject * finding.ejectionCount)
        forgive(member.identity)
      }
      if finding.state == .ejected || suspect.isProven { findings[member.identity] = finding }
    }
  }

  /// A member that has lost its clients, as in a restart, starts afresh.
  private mutating func endFindings(_ members: [Member], window: TimeSpan, now: Instant) {
    if findings.isEmpty { return }
    let hasPeer: Bool = members.contains(where: works)
    let judged: Set<UInt64> = Set(members.filter { $0.hasClients && $0.settings != nil }.map(\.identity))
    let proven: Set<UInt64> = Set(members.filter { $0.proof != nil }.map(\.identity))
    findings = findings.filter { judged.contains($0.key) && ($0.value.state == .ejected || now < $0.value.until) }
    for (identity, finding) in findings where finding.state == .ejected {
      let isReplaced: Bool = hasPeer || isReplaceable && finding.cause == .connections
      guard now >= finding.until && !proven.contains(identity) || !isReplaced else { continue }
      findings[identity]?.state = .onTrial
      findings[identity]?.until = now + window
    }
  }
}
