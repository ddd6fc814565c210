// One member's agent: it notices its host's faults in rounds, and its results reach the elector late.

internal import Fitness
internal import Primitives

/// The mistakes that the simulator can plant into agents.
package enum FitnessFault: String, CaseIterable, Sendable {
  case believesOneRound = "believes-one-round"
  case unknownIsGood = "unknown-is-good"
  case oneBitForRequirements = "one-bit-for-requirements"
  case hidesDeafness = "hides-deafness"
}

struct FitnessAgent {
  static let probed: [Checks] = [.link, .route(.v4), .gateway(.v4), .ports, .pools]
  /// Their sources apply no history.
  private static let immediate: Checks = [.requirements, .sessions, .steering, .uplink]
  static let ticksPerRound: Int = 40

  /// For so many more rounds, its elector is eligible and has no results of checks.
  var silentRounds: Int
  let phase: Int
  /// Its results are one round old.
  let isLate: Bool
  var faults: Checks = []
  var isHung: Bool = false
  private var histories: [CheckHistory] = probed.map { _ in CheckHistory() }
  private var deafRounds: Int = 0
  private var previous: CheckResults = CheckResults()

  init(silentRounds: Int, random: inout SeededRandom) {
    self.silentRounds = silentRounds
    (phase, isLate) = (Int(random.below(UInt64(Self.ticksPerRound))), random.chance(1, in: 3))
  }

  /// `passing` are faults that show only in this round.
  mutating func round(passing: Checks, isDeaf: Bool, planted: FitnessFault?) -> CheckResults {
    var results: CheckResults = CheckResults(bad: faults.intersection(Self.immediate), good: Self.immediate)
    if planted == .oneBitForRequirements, results.bad.contains(.requirement(1)) {
      results.bad = results.bad.subtracting(.requirement(1)).union(.requirement(0))
    }
    for (index, check) in Self.probed.enumerated() {
      let hasPassed: Bool = !faults.union(passing).contains(check)
      histories[index].record(isDeaf ? nil : hasPassed, isGoodElsewhere: false)
      switch planted == .believesOneRound ? (hasPassed ? .good : .bad) : histories[index].grade {
      case .good: results.good.insert(check)
      case .bad: results.bad.insert(check)
      case .unknown: if planted == .unknownIsGood { results.good.insert(check) }
      }
    }
    results.good.subtract(results.bad)
    deafRounds = isDeaf ? deafRounds + 1 : 0
    results.isLinkSilent = deafRounds > 1 && planted != .hidesDeafness
    return isLate ? exchange(&previous, with: results) : results
  }
}
