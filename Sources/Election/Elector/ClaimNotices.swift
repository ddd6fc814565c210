// Decides which of other machines' claims to a held VIP reach the election. A defending holder responds to each of those.

internal import Election
internal import Primitives

struct ClaimNotices: Sendable {
  /// The most notices in one `defenceInterval`, so that a machine that responds to every announcement causes no storm.
  static let maximumCount: Int = 6

  private var awaitsResponseUntil: Instant = Instant(nanoseconds: .min)
  private var intervalEnd: Instant = Instant(nanoseconds: .min)
  private var count: Int = 0

  /// Whether a claim needs a notice. One response covers all claims that precede it.
  mutating func take(now: Instant) -> Bool {
    if now >= intervalEnd { (intervalEnd, count) = (now + ElectionLimits.defenceInterval, 0) }
    guard now >= awaitsResponseUntil, count < Self.maximumCount else { return false }
    awaitsResponseUntil = now + ElectionLimits.defenceDelay
    count += 1
    return true
  }

  mutating func noteOwnAnnouncement() { awaitsResponseUntil = Instant(nanoseconds: .min) }
}
