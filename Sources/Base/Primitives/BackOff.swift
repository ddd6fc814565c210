// A pause that doubles after each failure, up to a limit.

package struct BackOff: Equatable, Sendable {
  package let first: TimeSpan
  package let longest: TimeSpan
  private var failures = 0

  package init(from first: TimeSpan, to longest: TimeSpan) {
    self.first = first
    self.longest = longest
  }

  /// For callers that count the earlier failures themselves.
  package func delay(afterFailures count: Int) -> TimeSpan {
    let (product, overflows) = first.nanoseconds.multipliedReportingOverflow(by: 1 << Int64(min(max(count, 0), 62)))
    return overflows ? longest : min(.nanoseconds(product), longest)
  }

  /// Counts a failure, and returns the pause after it.
  package mutating func next() -> TimeSpan {
    defer { failures += 1 }
    return delay(afterFailures: failures)
  }

  package mutating func reset() { failures = 0 }
}
