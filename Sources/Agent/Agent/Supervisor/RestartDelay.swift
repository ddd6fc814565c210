// How long to wait before a dead child is started again.

package import Primitives

/// 100 ms, doubling to 5 s; a child that lived for 10 s is forgiven.
package struct RestartDelay: Sendable {
  private static let forgivenAfter = TimeSpan.seconds(10)

  private var backOff = BackOff(from: .milliseconds(100), to: .seconds(5))

  package init() {}

  /// The wait after a child that lived for `lifetime` (zero if it could not be started).
  package mutating func delay(afterLifetime lifetime: TimeSpan) -> TimeSpan {
    if lifetime >= Self.forgivenAfter { backOff.reset() }
    return backOff.next()
  }
}
