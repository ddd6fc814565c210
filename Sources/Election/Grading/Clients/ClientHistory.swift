// The served clients of one group. Floods and banned clients go unanswered on a healthy host too, so this history says how long a
// silence must last before it is a fault. Its seconds are observed ones: a round that samples a tenth of the flows counts a tenth.

internal import Primitives

struct ClientHistory: Sendable {
  /// Long gaps weigh more, so a burst does not make a quiet site look busy.
  private struct GapMean {
    var squares: Double = 0
    var sum: Double = 0
    var value: Double { sum > 0 ? squares / sum : 0 }

    mutating func add(_ gap: Double) { (squares, sum) = (squares + gap * gap, sum + gap) }
  }

  /// A silence must outlast so many gaps.
  private static let gapsOfSilence: Double = 10
  /// It stands for a gap that cannot be estimated.
  private static let assumedGap: Double = 60
  private static let fewestGaps: Int = 3
  private static let fewestOtherClients: Int = 10
  private static let recentGapCount: Int = 20
  private static let longestGap: Double = 3_600
  /// The gaps of one such period expire together.
  private static let period: TimeSpan = .seconds(300)
  /// One handshake may get through an outage, so a single refusal is no ban.
  private static let refusalsOfBan: Int = 3
  /// No ordinary ban begins for so many clients at once.
  private static let crowd: Int = 16
  private static let silenceOfAllClients: Double = 3

  /// The observed seconds so far.
  var clock: Double = 0
  /// Another member's usual gap. It counts until this member has its own.
  private var inheritedGap: Double?
  /// With the clock at their last handshake.
  private var served: RecentTable<IPAddress, Double> = RecentTable(capacity: 256)
  /// So often each has failed in a row, while others succeeded.
  private var refusals: RecentTable<IPAddress, Int> = RecentTable(capacity: 256)
  private var lastServed: Double?
  private var gapsByPeriod: RecentTable<Int64, GapMean> = RecentTable(capacity: 16)
  private var recentGaps: [Double] = []

  var usualGap: Double { max(gaps.value, leastGap) }

  /// Both lists end with the newest.
  var servedClients: [IPAddress] { served.keysByAge }
  var bannedClients: [IPAddress] { refusals.keysByAge.filter { refusals[$0] ?? 0 >= Self.refusalsOfBan } }

  private var gaps: GapMean {
    gapsByPeriod.entries.values.reduce(GapMean()) {
      GapMean(squares: $0.squares + $1.value.squares, sum: $0.sum + $1.value.sum)
    }
  }

  private var leastGap: Double {
    if recentGaps.count == Self.recentGapCount { return 0 }
    return inheritedGap ?? (recentGaps.count < Self.fewestGaps ? Self.assumedGap : 0)
  }

  func hasServed(_ client: IPAddress) -> Bool { served[client] != nil }

  mutating func ban(_ client: IPAddress, now: Instant) { refusals.store(Self.refusalsOfBan, for: client, now: now) }

  /// False unless the client is banned. A ban lasts while the client goes on failing.
  mutating func renewBan(of client: IPAddress, now: Instant) -> Bool {
    guard refusals[client] ?? 0 >= Self.refusalsOfBan else { return false }
    refusals.store(Self.refusalsOfBan, for: client, now: now)
    return true
  }

  /// These have failed, although another client has succeeded. The other addresses of a flood must not fill the table.
  mutating func noteRefused(_ clients: Set<IPAddress>, retrying: Set<IPAddress>, now: Instant) {
    for client in clients.sorted() where served[client] != nil || refusals[client] != nil || retrying.contains(client) {
      served.remove(client)
      refusals.store((refusals[client] ?? 0) + 1, for: client, now: now)
    }
  }

  mutating func noteServed(_ clients: [IPAddress], now: Instant) {
    remember(clients, now: now)
    guard let before: Double = exchange(&lastServed, with: clock), clock > before else { return }
    let (gap, period): (Double, Int64) = (
      min(clock - before, Self.longestGap), now.nanoseconds / Self.period.nanoseconds
    )
    var mean: GapMean = gapsByPeriod[period] ?? GapMean()
    mean.add(gap)
    gapsByPeriod.store(mean, for: period, now: now)
    recentGaps = recentGaps.suffix(Self.recentGapCount - 1) + [gap]
  }

  /// A member that serves a share goes by its own clients.
  mutating func inherit(_ report: ClientReport, now: Instant) {
    inheritedGap = min(max(0, Double(report.gap.nanoseconds) / 1e9), Self.longestGap)
    guard lastServed == nil else { return }
    remember(report.clients, now: now)
    for client in report.banned {
      served.remove(client)
      refusals.store(Self.refusalsOfBan, for: client, now: now)
    }
  }

  private mutating func remember(_ clients: [IPAddress], now: Instant) {
    for client in clients {
      served.store(clock, for: client, now: now)
      refusals.remove(client)
    }
  }

  /// The time until the next handshake is no usual gap.
  mutating func interrupt() { lastServed = nil }

  mutating func expire(now: Instant) {
    served.expire(now: now)
    refusals.expire(now: now)
    gapsByPeriod.expire(now: now)
    if gapsByPeriod.entries.isEmpty { recentGaps = [] }
  }

  /// - Parameter realCount: so many of the failed clients repeat their segments, so they are no flood.
  func silenceNeeded(by failed: Set<IPAddress>, realCount: Int) -> Double {
    let others: [Double] = served.entries.filter { !failed.contains($0.key) }.map(\.value.value).sorted()
    let recentGap: Double = recentGaps.reduce(0, +) / Double(max(1, recentGaps.count))
    let gap: Double =
      if realCount > 0, others.isEmpty {
        min(recentGap, Self.silenceOfAllClients / Self.gapsOfSilence)
      } else if realCount >= Self.crowd {
        recentGap
      } else {
        max(gaps.value, gap(between: others))
      }
    return max(gap, leastGap) * Self.gapsOfSilence
  }

  /// The banned clients may have made most of the handshakes, so the visits of the others count apart.
  private func gap(between visits: [Double]) -> Double {
    guard visits.count >= Self.fewestOtherClients else { return visits.isEmpty ? 0 : Self.assumedGap }
    let times: [Double] = visits + [lastServed].compactMap(\.self)
    return zip(times, times.dropFirst()).reduce(into: GapMean()) { $0.add($1.1 - $1.0) }.value
  }
}
