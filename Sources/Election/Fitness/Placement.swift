// The one answer to "who serves, and who is next?". The election takes the first member by `Rank`, because the heartbeat thread
// builds no lists. The status and every preflight read the whole order here.

package import Primitives

/// Eligible members come first, then higher priorities, and then smaller names.
package struct Rank: Comparable, Hashable, Sendable {
  package var eligible: Bool
  package var priority: UInt16
  package var nameRank: Int

  package init(eligible: Bool, priority: UInt16, nameRank: Int) {
    (self.eligible, self.priority, self.nameRank) = (eligible, priority, nameRank)
  }

  /// A smaller rank is worse.
  package static func < (left: Rank, right: Rank) -> Bool {
    if left.eligible != right.eligible { return right.eligible }
    if left.priority != right.priority { return left.priority < right.priority }
    return left.nameRank > right.nameRank
  }
}

/// One member's claim to a VIP or a service.
package struct Contender: Sendable {
  package let name: NodeName
  package let priority: UInt16
  package private(set) var grades: Grades
  /// False before the first results of its agent.
  package let isGraded: Bool
  /// Nil for a healthy member.
  package private(set) var reason: Placement.Reason?
  /// The holder does not hand over to it, although it would take over from a failed holder.
  package var handoverObstacle: Placement.Reason?
  /// It comes before every last resort.
  package private(set) var isEligible: Bool

  /// - Parameter isHealthy: it is eligible, and no member beats it.
  package init(_ name: NodeName, priority: UInt16, isHealthy: Bool, grades: Grades? = nil) {
    (self.name, self.priority, self.grades) = (name, priority, grades ?? .beforeFirstResults(isEligible: isHealthy))
    isGraded = grades != nil
    let own: Grades = self.grades
    let failsRequirement: Bool = !own.bad.isDisjoint(with: .requirements)
    isEligible = isHealthy || own.isBeaten && own.isAvailable && !failsRequirement
    reason = isHealthy ? nil : isEligible ? .beaten : failsRequirement ? .requirements : .ineligible
  }

  /// Nil if the holder would accept an operator's move to it.
  package var moveObstacle: Placement.Reason? { reason ?? handoverObstacle }

  package mutating func exclude(_ reason: Placement.Reason, isLastResort: Bool = false) {
    grades.isAvailable = isLastResort && (isEligible || grades.isAvailable)
    (self.reason, isEligible) = (reason, false)
  }

  package mutating func fail(_ requirement: Checks, isStrict: Bool) {
    grades.bad.formUnion(requirement)
    exclude(reason ?? .requirements, isLastResort: !isStrict)
  }
}

package struct Placement: Sendable {
  /// The raw values are codes of the API.
  package enum Reason: String, CaseIterable, Sendable {
    case unreachable, starting, drained, requirements, beaten, ineligible, unlinked
    case otherAddresses = "other_addresses"
    case noMajority = "no_majority"
  }

  package let holder: NodeName?
  /// With the holder, the best first.
  package let contenders: [Contender]
  /// They take over from a failed holder in this order, with the last resorts at the end.
  package let successors: [NodeName]
  /// It gets the VIP in a drain of the holder.
  package let relief: NodeName?

  /// - Parameters:
  ///   - keepsMajority: false if nobody could get a lease after the holder's failure.
  ///   - isPair: the survivor would hear nobody, and may be the one that is cut off. So it is no last resort.
  package init(holder: NodeName?, _ all: [Contender], keepsMajority: Bool = true, isPair: Bool = false) {
    let ranked: [Contender] = all.sorted { $0.name < $1.name }.enumerated()
      .map { (Rank(eligible: $1.isEligible, priority: $1.priority, nameRank: $0), $1) }.sorted { $0.0 > $1.0 }.map(\.1)
    let own: Grades = all.first { $0.name == holder }?.grades ?? Grades()
    let able: [Contender] = ranked.filter { $0.name != holder && ($0.isEligible || $0.grades.isAvailable) }
    // A member with a lossy link waits longer before it believes a failure.
    let eligible: [Contender] = [false, true].flatMap { isLossy in
      able.filter { $0.isEligible && $0.grades.bad.contains(.link) == isLossy }
    }
    let order: [Contender] = eligible + able.filter { !$0.isEligible && !isPair }
    (self.holder, contenders, successors) = (holder, ranked, keepsMajority ? order.map(\.name) : [])
    let willing: [Contender] = able.filter {
      $0.handoverObstacle == nil && ($0.isEligible || $0.grades.mayRelieve(own))
    }
    relief = willing.first { one in !one.grades.isBeaten || !willing.contains { $0.grades.beats(one.grades) } }?.name
  }

  package subscript(name: NodeName) -> Contender? { contenders.first { $0.name == name } }

  /// The members besides the holder that have no fault.
  package var standbys: [NodeName] { contenders.filter { $0.name != holder && $0.reason == nil }.map(\.name) }

  /// Some other member runs, and is not drained.
  package var mayGetStandby: Bool {
    contenders.contains { $0.name != holder && ![.unreachable, .drained].contains($0.reason) }
  }

  /// The reason why this member is not among the standbys that would take over.
  package func exclusion(of one: Contender) -> Reason? {
    one.reason ?? (one.name == holder || successors.contains(one.name) ? nil : .noMajority)
  }
}
