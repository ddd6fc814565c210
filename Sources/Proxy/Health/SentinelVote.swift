// The verdict on a Redis server from its own word and those of the Sentinels. A former master calls itself master until a
// Sentinel corrects it, and a single Sentinel may be cut off with it. So a master needs a majority.

package struct SentinelVote: Sendable {
  /// Nil while the reply is missing.
  package var own: CheckOutcome?
  package var votes: [CheckOutcome?]

  package init(sentinelCount: Int) { votes = Array(repeating: nil, count: sentinelCount) }

  /// Nil while a missing reply may change it.
  package var outcome: CheckOutcome? {
    guard let own else { return nil }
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
    if votes.contains(nil) { return nil }
    return .failure(
      "only \(agreeing)\(all) name it as the master (\(fault.isEmpty ? "one names \(other)" : "one fails: \(fault)"))")
  }
}
