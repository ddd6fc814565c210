// The time of the next step of the parts, if no change causes one earlier.

package import Primitives

/// Parts measure their grace periods in steps. So steps stay frequent after a change, until all short grace periods have ended.
package struct StepPace: Sendable {
  package static let busyInterval: TimeSpan = .milliseconds(150)
  package static let idleInterval: TimeSpan = .seconds(1)
  /// A part with a later deadline sets `ClusterStep.hasDeadline`, or accepts a delay of up to `idleInterval`.
  package static let busyAfterChange: TimeSpan = .seconds(16)

  private var busyUntil: Instant

  package init(now: Instant) { busyUntil = now + Self.busyAfterChange }

  package mutating func next(after now: Instant, isChange: Bool, hasDeadline: Bool) -> Instant {
    if isChange { busyUntil = now + Self.busyAfterChange }
    return now + (hasDeadline || now < busyUntil ? Self.busyInterval : Self.idleInterval)
  }
}

/// Lets all requests between two steps share one timer.
package struct StepSpacing: Sendable {
  package static let interval: TimeSpan = .milliseconds(100)

  private var earliest: Instant = Instant(nanoseconds: 0)
  private var isRequested: Bool = false

  package init() {}

  /// The time for a new timer, which may have passed. Nil if an earlier request's timer serves this one too.
  package mutating func request() -> Instant? { exchange(&isRequested, with: true) ? nil : earliest }

  /// False if another step has served the timer's requests.
  package func isWaiting(for due: Instant) -> Bool { isRequested && due == earliest }

  package mutating func beginStep(now: Instant) { (earliest, isRequested) = (now + Self.interval, false) }
}
