// A pool that fails for all members has failed itself. So a failure is a member's own only for as long as another member passes.

package import Primitives

package struct OwnFaults: Sendable {
  /// Members check at different times, so their results differ for this long after a change.
  package static let usualDelay: TimeSpan = .seconds(6)

  private let passLifetime: TimeSpan
  private var passedAt: [String: Instant] = [:]
  private var since: [String: Instant] = [:]

  /// Another member's pass counts for `passLifetime` after the call that reports it.
  package init(passLifetime: TimeSpan = .zero) { self.passLifetime = passLifetime }

  package mutating func follow(failing: Set<String>, passingElsewhere: Set<String>, now: Instant) {
    passedAt = passedAt.filter { now - $0.value < passLifetime }
    for name in passingElsewhere { passedAt[name] = now }
    let before: [String: Instant] = exchange(&since, with: [:])
    for name in failing where passedAt[name] != nil { since[name] = before[name] ?? now }
  }

  /// One bit cannot say how many items a member lacks, so the members that lack the fewest pass.
  package static func isFault(lacking count: Int, others: [Int]) -> Bool { count > others.min() ?? 0 }

  package func hasLasted(_ name: String, for delay: TimeSpan, now: Instant) -> Bool {
    since[name].map { now - $0 >= delay } == true
  }

  package func lasting(_ delay: TimeSpan = usualDelay, now: Instant) -> Set<String> {
    Set(since.filter { now - $0.value >= delay }.keys)
  }
}
