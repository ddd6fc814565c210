// Turns the rounds of a check without chance failures into a grade. Only the loss of something that worked, or is expected, counts.

package struct LossHistory: Sendable {
  private static let failuresForBad: Int = 2
  /// By then every member has seen the end of a shared fault.
  private static let passesForGood: Int = 3

  private var applies: Bool = false
  private var failures: Int = 0
  private var passes: Int = passesForGood

  package init() {}

  package mutating func record(_ hasPassed: Bool, isExpected: Bool = false) {
    applies = applies || hasPassed || isExpected
    failures = hasPassed ? 0 : min(failures + 1, Self.failuresForBad)
    if applies { passes = hasPassed ? min(passes + 1, Self.passesForGood) : 0 }
  }

  package var grade: CheckHistory.Grade {
    passes == Self.passesForGood ? .good : failures == Self.failuresForBad ? .bad : .unknown
  }
}
