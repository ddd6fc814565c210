// One server as the main thread knows it: configuration, health, what operators asked for, and what follows.

internal import Balancing
internal import Control
internal import Health
internal import Kernel
internal import Primitives
internal import Probes

/// A pool's settings take hundreds of bytes, so its servers share one copy.
final class SharedPool {
  let configuration: PoolConfiguration

  init(_ configuration: PoolConfiguration) { self.configuration = configuration }
}

struct RegisteredServer {
  var sharedPool: SharedPool
  var configuration: ServerConfiguration
  var health: HealthState
  var probe: HealthProbe
  /// Governs its traffic.
  var administration = ServerAdministration.ready
  /// An order that gives it more traffic, and waits for a check: the application may have restarted since the last one.
  private(set) var pendingOrder: ServerAdministration?
  /// Its agent is unreachable, so it gets no clients whatever its checks say.
  var isSilent = false
  /// See `ServerOrder.isStale`.
  var isStale: Bool = false
  private(set) var doubt: ServerDoubt = .none
  /// When its last check passed; nil after one that did not.
  var passedAt: Instant?
  /// Its host name has changed, and the new name is not known to have the address in use.
  var hasBorrowedAddress = false
  var generation: UInt32 = 0
  var traffic: ServerTraffic
  /// Ordinal of its pool in the configuration.
  var poolPlace = 0
  /// Of its name, see `NameBook.Entry`.
  var lookUpFailure = ""
  /// Its check is due, and waits until fewer scripts run.
  var waitsForTurn = false
  /// Its name has another address, which has not passed a check yet: which, and what came of its last check.
  var succession = ""
  /// It has come with many others: that its first check succeeds is not told.
  var isOneOfMany = false
  var tally: CheckTally = CheckTally()
  /// Its pool has `balance: one`, and this node could not make the pool's last check. So its last pass is no vote.
  var isUnchecked: Bool = false

  var pool: PoolConfiguration { sharedPool.configuration }

  /// When its check starts, or is over time.
  var due: Instant {
    if !configuration.hasAddress || waitsForTurn { return .distantFuture }
    return probe.isRunning ? probe.deadline : health.nextCheck
  }

  // Mutating, though they change nothing, so that a server is looked at where it is: the compiler copies the whole of it out of
  // an array otherwise, and there are thousands of looks in a second.
  mutating func standing() -> (due: Instant, isChecking: Bool, isScript: Bool) {
    (due, probe.isRunning, probe.isScript)
  }
  mutating func isChecking(_ token: EventToken) -> Bool { probe.isRunning && token.isFor(generation) }
  mutating func placeOfPool() -> Int { poolPlace }

  /// One round of `EjectionWatch`. A failure has the server checked soon, unless the application has merely reported an error.
  mutating func takeFailures(
    last: ServerFailure?, unanswered: UInt64, connections: UInt32, requests: UInt64, now: Instant
  ) -> Bool {
    if unanswered != 0, traffic.settings != nil { health.suspect(now: now) }
    if let last { traffic.note(last, unanswered: unanswered, now: now) }
    return traffic.take(connections: connections, requests: requests, now: now)
  }

  /// Starts a check; an outcome if it failed at once.
  mutating func startCheck(_ generation: UInt32, now: Instant) -> CheckOutcome? {
    health.checkStarted(now: now, timeout: probe.timeout)
    self.generation = generation
    return probe.start(now: now)
  }

  /// Counts the check's outcome, and closes its connection.
  mutating func endCheck(_ outcome: CheckOutcome, now: Instant) {
    defer { probe.close() }
    if case .notMade = outcome { return }
    guard ordered != .maint else { return }
    let hasPassed: Bool = if case .success = outcome { true } else { false }
    tally.note(
      probe.stage.result(hasPassed: hasPassed, isLate: now >= probe.deadline), status: probe.status,
      milliseconds: probe.elapsed(now: now).milliseconds, health.settings)
  }

  /// Only a check can end a doubt, and the members agree on a pool's writer by their own protocol.
  private var mayBeDoubted: Bool { !pool.check.kind.isNone && pool.balance != .one }

  /// True if the server runs on this unreachable member, and is newly in doubt. A running check serves as the immediate one.
  mutating func beginDoubt(about member: NodeName, now: Instant) -> Bool {
    guard configuration.member == member, mayBeDoubted, health.verdict == .up, doubt == .none else { return false }
    doubt = .suspected
    health.checkNow(now)
    return true
  }

  /// True if the outcome has changed the doubt.
  mutating func settleDoubt(by outcome: CheckOutcome) -> Bool {
    let before: ServerDoubt = doubt
    switch outcome {
    case .success, .notMade(.some): doubt = .none
    case .failure, .silence, .replica, .deposed: if doubt == .suspected { doubt = .confirmed }
    case .notMade(.none): break
    }
    return doubt != before
  }

  /// Nil for a server without checks.
  var checkReport: CheckReport? {
    guard !pool.check.kind.isNone else { return nil }
    var report: CheckReport = tally.report
    report.streak = health.streak
    return report
  }

  /// Has `poller` tell under `token` when the check, which has started, has something to tell.
  mutating func watch(_ poller: borrowing Poller, _ token: EventToken) throws(SystemError) {
    try probe.watch(poller, token.rawValue)
  }

  /// True if a check is on its way.
  mutating func putOff(_ span: TimeSpan) -> Bool {
    guard probe.isRunning else { return false }
    probe.putOff(span)
    return true
  }

  /// The newest order.
  var ordered: ServerAdministration { pendingOrder ?? administration }

