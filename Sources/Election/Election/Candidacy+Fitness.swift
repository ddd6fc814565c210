// Applies the members' grades to the election. Only advertised values count, so all members reach the same result.

internal import Fitness
package import Primitives

extension Candidacy {
  /// Members advertise these instead of their configured priorities, so that they rank last.
  package static let beatenPriority: UInt16 = 0
  package static let recoveringPriority: UInt16 = 1

  package var isBeaten: Bool { grades?.isBeaten == true }
  package var knownGrades: Grades { grades ?? .beforeFirstResults(isEligible: eligible) }

  /// It claims the VIP, and has lost its contact with all members.
  package var mayBeDeaf: Bool { position == .holder && (grades?.contact ?? .connected) != .connected }

  /// Its agent has not yet found out whether its own firewall has caused that loss of contact.
  package var awaitsRules: Bool { mayBeDeaf && grades?.good.contains(.input) == true }

  /// An eligible member outranks an ineligible one anyway.
  package func beats(_ other: Grades, isEligible: Bool, ignoring advisory: Checks) -> Bool {
    eligible == isEligible && !isOutdated && knownGrades.beats(other, ignoring: advisory)
  }

  /// Whether this holder keeps the VIP against another one. Nil leaves that to their ranks.
  func isIncumbent(against rival: Candidacy) -> Bool? {
    eligible == rival.eligible ? hasBetterContact(than: rival) : nil
  }

  /// Nil if both have the same contact, or if one has no grades yet.
  func hasBetterContact(than rival: Candidacy) -> Bool? {
    guard let own: Grades.Contact = grades?.contact, let other: Grades.Contact = rival.grades?.contact, own != other
    else { return nil }
    return own > other
  }
}
