// The times of alerts. docs/reference/alerts.md states them for operators.

package import Primitives

package enum AlertTiming {
  package static let step = TimeSpan.milliseconds(500)
  static let report = TimeSpan.seconds(1)
  /// After this silence of a link, third nodes relay for it.
  static let detour = TimeSpan.seconds(2)
  /// After this silence a peer's duties pass on.
  static let lapse = TimeSpan.seconds(5)
  /// A node only listens for this long after its start, its own stall, or a peer's arrival.
  static let listen = TimeSpan.seconds(3)
  /// The channel comes back later than the heartbeats, and a member without `alerts:` never reports.
  static let reconnect = TimeSpan.seconds(15)
  /// The longest wait for equal ledgers.
  static let agree = TimeSpan.seconds(6)
  static let repair = TimeSpan.seconds(2)
  static let settle = TimeSpan.seconds(2)
  /// For a state that at most half of the nodes see. A node that was cut off needs this time to check its servers again.
  static let settleDisputed = TimeSpan.seconds(10)
  /// A message waits at most this long for changes that are still settling.
  static let gather = TimeSpan.seconds(3)
  /// A problem keeps its age while no node can judge it for less than this time.
  static let suspension: TimeSpan = .seconds(10)
  /// Short states add up unless this much time lies between them.
  static let blipMemory = TimeSpan.seconds(60)
  /// A flapping subject is calm after this time without a change.
  static let calm = TimeSpan.seconds(300)
  static let summary = TimeSpan.seconds(900)
  /// A receiver gets `burstCount` messages at once, and then one per `pace`.
  static let pace = TimeSpan.seconds(30)
  static let burstCount: Int64 = 20

  /// Under a daily quota, a receiver gets `quotaBurstCount` messages, and then one per `quotaPace`. That makes 194 a day, and
  /// leaves 56 of ntfy.sh's 250 for critical problems.
  static let quotaPace: TimeSpan = .seconds(600)
  static let quotaBurstCount: Int64 = 50
  /// A longer `Retry-After` counts as this.
  static let longestRetry: TimeSpan = .seconds(3_600)

  static func retry(afterFailures count: Int, advice: RetryAdvice?) -> TimeSpan {
    let backOff: BackOff = BackOff(from: .seconds(1), to: advice?.isPermanent == true ? longestRetry : .seconds(60))
    return max(backOff.delay(afterFailures: count), min(advice?.notBefore ?? .zero, longestRetry))
  }
}

/// The meaning of a receiver's refusal for the next attempt.
package struct RetryAdvice: Codable, Equatable, Sendable {
  /// The wait that the receiver has asked for.
  package var notBefore: TimeSpan?
  /// The same request will fail again, as at a deleted webhook. Services ban clients that keep repeating it.
  package var isPermanent: Bool

  package init(notBefore: TimeSpan? = nil, isPermanent: Bool = false) {
    (self.notBefore, self.isPermanent) = (notBefore, isPermanent)
  }

  /// The permanent statuses mean that the URL or the credentials are wrong.
  package init(httpStatus: Int, retryAfter: TimeSpan?) {
    self.init(notBefore: retryAfter, isPermanent: [401, 403, 404, 410].contains(httpStatus))
  }
}

/// Both clocks of a node. The time of day dates records, and every wait is monotonic.
package struct AlertTime: Sendable {
  package var instant: Instant
  package var unixNanoseconds: Int64

  package init(_ instant: Instant, unixNanoseconds: Int64) {
    self.instant = instant
    self.unixNanoseconds = unixNanoseconds
  }
}