  /// An order that takes traffic away applies at once. After any other, only checks that begin from now on count.
  mutating func obey(_ order: ServerAdministration, now: Instant) {
    let returns: Bool = order != administration && (order == .ready || administration == .maint)
    pendingOrder = order
    if order == .maint { tally.pause() }
    if returns {
      probe.close()
      health.checkNow(now)
    }
    // A server that is down needs new checks anyway.
    if !returns || pool.check.kind.isNone || health.verdict == .down { applyPendingOrder() }
  }

  /// False if no order was pending.
  @discardableResult
  mutating func applyPendingOrder() -> Bool {
    guard let order: ServerAdministration = pendingOrder.take() else { return false }
    administration = order
    return true
  }

  /// A fallback pool or a sorry site is better than a server of which nothing is known yet. It might also have the wrong role.
  var mayServeUnchecked: Bool { pool.whenAllDown.isError && pool.check.login?.role == nil }

  /// What `status` shows, but for backups that stand by.
  var state: ServerState {
    if isSilent && ordered == .ready { return .down }
    if !configuration.hasAddress && ordered == .ready { return lookUpFailure.isEmpty ? .starting : .down }
    if traffic.ejection?.isDown == true && ordered == .ready && health.verdict == .up { return .down }
    return switch (ordered, health.verdict) {
    case (.maint, _): .maint
    case (.drain, _): .drain
    case (.ready, .unknown): .starting
    case (.ready, .up): pendingOrder == nil && (!isUnchecked || pool.check.kind.isNone) ? .up : .starting
    case (.ready, .down): .down
    }
  }

  /// What traffic may do. A drained server that fails its checks gets nothing.
  var availability: ServerAvailability {
    if (isSilent || !configuration.hasAddress) && administration != .maint { return .down }
    return switch (administration, health.verdict) {
    case (.maint, _): .maintenance
    case (.ready, .unknown): mayServeUnchecked ? .unchecked : .down
    case (.drain, .unknown), (_, .down): .down
    case (.drain, .up): traffic.ejection == nil ? .draining : .down
    case (.ready, .up): traffic.ejection == nil ? .up : .ejected
    }
  }
}

extension RegisteredServer {
  /// The time reported for a pass under earlier settings: the server still serves, but satisfies nobody's wait for a fresh check.
  private static let outdatedPass = Instant(nanoseconds: 0)

  var dnsName: String? { configuration.hostName ?? pool.discovery?.name }

  func reportedPass(now: Instant) -> Instant? {
    (pool.check.kind.isNone ? now : passedAt).map { hasBorrowedAddress ? Self.outdatedPass : $0 }
  }

  mutating func follow(_ entry: NameBook.Entry?) {
    let isListed = entry?.all.contains(configuration.endpoint.address) ?? true
    hasBorrowedAddress = entry?.isBorrowed == true || hasBorrowedAddress && !isListed
    lookUpFailure = configuration.hostName != nil || hasBorrowedAddress ? entry?.failure ?? "" : ""
  }

  var exclusion: ServerExclusion? {
    if isSilent { return .agentUnreachable }
    if health.isReplica { return .replica }
    return configuration.hasAddress && traffic.ejection != nil ? .ejected : nil
  }

  /// Of the last check, and of live traffic while that keeps it out; in words.
  func condition(now: Instant, isLastResort: Bool = false) -> String {
    if isSilent { return "its agent is unreachable" }
    if !configuration.hasAddress {
      return lookUpFailure.isEmpty ? "\(configuration.hostName ?? "its name") is being looked up" : lookUpFailure
    }
    var lastCheck =
      health.lastCheck + (lookUpFailure.isEmpty ? "" : " (\(lookUpFailure); the last known address is kept)")
    if !succession.isEmpty {
      lastCheck += " (\(succession); the old address is used until the new one passes its check)"
    } else if hasBorrowedAddress, lookUpFailure.isEmpty, let dnsName {
      lastCheck += " (the old address is used until an address of \(dnsName) passes its check)"
    }
    guard let ejection = traffic.ejection else { return lastCheck }
    let (cause, left) = (ejection.cause, ejection.secondsLeft(now))
    let use = isLastResort ? "in use as the last resort, " : ""
    let span: String = now < ejection.ruling.until ? "for another \(left) s" : "until it does as well as its peers"
    return "\(use)ejected \(span): \(cause); its last check: \(lastCheck)"
  }

  /// A new configuration of the same server: what is known of it stays. With other checks, or another host that they name,
  /// the next one is due at once.
  mutating func adopt(
    _ server: ServerConfiguration, _ sharedPool: SharedPool, _ pattern: BodyPattern?, _ scripts: ScriptRuns,
    _ sockets: CheckSockets, now: Instant
  ) {
    let pool: PoolConfiguration = sharedPool.configuration
    let isNamedOtherwise = server != configuration || pool.discovery?.name != self.pool.discovery?.name
    let isSame = pool.check == self.pool.check
    let next =
      isSame && !isNamedOtherwise ? probe : HealthProbe(server, pool, pattern, scripts: scripts, sockets: sockets)
    traffic.follow(pool)
    let earlierName = dnsName
    self.sharedPool = sharedPool
    configuration = server
    if !mayBeDoubted { doubt = .none }
    if dnsName != earlierName { (hasBorrowedAddress, lookUpFailure) = (dnsName != nil, "") }
    if isSame && next.asks(as: probe) { return }
    if passedAt != nil { passedAt = Self.outdatedPass }
    probe.close()
    let before = probe
    probe = next
    probe.succeed(before)
    waitsForTurn = false
    if pool.check.kind.isNone {
      health = HealthState(uncheckedSince: now)
      applyPendingOrder()
    } else {
      health.adopt(HealthSettings(pool.check), now: now)
    }
  }
}
