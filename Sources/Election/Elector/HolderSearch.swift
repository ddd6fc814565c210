// A node that no member hears asks the network whether its VIPs have a holder. This paces the probes and their results.

import Election
import Primitives

struct HolderSearch: Sendable {
  private static let interval = TimeSpan.milliseconds(400)
  /// A pause of this length between two responses is logged as a new find.
  private static let memory = TimeSpan.seconds(30)

  var isWanted = false { didSet { if !isWanted { isActive = false } } }
  /// Probes have gone out. Until then, a holder's packets are no news.
  private(set) var isActive = false
  private var probeAt: Instant
  private var answeredAt = [Instant?](repeating: nil, count: VIPIndex.limit)

  /// In a healthy cluster, the first echo comes before the first probe is due.
  init(now: Instant) { probeAt = now + Self.interval / 2 }

  mutating func takeProbe(now: Instant) -> Bool {
    guard isWanted, now >= probeAt else { return false }
    (probeAt, isActive) = (now + Self.interval, true)
    return true
  }

  enum Answer { case first, further, tooSoon }

  /// A flood of packets must not fill the ring to the heartbeat thread.
  mutating func noteAnswer(slot: Int, now: Instant) -> Answer {
    let pause = answeredAt[slot].map { now - $0 } ?? Self.memory
    guard pause >= Self.interval / 2 else { return .tooSoon }
    answeredAt[slot] = now
    return pause >= Self.memory ? .first : .further
  }
}
