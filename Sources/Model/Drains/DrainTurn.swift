// Two drains that are typed at the same moment on two members must not both pass `max_draining`. So a member decides about a drain
// only while a majority of the voters grants it the turn. Each of them tells the drains that it knows. Two majorities share a voter,
// which knows the first drain when the second is decided.

package import Primitives

/// The promise of one voter.
package struct DrainTurn: Sendable {
  /// Longer than a decision takes: the others have five seconds to record it.
  private static let length: TimeSpan = .seconds(12)

  private var id: UInt64 = 0
  private var until: Instant = Instant(nanoseconds: 0)

  package init() {}

  /// Fewer voters have no majority without all, so each decides alone.
  package static func isNeeded(voterCount: Int) -> Bool { voterCount >= 3 }

  /// If no majority responds, each side of the partition decides for itself.
  package static func mayDecide(granted: Int, responded: Int, voterCount: Int) -> Bool {
    2 * granted > voterCount || 2 * responded <= voterCount
  }

  /// False while another decision is under way.
  package mutating func begin(_ id: UInt64, now: Instant) -> Bool {
    guard self.id == id || now >= until else { return false }
    (self.id, until) = (id, now + Self.length)
    return true
  }

  package mutating func end(_ id: UInt64) { if self.id == id { until = Instant(nanoseconds: 0) } }
}
