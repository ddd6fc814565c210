// The main thread's knowledge of one server's live traffic, between the rounds of `EjectionWatch`.

internal import Control
internal import Health
internal import Primitives

struct ServerTraffic {
  /// A finding of the pool's `EjectionGroup`, with its effect on the status.
  struct Finding {
    var ruling: EjectionGroup.Finding
    /// A server that gives no usable response counts as down. One whose application reports errors stays up, so no VIP moves.
    let isDown: Bool
    let cause: String

    func secondsLeft(_ now: Instant) -> Int64 { ruling.secondsLeft(now) }
  }

  private static let epoch: TimeSpan = .seconds(10)

  /// See `EjectionGroup.Member.identity`.
  private(set) var identity: UInt64 = .random(in: 0 ... .max)
  private(set) var lastFailure: ServerFailure = .error
  private(set) var finding: Finding?
  /// See `ServerLoad.unansweredClients`; those of this epoch and the one before.
  private var unanswered: (since: Instant, present: UInt64, earlier: UInt64) = (Instant(nanoseconds: 0), 0, 0)
  /// Nil: live traffic has no say.
  private var connections: ConnectionFailures?
  /// The shared counter of failed connections at the last round.
  var connectionsSeen: UInt32 = 0
  /// Their number in the present round.
  private var failedConnections: Int = 0
  private var silence: Silence = Silence()
  private var surplus: FailureSurplus = FailureSurplus()
  private var requestsSeen: UInt64?

  init(_ pool: PoolConfiguration) { follow(pool) }

  var settings: PassiveSettings? { connections?.settings }
  /// More than one client has lately got no usable response.
  var isUnanswering: Bool { (unanswered.present | unanswered.earlier).nonzeroBitCount > 1 }
  var ejection: Finding? { finding?.ruling.state == .ejected ? finding : nil }

  mutating func follow(_ pool: PoolConfiguration) {
    if pool.passiveSettings == settings { return }
    connections = pool.passiveSettings.map(ConnectionFailures.init)
    restart()
  }

  /// Earlier failures count no more. The next round ends an ejection.
  mutating func restart() {
    identity &+= 1
    connections?.forgive()
  }

  mutating func note(_ failure: ServerFailure, unanswered clients: UInt64, now: Instant) {
    lastFailure = failure
    let age: TimeSpan = now - unanswered.since
    if age > Self.epoch { unanswered = (now, 0, age > Self.epoch * 2 ? 0 : unanswered.present) }
    unanswered.present |= clients
  }

  /// True if too many connections fail.
  mutating func take(connections count: UInt32, requests: UInt64, now: Instant) -> Bool {
    failedConnections = Int(count &- exchange(&connectionsSeen, with: count))
    return connections?.handle(failures: failedConnections, requests: requests, now: now) == true && ejection == nil
  }

  /// Completes one round's counts. `requests` are all that the server has got.
  mutating func count(requests: UInt64, hasSuccess: Bool, into counts: inout PoolJudge.Counts, now: Instant) {
    counts.requests = Int(truncatingIfNeeded: requests &- (exchange(&requestsSeen, with: requests) ?? requests))
    counts.failedConnections = failedConnections
    if let settings {
      counts.failsMost = surplus.observe(counts, hasSuccess: hasSuccess, needed: settings.failures, now: now)
    }
    silence.observe(requests: requests, hasSuccess: hasSuccess, settings: settings, into: &counts, now: now)
  }

  mutating func adopt(_ ruling: EjectionGroup.Finding?, controlPath: String) {
    guard let ruling else { return finding = nil }
    if ruling.state == .onTrial || ruling == finding?.ruling {
      finding?.ruling = ruling
      return
    }
    if ruling.state == .ejected { connections?.forgive() }
    let isDown: Bool =
      switch ruling.cause {
      case .connections: true
      case .comparison(isSilent: true): true
      case .streak(_, .few), .comparison: lastFailure != .error
      case .streak(_, .several), .share: isUnanswering
      }
    let latest: String = ruling.cause == .comparison(isSilent: true) ? "" : ", the latest: \(lastFailure.words)"
    finding = Finding(ruling: ruling, isDown: isDown, cause: "it \(ruling.cause.words(controlPath))\(latest)")
  }
}

extension EjectionGroup.Finding {
  func secondsLeft(_ now: Instant) -> Int64 { max(1, (until - now).nanoseconds / 1_000_000_000) }

  /// Completes a sentence about a server or a side.
  func words(_ controlPath: String) -> String {
    let words: String = cause.words(controlPath)
    return switch state {
    case .ejected: "is ejected: it \(words)"
    case .spared: "\(words), but stays in use because of passive.at_most"
    case .onTrial: "is on trial after an ejection: it had \(words)"
    }
  }
}

extension EjectionGroup.Cause {
  func words(_ controlPath: String) -> String {
    switch self {
    case .connections: "failed too many connection attempts of live traffic"
    case .streak(let count, _): "failed \(count) requests of live traffic in a row"
    case .comparison(isSilent: true): "ignored the control request GET \(controlPath), which a peer has served"
    case .comparison: "failed live traffic and the control request GET \(controlPath), which a peer has served"
    case .share(let own, let peers): "failed \(own.percent)% of its requests, and its peers \(peers.percent)%"
    }
  }
}

extension PoolConfiguration {
  /// A client that tries a closed port of a range must not get the server ejected.
  var passiveSettings: PassiveSettings? {
    guard let passive, portOffset == nil || isDetour else { return nil }
    var settings: PassiveSettings = PassiveSettings(
      failures: min(max(1, passive.failures), PassiveSettings.largestFailureCount), within: passive.within,
      eject: passive.eject, atMostPercent: min(max(0, passive.atMostPercent), 100))
    settings.requiresProof = passive.requireProof
    return settings
  }

  var controlPath: String { (passive ?? Passive()).path }
  var errorWindow: TimeSpan { (passiveSettings ?? PassiveSettings()).errorWindow }
}
