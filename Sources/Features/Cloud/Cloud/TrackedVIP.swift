// One node's knowledge of one cloud VIP, and the state of its write. Only a read confirms a write.

internal import Primitives

struct TrackedVIP: Sendable {
  enum Write: Equatable {
    case idle
    case due(Instant)
    /// A call with this number is in flight.
    case calling(UInt64)
    case running(actions: [String], pollAt: Instant)
  }

  struct Peer {
    let report: ReachReport
    /// Its last successful read.
    let workedAt: Instant?

    init(_ report: ReachReport, now: Instant) { (self.report, workedAt) = (report, report.workedAgo.map { now - $0 }) }

    var hasError: Bool { report.error != nil }
  }

  static let longAgo = Instant(nanoseconds: .min / 4)

  let name: String
  /// Changes with the VIP's addresses and `reach`.
  let revision: Int
  let node: NodeName
  let fault: CloudFault?
  let createdAt: Instant

  private(set) var holding = Holding(holder: nil)
  private(set) var changedAt: Instant
  private(set) var write = Write.idle
  private(set) var wroteAt = longAgo
  private(set) var writeErrors: ErrorStreak?
  /// Finished writes that no read has confirmed.
  private(set) var vainWrites: ErrorStreak?
  /// The provider has accepted a write, and no read has shown its outcome yet.
  private(set) var isUnverified = false
  /// An unreachable member has taken the address from this node, which has been outnumbered since.
  private(set) var hasLostToMember = false
  /// Since a failover, this node has neither reached a required server nor written.
  var isUnproven = false
  /// The last time at which an error of another member began.
  private(set) var warnedAt = longAgo
  /// The last time at which a member became unreachable. It may live on, and take the address.
  private var peerLostAt = longAgo
  private(set) var readErrors: ErrorStreak?
  private(set) var workedAt: Instant?
  private(set) var seen: (placement: Placement, at: Instant, isOwn: Bool)?
  /// The first of the reads that have named only other machines.
  private(set) var elsewhereSince: Instant?
  /// A write of this node may take effect until then.
  var lateUntil = longAgo
  /// A read that starts after this time is due.
  private var readWantedAt: Instant
  private(set) var staleUntil = longAgo
  /// Tenures that have failed in a row.
  private var yieldCount = 0
  private var isConfirmed = false
  private(set) var confirmedAt = longAgo
  /// The latest times at which the address was found elsewhere.
  private var losses: [Instant] = []
  /// The other members' latest reports.
  private(set) var peers: [NodeName: Peer] = [:]
  /// A call of this holder has failed after one of that member had succeeded.
  private(set) var betterPeer: NodeName?

  init(_ name: String, revision: Int, node: NodeName, fault: CloudFault?, now: Instant) {
    (self.name, self.revision, self.node, self.fault) = (name, revision, node, fault)
    (createdAt, changedAt, readWantedAt) = (now, now, now)
  }

  var isHeld: Bool { holding.holder == node }
  var isNamed: Bool { seen?.placement.isOnly(node) == true }

  var failedWrites: ErrorStreak? { writeErrors ?? vainWrites }

  var holderPeer: Peer? { holding.holder.flatMap { peers[$0] } }

  /// A standby can test its writes only by taking the VIP. That may cost clients, unless the holder serves none anyway.
  private var holdOff: TimeSpan {
    if holderPeer?.report.isHealthy == false { return CloudTiming.longestInterval }
    return BackOff(from: CloudTiming.standbyInterval, to: CloudTiming.longestHoldOff).delay(
      afterFailures: max(0, yieldCount - 1))
  }

  var isWriting: Bool {
    switch write {
    case .calling, .running: true
    case .idle, .due: false
    }
  }

  func isContested(now: Instant) -> Bool {
    isHeld && losses.count == CloudTiming.contestedLosses && now - losses[0] < CloudTiming.contestedWindow
  }

  // MARK: The election and the operator

