// Derives the grades that a node advertises for one VIP, from its agent's results and its own situation.

package import Primitives

package struct OwnFitness: Sendable {
  package struct Situation: Sendable {
    package var isEligible: Bool = false
    /// Only requirements that are not strict keep it from being eligible.
    package var isLastResort: Bool = false
    /// Those requirements belong to other VIPs of its group, whose grades explain them.
    package var isLastResortByGroup: Bool = false
    /// The link of another VIP of its group is silent.
    package var isLinkSilent: Bool = false
    package var isHolder: Bool = false
    package var isContested: Bool = false
    package var hearsMember: Bool = false
    package var isHeard: Bool = false
    /// Some member has heard it since its start, or since its carrier returned.
    package var wasHeard: Bool = false

    package init() {}
  }

  /// A hung agent's passes expire before another member's failures count.
  private static let resultsLifetime: TimeSpan = .milliseconds(2_500)
  /// Two holders meet within this time after a partition ends, and must then still advertise their contact during it.
  private static let contactDelay: TimeSpan = .seconds(3)
  /// A lossy link passes a few rounds by luck.
  private static let recoveryTime: TimeSpan = .seconds(5)
  /// A rival waits for this holder's verdict on its firewall, which a hung agent never delivers.
  private static let longestRulesWait: TimeSpan = .seconds(30)
  private static let interval: TimeSpan = .milliseconds(500)

  private var results: CheckResults?
  private var resultsAt: Instant = Instant(nanoseconds: 0)
  private var recoveryEnd: Instant = Instant(nanoseconds: .min)
  private var memory: FaultMemory = FaultMemory()
  /// Nil on a standby.
  private var contact: Grades.Contact?
  private var contactRisesAt: Instant = .distantFuture
  private var rulesWaitEnd: Instant = .distantFuture
  /// The time at which `grades` must be called again.
  package private(set) var deadline: Instant = .distantFuture

  package init() {}

  /// False before the agent's first results.
  package var isGraded: Bool { results != nil }
  package var advisory: Checks { results?.advisory ?? Checks() }

  package mutating func take(_ results: CheckResults, now: Instant) { (self.results, resultsAt) = (results, now) }

  package mutating func noteLoss(to winner: Grades, now: Instant) {
    guard let results else { return }
    memory.noteLoss(by: results.bad.intersection(winner.good).subtracting(results.advisory), now: now)
  }

  package func isRecovering(now: Instant) -> Bool { now < recoveryEnd }

  package func isLinkSilent(now: Instant) -> Bool {
    results?.isLinkSilent == true && now < resultsAt + Self.resultsLifetime
  }

  package mutating func forgetFaults() { memory = FaultMemory() }

  /// The caller sets `isBeaten`, which depends on the other members.
  package mutating func grades(in situation: Situation, now: Instant) -> Grades {
    var current: CheckResults = results ?? CheckResults()
    let expiry: Instant = resultsAt + Self.resultsLifetime
    if now >= expiry {
      current = CheckResults(bad: current.bad, good: current.good.subtracting(.paths))
    }
    // The agent sends its results just before the eligibility that follows from them.
    if situation.isEligible { current.bad.subtract(.requirements) }
    memory.follow(bad: current.bad, now: now)
    var grades: Grades = Grades(bad: current.bad, good: current.good.subtracting(memory.distrusted(now: now)))
    let isExplained: Bool = !current.bad.isDisjoint(with: .requirements) && !current.bad.contains(.readiness)
    grades.isAvailable =
      situation.isEligible || situation.isLastResort && (isExplained || situation.isLastResortByGroup)
    grades.remembersFault = memory.isActive(now: now)
    grades.isDeaf = (current.isLinkSilent || situation.isLinkSilent) && !situation.hearsMember
    let hasSeenNobody: Bool = !situation.wasHeard && current.good.isDisjoint(with: .gateways)
    followContact(situation, isCutOff: grades.isDeaf || hasSeenNobody, now: now)
    grades.contact = contact ?? .connected
    rulesWaitEnd = grades.contact == .connected ? .distantFuture : min(rulesWaitEnd, now + Self.longestRulesWait)
    if now >= rulesWaitEnd { grades.good.subtract(.input) }
    if !current.bad.isDisjoint(with: .paths) { recoveryEnd = now + Self.recoveryTime }
    deadline = current.needsRefresh && now < expiry ? expiry : .distantFuture
    if grades.remembersFault || isRecovering(now: now) || grades.contact != .connected {
      deadline = min(deadline, now + Self.interval)
    }
    return grades
  }

  private mutating func followContact(_ situation: Situation, isCutOff: Bool, now: Instant) {
    guard situation.isHolder else { return contact = nil }
    let alone: Grades.Contact = contact ?? .claimedAlone > .claimedAlone ? .leftAlone : .claimedAlone
    let present: Grades.Contact = situation.isHeard ? .connected : isCutOff ? .cutOff : alone
    if present <= contact ?? .connected || now >= contactRisesAt && !situation.isContested {
      (contact, contactRisesAt) = (present, .distantFuture)
    } else {
      contactRisesAt = min(contactRisesAt, now + Self.contactDelay)
    }
  }
}
