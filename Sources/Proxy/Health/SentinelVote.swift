// The verdict on a Redis server from its own word and those of the Sentinels. A former master calls itself master until a
// Sentinel corrects it, and a single Sentinel may be cut off with it. So a master needs a majority.

package struct SentinelVote: Sendable {
  /// The Sentinels learn of a promotion one after another, and agree within this many checks.
  private static let promotionRoundCount: Int = 4

  /// Nil while the reply is missing.
  package var own: CheckOutcome?
  package var votes: [CheckOutcome?]
  /// The server has passed a check since it was last denied the role.
  private var isMaster: Bool = false
  /// Counts down from the last check that denied it the role.
  private var promotionRounds: Int = 0

  package init(sentinelCount: Int) { votes = Array(repeating: nil, count: sentinelCount) }

  /// Forgets the replies, but not their verdict.
  package mutating func beginRound() {
    switch outcome {
    case .success: (isMaster, promotionRounds) = (true, 0)
    case .replica, .deposed: (isMaster, promotionRounds) = (false, Self.promotionRoundCount)
    default: promotionRounds = max(0, promotionRounds - 1)
    }
    (own, votes) = (nil, votes.map { _ in nil })
  }

  /// Nil while the check should wait for a missing reply.
  package var outcome: CheckOutcome? {
    // Other servers may be healthy replicas, which only their own reply shows.
    if own == nil, !isMaster { return nil }
    if case .replica = own { return own }
    var (agreeing, dissenting): (Int, Int) = (0, 0)
    var (other, fault): (String, String) = ("", "")
    for case let vote? in votes {
      switch vote {
      case .success: agreeing += 1
      case .deposed(let address): (dissenting, other) = (dissenting + 1, address)
      case .failure(let words), .silence(let words), .replica(let words): fault = words
      case .notMade(let words): fault = words ?? fault
      }
    }
    let (majority, all): (Int, String) = (votes.count / 2 + 1, " of \(votes.count) Sentinels")
    if case .deposed = own { return own }
    if dissenting >= majority { return .deposed("\(dissenting)\(all) name another master, \(other)") }
    guard case .success(let words) = own else { return own }
    if agreeing >= majority { return .success("\(words), confirmed by the Sentinels") }
    // The missing Sentinel may have died with the former master, so the next check is sooner than its timeout.
    if votes.contains(nil), promotionRounds == 0 || agreeing == 0 || dissenting == 0 { return nil }
    return .failure(
      "only \(agreeing)\(all) name it as the master (\(fault.isEmpty ? "one names \(other)" : "one fails: \(fault)"))")
  }
}
