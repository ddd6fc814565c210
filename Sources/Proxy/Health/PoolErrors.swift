// Notices a pool that fails most of its clients. No server stands out then, so nothing is ejected.

package import Primitives

package struct PoolErrors: Sendable {
  /// Of the sampled responses, while most of them fail and for a window afterwards.
  package private(set) var share: ErrorShare?
  private var until = Instant(nanoseconds: 0)
  private var tally = ErrorTally()
  /// A window opens with the first error.
  private var windowEnd: Instant?

  package init() {}

  package var isIdle: Bool { windowEnd == nil && share == nil }

  /// One round, with a sample of each server.
  package mutating func judge(_ samples: [ResponseSample], window: TimeSpan, now: Instant) {
    if now >= until { share = nil }
    if let end = windowEnd, now >= end { (windowEnd, tally) = (nil, ErrorTally()) }
    if windowEnd == nil {
      guard samples.contains(where: { $0.failed != 0 }) else { return }
      windowEnd = now + window
    }
    for sample in samples { tally.add(sample) }
    let seen: ErrorEvidence = tally.evidence(latest: samples, without: tally.busiestClient)
    guard seen.isMostlyFailing else { return }
    (share, until) = (seen.responses, now + window)
  }
}
