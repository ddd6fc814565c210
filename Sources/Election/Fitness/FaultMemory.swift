// Some faults show only on a holder, and seem to clear when the VIP leaves. The loser remembers them, so the VIP does not circle.

internal import Primitives

struct FaultMemory: Sendable {
  private static let firstSpan: TimeSpan = .seconds(60)
  private static let longestSpan: TimeSpan = .seconds(86_400)
  private static let growth: Int64 = 8

  private var checks: Checks = Checks()
  private var span: TimeSpan = .zero
  private var failedAt: Instant = Instant(nanoseconds: 0)

  mutating func noteLoss(by faults: Checks, now: Instant) {
    let lasting: Checks = faults.intersection(Checks.paths.union(.access).union(.pools))
    guard !lasting.isEmpty else { return }
    let isRecent: Bool = now < failedAt + span * Self.growth
    if !isRecent { (checks, span) = (Checks(), Self.firstSpan) }
    if !checks.isDisjoint(with: lasting) { span = min(span * Self.growth, Self.longestSpan) }
    (checks, failedAt) = (checks.union(lasting), now)
  }

  /// The span begins when the fault clears.
  mutating func follow(bad: Checks, now: Instant) {
    if isActive(now: now), !bad.isDisjoint(with: checks) { failedAt = now }
  }

  func isActive(now: Instant) -> Bool { !checks.isEmpty && now < failedAt + span }

  /// The checks whose passes prove nothing. Nothing reaches a standby at the VIP, and a relapse discredits the other checks too.
  func distrusted(now: Instant) -> Checks {
    guard isActive(now: now) else { return Checks() }
    return span > Self.firstSpan ? checks : checks.intersection(.access)
  }
}
