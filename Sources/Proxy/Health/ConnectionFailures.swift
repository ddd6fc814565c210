// Counts one server's failed connection attempts. No request can provoke them, so their clients do not matter.

package import Primitives

package struct ConnectionFailures: Sendable {
  private struct Seen {
    var at: Instant
    /// The server's requests until then, and its earlier failures.
    var requests: UInt64
    var failures: UInt64
  }

  /// A few failures mean nothing on a busy server, so at least one request in this many must fail.
  private static let largestRequestsPerFailure: UInt64 = 50
  private static let markInterval: TimeSpan = .seconds(1)

  package let settings: PassiveSettings
  private var recent: [Seen] = []
  private var failureCount: UInt64 = 0
  /// A burst of failures is also measured against the requests since the older mark.
  private var marks: (older: Seen, newer: Seen)?

  package init(settings: PassiveSettings) { self.settings = settings }

  /// One round with `count` new failures. `requests` are all that the server has got. True if it should be ejected.
  package mutating func handle(failures count: Int, requests: UInt64, now: Instant) -> Bool {
    let seen: Seen = Seen(at: now, requests: requests, failures: failureCount)
    if marks.map({ now - $0.newer.at >= Self.markInterval }) ?? true { marks = (marks?.newer ?? seen, seen) }
    if count == 0 { return false }
    recent.removeAll { now - $0.at > settings.within }
    recent = (recent + repeatElement(seen, count: min(count, settings.failures))).suffix(settings.failures)
    failureCount += UInt64(count)
    guard recent.count == settings.failures, var since = recent.first else { return false }
    if let mark = marks?.older, mark.at < since.at { since = mark }
    let given: UInt64 = requests >= since.requests ? requests - since.requests : 0
    return given <= (failureCount - since.failures) * Self.largestRequestsPerFailure
  }

  package mutating func forgive() { recent = [] }
}
