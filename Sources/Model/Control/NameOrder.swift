// The agent's decision about one name of the zone, and the balancer's count of its answers.

package import Primitives

package struct NameOrder: Codable, Equatable, Sendable {
  package enum Answer: Codable, Equatable, Sendable {
    case site(String)
    case lastResort
    /// A decision is near, so questions are held for it.
    case waiting
    /// Questions get SERVFAIL, and resolvers ask another site.
    case unknown
  }

  package var name: String
  package var answer = Answer.unknown
  /// The answer may change within a second, so it gets a TTL of one.
  package var isBrief = false
  /// The pools of this site may serve the name's clients, and its health path says 200.
  package var servesHere = false
  /// True for a manual name that stays at this site although it misses a requirement.
  package var isUnhealthy: Bool = false
  /// The site that gets the clients otherwise. While the name is leaving both are set, and only returned requests are served.
  package var forwardTo: String?
  /// The name is about to arrive, so its clients wait in the queues of its pools.
  package var holdsClients = false
  /// A requirement other than its pools, or a followed leader elsewhere, forbids this site to serve the clients.
  package var isWithheld = false
  /// The answer names another site, which lived at this moment of the boot clock. Later questions wait for newer proof.
  package var provenAt: Instant?
  /// Newer proof from a living site takes no longer than this.
  package var proofTime = TimeSpan.zero
  /// On the boot clock. From then on the name is unknown, so that a hanging agent leaves no old answer behind.
  package var until = Instant(nanoseconds: 0)
  /// Only in the order named `DNSChallenge.label`: the TXT values for ACME.
  package var challenges: [String]?
  /// Only in the order named `LearnedAddresses.orderName`.
  package var learned: LearnedAddresses?

  package init(name: String) { self.name = name }
}

/// Counted since the balancer's start.
package struct DNSFigures: Codable, Equatable, Sendable {
  /// By result in lower case: `noerror`, `nxdomain`, `servfail` and so on.
  package var answers: [String: UInt64] = [:]
  /// The rate limit dropped or truncated these.
  package var limited: UInt64 = 0
  /// Packets that were no questions.
  package var ignored: UInt64 = 0
  /// Questions for the addresses of the configured names.
  package var lookups: UInt64 = 0

  package init() {}
}
