// Notices a trial after which a busy listener's clients stop arriving. A wrong port or VIP causes no error that the balancer sees.

package import Control
package import Primitives

package struct LostClients: Sendable {
  package enum Verdict: Equatable, Sendable {
    case arriving
    case quiet(String)
    case lost(String)
  }

  /// A listener with fewer clients in the second before the trial may be quiet by chance.
  private static let fewestClients: UInt64 = 5
  private static let quietTime = TimeSpan.seconds(3)
  private static let usualPause = TimeSpan.milliseconds(700)

  private let known: Set<String>
  /// By busy listener: its last count, and the time at which that changed.
  private var busy: [String: (count: UInt64, at: Instant)] = [:]

  /// `moved` names the listeners that lose an address or port.
  package init(from first: BalancerFigures?, to second: BalancerFigures?, moved: Set<String>, now: Instant) {
    let before = Self.counts(first)
    known = Set(before.keys)
    for (name, count) in Self.counts(second)
    where moved.contains(name) && count >= before[name, default: 0] + Self.fewestClients {
      busy[name] = (count, now)
    }
  }

  private static func counts(_ figures: BalancerFigures?) -> [String: UInt64] {
    Dictionary((figures?.listeners ?? []).map { ($0.name, $0.requests + $0.accepted) }, uniquingKeysWith: +)
  }

  package mutating func judge(_ figures: BalancerFigures?, now: Instant) -> Verdict {
    let counts = Self.counts(figures)
    // A new listener may have taken the clients over.
    let ofNew = counts.filter { !known.contains($0.key) }.values.reduce(0, +)
    for (name, last) in busy where counts[name, default: 0] + ofNew != last.count {
      busy[name] = (counts[name, default: 0] + ofNew, now)
    }
    guard let (name, last) = busy.min(by: { $0.value.at < $1.value.at }), now - last.at >= Self.usualPause else {
      return .arriving
    }
    let message = "the clients of listener \(name) no longer arrive"
    return now - last.at < Self.quietTime
      ? .quiet(message) : .lost(message + " (if you intend that, apply with --watch 0)")
  }
}
