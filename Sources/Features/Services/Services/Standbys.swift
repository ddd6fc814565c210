// The nodes that could take a service over, as they tell its leader.

internal import Primitives

struct Standbys: Sendable {
  /// The leader asks once per interval, and each answer counts for a few times as long.
  private static let intervalsPerAnswer: Int64 = 3
  private var ready: [NodeName: (since: Instant, until: Instant)] = [:]
  private var lossKnownUntil: [NodeName: Instant] = [:]

  mutating func note(_ node: NodeName, knowsLostWrites: Bool, every interval: TimeSpan, _ now: Instant) {
    lossKnownUntil[node] = knowsLostWrites ? now + interval * Self.intervalsPerAnswer : nil
  }

  func knowOfLostWrites(_ now: Instant) -> Bool { lossKnownUntil.values.contains { now < $0 } }
  mutating func forgetLostWrites() { lossKnownUntil = [:] }

  mutating func note(_ node: NodeName, isReady: Bool, every interval: TimeSpan, _ now: Instant) {
    ready[node] = isReady ? (since(node, now) ?? now, now + interval * Self.intervalsPerAnswer) : nil
  }

  /// Since when the node has been ready without a break; nil if it is not ready.
  func since(_ node: NodeName, _ now: Instant) -> Instant? {
    ready[node].flatMap { now < $0.until ? $0.since : nil }
  }

  func contains(_ node: NodeName, _ now: Instant) -> Bool { since(node, now) != nil }
  func isEmpty(_ now: Instant) -> Bool { ready.values.allSatisfy { now >= $0.until } }
}
