// Finds members that lack a certificate which another member serves. Their clients would fail after the next move of a VIP.
// It compares counts, because each member's certificate may also have that member's own name.

internal import APIModel
package import Primitives

package struct CertificateComparison: Sendable {
  /// Covers the stages of `apply`, and files that are copied to one member after the other.
  private static let gracePeriod: TimeSpan = .seconds(20)

  private var counts: [NodeName: Int] = [:]
  /// A late report must not start the grace period again, so these outlast it.
  private var recent: [NodeName: (count: Int?, at: Instant)] = [:]
  private var differingSince: Instant?

  package init() {}

  /// `reported` has an entry for each voter with a fresh report.
  package mutating func note(_ reported: [NodeName: Int?], now: Instant) {
    counts = reported.compactMapValues { $0 }
    recent = recent.filter { now - $0.value.at < Self.gracePeriod }
    for (member, count) in reported { recent[member] = (count, now) }
    differingSince = Set(recent.values.compactMap(\.count)).count > 1 ? differingSince ?? now : nil
  }

  package func lacking(now: Instant) -> [String] {
    guard let differingSince, now - differingSince >= Self.gracePeriod, let most = counts.values.max() else {
      return []
    }
    return counts.filter { $0.value < most }.keys.map(\.text).sorted()
  }

  func condition(now: Instant) -> Condition? {
    guard case let lacking = lacking(now: now), !lacking.isEmpty,
      let best = counts.max(by: { ($0.value, $1.key) < ($1.value, $0.key) })
    else { return nil }
    return Condition(
      .certificatesDiffer, .certificates,
      "\(best.key) has certificates for more names than \(lacking.shortList), so HTTPS can fail when a VIP moves",
      remedy: "compare `afloat certificates` on these nodes, and run afloat apply on the one with the right files",
      nodes: lacking)
  }
}
