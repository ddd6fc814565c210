// Notices that most of a server's requests fail, by the lead of its failures over its other requests. Unlike a share in a window,
// the lead shows a breakdown within a few requests, however many have succeeded before.

package import Primitives

package struct FailureSurplus: Sendable {
  /// Among good responses, a lead of `passive.failures` can be chance. A server that fails 30% has this one once in 20 million requests.
  private static let clearLead: Int = 20
  /// Further failures are not counted, so a recovery shows soon.
  private static let largestLead: Int = 2 * clearLead
  private static let memory: TimeSpan = .seconds(60)

  private var lead: Int = 0
  /// Good responses have used up an earlier lead.
  private var isMixed: Bool = false
  private var failedAt: Instant?

  package init() {}

  /// One round. True if most requests fail.
  package mutating func observe(_ counts: PoolJudge.Counts, hasSuccess: Bool, needed: Int, now: Instant) -> Bool {
    let failed: Int = counts.failures + counts.abandoned + counts.failedConnections
    if let failedAt, now - failedAt > Self.memory { self = FailureSurplus() }
    if failed > 0 { failedAt = now }
    let next: Int = lead + 2 * failed - counts.requests
    if lead > 0, next <= 0, hasSuccess { isMixed = true }
    // The first failure ends a round, so that round's other requests came before it.
    lead = min(max(next, isMixed ? 0 : failed), Self.largestLead)
    return lead >= (isMixed ? Self.clearLead : min(needed, Self.clearLead))
  }
}
