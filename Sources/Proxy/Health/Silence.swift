// Notices a server that gets requests and finishes none, before any of them times out. It may only be busy with long polls.

package import Primitives

package struct Silence: Sendable {
  /// After this time and `passive.failures` requests, the server is compared with a peer.
  private static let short: TimeSpan = .seconds(1)
  /// After this time, abandoned requests count as the server's errors in the status.
  private static let long: TimeSpan = .seconds(8)

  /// The server's count of requests at its last success, and the round in which that count next rose.
  private var requests: UInt64?
  private var began: Instant?

  package init() {}

  /// One round. `requests` are all that the server has got, and `counts` has the new ones.
  package mutating func observe(
    requests: UInt64, hasSuccess: Bool, settings: PassiveSettings?, into counts: inout PoolJudge.Counts, now: Instant
  ) {
    if hasSuccess || self.requests == nil { (self.requests, began) = (requests, nil) }
    guard let before = self.requests, before != requests else { return }
    let span: TimeSpan = now - (began ?? now)
    began = began ?? now
    counts.isLongSilent = span >= Self.long
    guard span >= Self.short, let settings, requests &- before >= settings.failures else { return }
    (counts.isSilent, counts.servesNone) = (counts.requests > 0, true)
  }
}
