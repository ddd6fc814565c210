// The times that servers and core members count on in each other.

internal import Drains
internal import Intents
package import Primitives

package enum ZoneTiming {
  /// A server that is locked out calls this often.
  package static let lockOutPause: TimeSpan = .seconds(10)
  /// The status names it for this long after each call.
  package static let lockOutMemory: TimeSpan = .seconds(60)
  package static let report = TimeSpan.seconds(1)
  /// A server counts as silent this long after its last report.
  package static let silence = TimeSpan.milliseconds(2_500)
  /// A member undoes a peer's move of a server that it has heard within this time. A server that has moved was silent for longer.
  package static let recentReport = report * 2
  /// The core looks for silent servers at this interval.
  package static let sweep = TimeSpan.milliseconds(250)
  /// The core answers a report at this interval, so that the server knows that it is heard.
  package static let echo = TimeSpan.seconds(5)
  /// Both sides give up a connection over which nothing has come for this long.
  package static let connectionSilence = TimeSpan.seconds(12)
  /// For connecting, the handshake and the first message.
  package static let greeting = TimeSpan.seconds(5)
  /// A server waits a random part of this before it dials, so that a thousand can start at once.
  package static let dialSpread = TimeSpan.seconds(2)
  /// The time that a server has to connect after a core member's start, or after its own join.
  package static let arrival = greeting + dialSpread + report
  /// A member tells the others of its silent servers at this interval.
  package static let silenceReport: TimeSpan = .seconds(2)
  /// A server is gone once it has been undrained, unreachable and down for this long. Until then, its loss is recent.
  package static let goneAfter: TimeSpan = .seconds(30)
  package static let longestReboot: TimeSpan = DrainOwner.longestReboot
  /// A known copy of a machine takes the original's place only after the original has been silent for this long.
  package static let copyWait = TimeSpan.seconds(600)
}

/// A bucket of tokens: `burst` at once, then one per `interval`.
package struct Allowance: Sendable {
  private let burst: Int64
  private let interval: TimeSpan
  private var fullAt = Instant(nanoseconds: 0)

  package init(burst: Int64, interval: TimeSpan) {
    self.burst = burst
    self.interval = interval
  }

  package mutating func take(now: Instant) -> Bool {
    let next = max(fullAt, now) + interval
    guard next - now <= interval * burst else { return false }
    fullAt = next
    return true
  }
}