  mutating func follow(_ next: Holding, now: Instant) {
    if !isHeld, let writeErrors, !writeErrors.isRefused, now - writeErrors.endedAt > holdOff {
      self.writeErrors = nil
    }
    if !next.isOutnumbered { hasLostToMember = false }
    guard next.holder != holding.holder || isHeld && next.tenure != holding.tenure else { return holding = next }
    if isHeld, next.holder != node, problem(now: now) != nil {
      writeErrors = failedWrites
      writeErrors?.hasYielded = true
      yieldCount += 1
    }
    (holding, changedAt, isConfirmed, betterPeer, vainWrites, hasLostToMember) = (next, now, false, nil, nil, false)
    // A standby makes no write that could clear a refusal, so the refusal stays until `retry`.
    if writeErrors?.isStuck != true { writeErrors = nil }
    guard isHeld else {
      if case .due = write, fault != .writesAsStandby { write = .idle }
      return
    }
    losses = []
    isUnproven = !next.isPlanned
    if isWriting, fault == .waitsForOldWrite { return }
    if isWriting { expectLateWrite(now) }
    write = .due(next.isPlanned ? now : now + CloudTiming.takeoverDelay)
  }

  /// The credentials may have changed. A holder tries them with a write, since a token may be good for reads alone.
  mutating func retry(testsWrite: Bool, now: Instant) {
    (readWantedAt, hasLostToMember, isUnproven) = (now, false, false)
    if !isHeld { writeErrors = nil } else if !isWriting, testsWrite || writeErrors != nil { write = .due(now) }
  }

  mutating func readSoon(now: Instant) { readWantedAt = now }

  // MARK: Writes

  /// Returns the call that is due, and counts it as made.
  mutating func beginWrite(number: UInt64, now: Instant) -> CloudCall.Kind? {
    switch write {
    case .due(let time) where now >= time && !concedes && !waitsForServer(now: now):
      (write, wroteAt, elsewhereSince, isUnproven) = (.calling(number), now, nil, false)
      return .take(name, tenure: holding.tenure)
    case .running(let actions, let time) where now >= time:
      write = .calling(number)
      return .poll(name, actions: actions)
    default: return nil
    }
  }

  mutating func finish(_ call: CloudCall, _ result: Result<WriteProgress, CloudError>, now: Instant, random: UInt64) {
    elsewhereSince = nil
    if case .success = result { isUnverified = true }
    var error = CloudError(.unknown, "the cloud has not finished moving VIP \(name) within a minute")
    switch result {
    case .success(.finished):
      (write, writeErrors, staleUntil, readWantedAt) = (.idle, nil, now + CloudTiming.staleWindow, now)
      return
    case .success(.running(let actions)) where now - wroteAt < CloudTiming.longestAction:
      write = .running(actions: actions, pollAt: now + CloudTiming.shortestInterval)
      return
    case .success: break
    case .failure(let failure): error = failure
    }
    var isUnknown = error.kind == .unknown
    if case .poll = call.kind { isUnknown = true }
    if isUnknown { expectLateWrite(now) }
    write = .idle
    guard isHeld else { return }
    let streak = ErrorStreak(error, after: writeErrors, startedAt: call.startedAt, now: now, random: random)
    writeErrors = streak
    findBetterPeer(streak)
    // A read shows whether the write has worked after all, or whether a refusal concerns writes alone.
    if isUnknown || streak.hasRefusal && !streak.isRefused { readWantedAt = now }
    write = .due(max(streak.retryAt(isUrgent: !isNamed), isUnknown ? now + CloudTiming.shortestInterval : now))
  }

  /// Another VIP's action has ended, and with it the lock on this machine. Returns whether the write was waiting for that.
  mutating func resumeAfterLock(at time: Instant) -> Bool {
    guard case .due = write, writeErrors?.latest.kind == .busy, writeErrors?.isStuck == false else { return false }
    (write, writeErrors) = (.due(time), nil)
    return true
  }

  private mutating func expectLateWrite(_ now: Instant) {
    if fault != .forgetsLateWrites { lateUntil = now + CloudTiming.lateWrite }
  }

  // MARK: Reads

  func nextRead(after last: Instant, isLeaving: Bool, now: Instant) -> Instant {
    if last < readWantedAt { return readWantedAt }
    if let readErrors { return readErrors.retryAt(isUrgent: holding.holder ?? node == node && !isNamed) }
    if isHeld {
      if isConfirmed, fault == .stopsReading { return .distantFuture }
      // Repeated refusals change nothing in the cloud, so they are no reason to read more often.
      let age = now - max(changedAt, peerLostAt, writeErrors?.isRefused == true ? changedAt : wroteAt)
      return last + min(CloudTiming.longestInterval, max(CloudTiming.shortestInterval, age / 10))
    }
    if isLeaving, !hasLeft(now: now) { return last + CloudTiming.shortestInterval }
    let isNeeded = holderPeer?.hasError == true
    return last + (isNeeded ? CloudTiming.longestInterval : CloudTiming.standbyInterval)
  }

