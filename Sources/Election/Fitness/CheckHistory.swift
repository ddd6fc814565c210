// Turns the rounds of one check into a grade. Several rounds lie between good and bad in both directions, so members that notice
// a shared fault at different times never beat each other.

package struct CheckHistory: Sendable {
  package enum Grade: Sendable { case good, bad, unknown }

  private static let failuresForBad: Int = 5
  /// The history is forgotten after this many rounds without a result.
  private static let longestPause: Int = 3
  /// A network in which no member passes for so many rounds works without the thing checked, as one without a router does.
  private static let roundsForOptional: Int = 60
  /// So many passes end that assumption.
  private static let roundsForRequired: Int = 3_600

  /// One bit for each of the last eight rounds, with the newest in the lowest place.
  private var failures: UInt8 = 0
  private var pause: Int = longestPause
  private var isPassable: Bool = false
  private var roundsWithoutAnyPass: Int = 0
  private var passCount: Int = 0
  private var isBad: Bool = false

  package init() {}

  /// `hasPassed` is nil for a round without a result.
  package mutating func record(_ hasPassed: Bool?, isGoodElsewhere: Bool) {
    let isOptional: Bool = roundsWithoutAnyPass >= Self.roundsForOptional && passCount < Self.roundsForRequired
    isPassable = isPassable && !isOptional || isGoodElsewhere || hasPassed == true
    if hasPassed == true { passCount += 1 }
    if hasPassed == false, !isPassable { roundsWithoutAnyPass += 1 }
    pause = hasPassed == nil ? min(pause + 1, Self.longestPause) : 0
    if let hasPassed { failures = failures << 1 | (hasPassed ? 0 : 1) }
    if pause == Self.longestPause { failures = 0 }
    let turnsBad: Bool = hasPassed == false && failures.nonzeroBitCount >= Self.failuresForBad
    // A lossy link passes some rounds by luck, so only four passes in a row end a fault.
    isBad = isPassable && (turnsBad || isBad && failures & 0b1111 != 0)
  }

  package var grade: Grade {
    // A check that no member has passed does not apply to this network.
    if pause == Self.longestPause || !isPassable { return .unknown }
    if isBad { return .bad }
    return failures.nonzeroBitCount <= 1 && failures & 1 == 0 ? .good : .unknown
  }
}
