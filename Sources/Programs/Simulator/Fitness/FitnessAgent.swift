// One member's agent: it notices its host's faults in rounds, and its results reach the elector late.

internal import Control
internal import Findings
internal import Primitives

/// The mistakes that the simulator can plant into agents.
package enum FitnessFault: String, CaseIterable, Sendable {
  case believesOneRound = "believes-one-round"
  case unknownIsGood = "unknown-is-good"
  case oneBitForRequirements = "one-bit-for-requirements"
  case hidesDeafness = "hides-deafness"
}

struct FitnessAgent {
  /// The checks whose graders wait for several rounds.
  private static let probed: Checks = [.link, .route(.v4), .gateway(.v4), .ports, .pools]
  /// The requirements' loop and the features report these at once. `MemberChecks` has no part in them.
  private static let outside: Checks = [.requirements, .sessions, .steering]
  static let ticksPerRound: Int = 40

  /// For so many more rounds, its elector is eligible and has no results of checks.
  var silentRounds: Int
  let phase: Int
  /// Its results are one round old.
  let isLate: Bool
  /// See `FitnessCollectors`.
  var faults: Checks = []
  var isHung: Bool = false
  private var collectors: FitnessCollectors
  private var previous: CheckResults = CheckResults()

  init(_ host: Int, among names: [NodeName], silentRounds: Int, random: inout SeededRandom) {
    self.silentRounds = silentRounds
    collectors = FitnessCollectors(host, among: names)
    (phase, isLate) = (Int(random.below(UInt64(Self.ticksPerRound))), random.chance(1, in: 3))
  }

  /// `passing` are faults that show only in this round.
  mutating func round(
    _ elector: ElectorStatus, reports: inout [NodeName: NetworkSights], passing: Checks, isDeaf: Bool,
    planted: FitnessFault?, now: Instant
  ) -> CheckResults {
    let present: Checks = faults.union(passing)
    var results: CheckResults = CheckResults(bad: present.intersection(Self.outside), good: Self.outside)
    results.add(collectors.checkServing(present, elector, reports: &reports, now: now))
    results.add(collectors.checkUplink(present, elector, now: now))
    results.add(collectors.checkPaths(present, isDeaf: isDeaf, elector, now: now))
    if let planted { Self.plant(planted, into: &results, among: present) }
    return isLate ? exchange(&previous, with: results) : results
  }

  private static func plant(_ fault: FitnessFault, into results: inout CheckResults, among present: Checks) {
    switch fault {
    case .believesOneRound:
      results.bad = results.bad.subtracting(probed).union(present.intersection(probed))
      results.good.formUnion(probed)
    case .unknownIsGood: results.good.formUnion(probed)
    case .oneBitForRequirements:
      guard results.bad.contains(.requirement(1)) else { return }
      results.bad = results.bad.subtracting(.requirement(1)).union(.requirement(0))
      results.good.insert(.requirement(1))
    case .hidesDeafness: results.isLinkSilent = false
    }
    results.good.subtract(results.bad)
  }
}