  mutating func finishRead(_ result: Result<Placement, CloudError>, startedAt: Instant, now: Instant, random: UInt64) {
    switch result {
    case .failure(let error):
      let streak = ErrorStreak(error, after: readErrors, startedAt: startedAt, now: now, random: random)
      readErrors = streak
      if error.isAbsent, streak.isRefused { see(Placement(hasGaps: true), at: startedAt, isOwn: true) }
      findBetterPeer(streak)
    case .success(let placement):
      // The writes have failed for the same reason as the reads.
      if let readErrors,
        readErrors.hasRefusal
          || readErrors.count > 1 && writeErrors?.isRefused != true
      {
        writeErrors = nil
      }
      (readErrors, workedAt) = (nil, startedAt)
      if failedWrites == nil { betterPeer = nil }
      if startedAt >= staleUntil, !isWriting { isUnverified = false }
      let isStale = startedAt < staleUntil && !placement.isOnly(node)
      if !isStale || !isConfirmed { see(placement, at: startedAt, isOwn: true) }
      if isHeld, !isStale, startedAt >= changedAt { compare(placement, now: now) }
    }
  }

  private mutating func compare(_ placement: Placement, now: Instant) {
    if placement.isOnly(node) {
      (isConfirmed, confirmedAt, vainWrites, yieldCount) = (true, now, nil, 0)
      // Refused writes go on, so that the status shows them until the permission is granted.
      if case .due = write, wroteAt >= changedAt, writeErrors?.latest.isRefusal == false {
        (write, writeErrors) = (.idle, nil)
      }
      return
    }
    // Another tool may take the address back before any read has confirmed it.
    let wasConfirmed = exchange(&isConfirmed, with: false)
    if wasConfirmed || write == .idle && losses.last ?? Self.longAgo < wroteAt {
      losses = (losses + [now]).suffix(CloudTiming.contestedLosses)
      if wasConfirmed, holding.isOutnumbered, namedUnreachable != nil { hasLostToMember = true }
      // Another holder on this side of a partition would lose the address just as fast.
      let isPartition = confirmedAt >= changedAt && namedUnreachable != nil
      if !wasConfirmed, !isPartition { noteVainWrite(now) }
    }
    guard write == .idle else { return }
    write = .due(isContested(now: now) ? wroteAt + CloudTiming.contestedInterval : now)
  }

  private mutating func noteVainWrite(_ now: Instant) {
    let error = CloudError(.busy, "its calls succeed, but they have no effect, or another tool undoes them at once")
    let streak = ErrorStreak(error, after: vainWrites, startedAt: now, now: now, random: 0)
    vainWrites = streak
    findBetterPeer(streak)
  }

  private mutating func see(_ placement: Placement, at time: Instant, isOwn: Bool) {
    seen = (placement, time, isOwn)
    let isElsewhere = !placement.members.contains(node) && !placement.hasGaps && time >= max(staleUntil, lateUntil)
    elsewhereSince = isElsewhere ? elsewhereSince ?? time : nil
  }

  // MARK: Other members

  /// Nil: the member is unreachable.
  mutating func hear(_ report: ReachReport?, from peer: NodeName, now: Instant) {
    let before = exchange(&peers[peer], with: report.map { Peer($0, now: now) })
    if betterPeer == peer, report?.workedAgo == nil { betterPeer = nil }
    if before != nil, report == nil { peerLostAt = now }
    guard let report else { return }
    // After a restart without the API, a node has to learn that the cloud still points at it.
    if seen == nil, let placement = report.placement { seen = (placement, Self.longAgo, false) }
    if before?.hasError != true, report.error != nil { warnedAt = now }
    // An error that begins or ends elsewhere is likely to do so here too.
    if (before?.hasError ?? false) != (report.error != nil) { readWantedAt = now }
    guard let placement = report.placement, let age = report.readAgo, now - age > seen?.at ?? Self.longAgo else {
      return
    }
    if isHeld, readErrors == nil, seen != nil {
      if placement != seen?.placement { readWantedAt = max(readWantedAt, now - age) }
    } else {
      see(placement, at: now - age, isOwn: false)
    }
  }

  private mutating func findBetterPeer(_ streak: ErrorStreak) {
    let working = peers.filter { _, peer in peer.workedAt.map { $0 >= streak.since && $0 < streak.startedAt } ?? false }
    betterPeer = betterPeer ?? working.keys.min()
  }
}
