// The rule that compares two members with the same eligibility. It has no cycles, so some member is always unbeaten.

package import Primitives

extension Grades {
  /// Stands in for the grades of a member whose agent has no results yet. Its paths are unknown, and the rest counts as good.
  package static func beforeFirstResults(isEligible: Bool) -> Grades {
    var grades: Grades = Grades(good: Checks.serving.union(.content).union(.uplink).subtracting(.paths))
    grades.isAvailable = isEligible
    return grades
  }

  /// An advisory check can prevent a move, but causes none. So members with different settings never beat each other in turn.
  package func beats(_ other: Grades, ignoring advisory: Checks = Checks()) -> Bool {
    isAvailable && isBetter(than: other, without: Checks()) && isBetter(than: other, without: advisory)
  }

  /// A drained holder hands over to a last resort that fails no further requirement, because a shared fault decides nothing.
  package func mayRelieve(_ holder: Grades) -> Bool {
    isAvailable && bad.intersection(.requirements).isSubset(of: holder.bad)
  }

  /// The first class of checks in which the two are known to differ decides, so a fault that both have decides nothing.
  private func isBetter(than other: Grades, without ignored: Checks) -> Bool {
    func verdict(_ checks: Checks) -> Bool? {
      let counted: Checks = checks.subtracting(ignored)
      guard bad.intersection(counted).isSubset(of: other.bad) else { return false }
      return good.subtracting(bad).intersection(counted).isDisjoint(with: other.bad) ? nil : true
    }
    // A member without sessions serves nobody, whereas one that fails a requirement may serve some.
    if let decided: Bool = verdict(.sessions) { return decided }
    // Its daemon may be unable to announce what the other still announces.
    if bad.contains(.bgp) { return false }
    return verdict(.requirements) ?? verdict(.uplink) ?? verdict(.serving) ?? verdict(.content) ?? false
  }
}

extension Checks {
  /// Each of these faults can fail every client, so none is preferred to another.
  fileprivate static var serving: Checks { [.paths, .access, .input, .pools, .listeners, .steering] }
  /// These faults fail only some names or routes.
  fileprivate static var content: Checks { files.union(.certificates) }
}
