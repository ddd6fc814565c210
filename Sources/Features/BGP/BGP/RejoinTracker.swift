// A session is established before its routes carry heartbeats and health checks. Until they do, this node must not take a VIP
// from a holder that it cannot hear yet, or attract clients that it cannot serve.

package import Primitives

package struct RejoinTracker: Sendable {
  /// The other voters may really be dead, so the wait for them ends after this time plus the detection time.
  private static let memberTimeout = TimeSpan.seconds(3)
  private static let poolTimeout = TimeSpan.seconds(10)

  package struct Observation: Sendable {
    /// The families that have an established session.
    package var families: Set<IPAddress.Family>
    /// For each other voter, whether its heartbeats arrive.
    package var heard: [Bool]
    /// A pool is down here, and may be up elsewhere.
    package var lacksPool: Bool

    package init(families: Set<IPAddress.Family>, heard: [Bool], lacksPool: Bool) {
      (self.families, self.heard, self.lacksPool) = (families, heard, lacksPool)
    }
  }

  /// A node that is cut off may hold VIPs, which its daemon would export as soon as a session returns.
  package private(set) var withholdsRoutes = false
  /// By family that is still waiting: the last time without a session.
  private var downAt: [IPAddress.Family: Instant] = [:]
  private var missesVoter = false
  private var aloneAt = Instant(nanoseconds: 0)

  package init() {}

  /// A holder that hears all voters has no rival, and would lose its connections by waiting.
  package func isWaiting(for addresses: [IPAddress], isHolder: Bool) -> Bool {
    (missesVoter || !isHolder) && addresses.contains { downAt[$0.family] != nil }
  }

  package mutating func follow(_ seen: Observation, detectionTime: TimeSpan, now: Instant) {
    missesVoter = seen.heard.contains(false)
    let isAlone = missesVoter && !seen.heard.contains(true)
    let timeout =
      seen.lacksPool && !isAlone ? Self.poolTimeout : missesVoter ? Self.memberTimeout + detectionTime : .zero
    downAt = downAt.filter { now - $0.value < timeout }
    for family in [IPAddress.Family.v4, .v6] where !seen.families.contains(family) { downAt[family] = now }
    if isAlone { aloneAt = now }
    if isAlone, seen.families.isEmpty {
      withholdsRoutes = true
    } else if !missesVoter || now - aloneAt >= detectionTime || seen.families.contains(where: { downAt[$0] == nil }) {
      withholdsRoutes = false
    }
  }
}
