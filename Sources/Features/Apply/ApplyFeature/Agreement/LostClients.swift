// Notices a trial after which a busy listener's clients stop arriving. A wrong port or VIP causes no error that the balancer sees.

package import Control
package import Primitives

package struct LostClients: Sendable {
  package enum Verdict: Equatable, Sendable {
    case arriving
    case quiet(String)
    case lost(String)
  }

  /// Open connections keep a closed port's requests coming, and a wrong VIP also ends those. So each counts by itself.
  private struct Counter: Hashable {
    let listener: String
    let countsRequests: Bool

    /// With less than this in the second before the trial, a listener may be quiet by chance.
    var busyRate: UInt64 { countsRequests ? 50 : 5 }
  }

  private static let keepAliveRate: UInt64 = 3
  private static let quietTime = TimeSpan.seconds(3)
  private static let usualPause = TimeSpan.milliseconds(700)

  private let known: Set<String>
  /// By busy counter: its last value, and the time at which that changed.
  private var busy: [Counter: (count: UInt64, at: Instant)] = [:]

  /// `moved` names the listeners that lose an address or port.
  package init(from first: BalancerFigures?, to second: BalancerFigures?, moved: Set<String>, now: Instant) {
    let before = Self.counts(first)
    known = Set(before.keys.map(\.listener))
    let after = Self.counts(second)
    func rises(_ counter: Counter, by step: UInt64) -> Bool {
      after[counter, default: 0] >= before[counter, default: 0] + step
    }
    for (counter, count) in after where moved.contains(counter.listener) {
      // Clients with keep-alive open few connections, but need the port for each of them.
      let keepsAlive =
        rises(counter, by: 1)
        && rises(Counter(listener: counter.listener, countsRequests: true), by: Self.keepAliveRate)
      if rises(counter, by: counter.busyRate) || keepsAlive { busy[counter] = (count, now) }
    }
  }

  private static func counts(_ figures: BalancerFigures?) -> [Counter: UInt64] {
    var counts: [Counter: UInt64] = [:]
    for one in figures?.listeners ?? [] {
      counts[Counter(listener: one.name, countsRequests: false)] = one.accepted
      counts[Counter(listener: one.name, countsRequests: true)] = one.requests
    }
    return counts
  }

  /// Clients that are blocked during the trial still arrive. `blocked` counts them by listener.
  package mutating func judge(_ figures: BalancerFigures?, blocked: [String: UInt64] = [:], now: Instant) -> Verdict {
    var counts = Self.counts(figures)
    for (counter, count) in counts { counts[counter] = count + blocked[counter.listener, default: 0] }
    for (counter, last) in busy {
      // A new listener may have taken the clients over.
      let count = counts.filter { other, _ in
        other == counter || other.countsRequests == counter.countsRequests && !known.contains(other.listener)
      }.values.reduce(0, +)
      if count != last.count { busy[counter] = (count, now) }
    }
    guard let (counter, last) = busy.min(by: { $0.value.at < $1.value.at }), now - last.at >= Self.usualPause else {
      return .arriving
    }
    let message = "listener \(counter.listener) has stopped receiving traffic"
    return now - last.at < Self.quietTime
      ? .quiet(message) : .lost(message + " (if this is expected, skip the trial with --watch 0)")
  }
}
