// Whether the elector hangs, judged from its beat: the time of its heartbeat thread's last pass.

package import Primitives

/// The guardian sleeps until the beat would be 50 ms and a detection time old. The elector hangs if the beat has not moved by
/// then, nor at two further wake-ups. All three must be punctual, because a host that stalls stalls both processes.
package struct BeatWatch: Sendable {
  package static let punctualWakeUps = 3
  package static let atLeast = TimeSpan.milliseconds(50)

  package private(set) var nextWakeUp: Instant
  private var beat: Instant?
  private var punctual = 0

  package init(now: Instant) { nextWakeUp = now + Self.atLeast }

  /// The time between the wake-ups that confirm a hang, and the lateness that still counts as punctual.
  private static func step(detection: TimeSpan) -> TimeSpan {
    min(max(.milliseconds(10), detection / 6), .milliseconds(250))
  }

  /// Call at `nextWakeUp`. True if the elector hangs. `new` is nil before the elector's first pass.
  package mutating func wake(now: Instant, beat new: Instant?, detection: TimeSpan) -> Bool {
    let (timeout, step): (TimeSpan, TimeSpan) = (max(Self.atLeast, detection), Self.step(detection: detection))
    let hasMoved: Bool = exchange(&beat, with: new) != new
    guard let new, now - nextWakeUp <= step else {
      (punctual, nextWakeUp) = (0, now + timeout)
      return false
    }
    if hasMoved {
      // The elector writes the page, so its time is trusted only within the last timeout.
      (punctual, nextWakeUp) = (0, min(max(new, now - timeout), now) + timeout)
      return false
    }
    (punctual, nextWakeUp) = (punctual + 1, now + step)
    return punctual >= Self.punctualWakeUps
  }
}
