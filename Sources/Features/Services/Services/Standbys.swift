// The nodes that could take a service over, as they tell its leader.

internal import Primitives

struct Standbys: Sendable {
  /// The leader asks once per interval, and each answer counts for a few times as long.
  private static let intervalsPerAnswer: Int64 = 3
  private var ready: [NodeName: (since: Instant, until: Instant)] = [:]
  /// The nodes that know of writes which the leader lacks.
  private var objections: [NodeName: (isLoss: Bool, until: Instant)] = [:]

  mutating func note(
    _ node: NodeName, knowsLostWrites: Bool, hasOwnWrites: Bool, every interval: TimeSpan, _ now: Instant
  ) {
    let until = now + interval * Self.intervalsPerAnswer
    objections[node] = knowsLostWrites || hasOwnWrites ? (knowsLostWrites, until) : nil
  }

  func knowOfLostWrites(_ now: Instant) -> Bool { objections.values.contains { $0.isLoss && now < $0.until } }
  /// An operator has to say whose data counts.
  func needChoice(_ now: Instant) -> Bool { objections.values.contains { now < $0.until } }
  mutating func forgetObjections() { objections = [:] }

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
