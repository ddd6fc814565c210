// Finds members that lack a certificate which another member serves. Their clients would fail after the next move of a VIP.
// It compares counts, because each member's certificate may also have that member's own name.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

struct CertificateComparison: Sendable {
  /// Covers the stages of `apply`, and files that are copied to one member after the other.
  private static let gracePeriod: TimeSpan = .seconds(20)

  private var counts: [NodeName: Int] = [:]
  private var differingSince: Instant?

  mutating func note(_ cluster: Cluster, now: Instant) {
    let voters = cluster.plan.cluster.members.filter { $0.role == .voter }.map(\.name)
    counts = cluster.freshReports.filter { voters.contains($0.key) }.compactMapValues(\.certificateNameCount)
    differingSince = Set(counts.values).count > 1 ? differingSince ?? now : nil
  }

  var condition: Condition? {
    guard let differingSince, Clock.monotonic - differingSince >= Self.gracePeriod,
      let best = counts.max(by: { ($0.value, $1.key) < ($1.value, $0.key) })
    else { return nil }
    let lacking = counts.filter { $0.value < best.value }.keys.map(\.text).sorted()
    return Condition(
      .degraded, .certificatesDiffer, .certificates,
      "\(best.key) has certificates for more names than \(lacking.shortList), so HTTPS can fail when a VIP moves",
      remedy: "compare `afloat certificates` on these nodes, and run afloat apply on the one with the right files",
      nodes: lacking)
  }
}
