// The ledger's dates on this node's monotonic clock. A date comes from its writer's clock, which may be wrong or may step later,
// so nodes tell each other the age of each date.

internal import Primitives

struct Timeline: Sendable {
  struct Age: Codable, Equatable, Sendable {
    var date: Int64
    var seconds: UInt32
  }

  /// A date that is wrong by less than this is shown as it was written.
  private static let tolerance = TimeSpan.seconds(10)
  /// Dates that the ledger no longer has are removed after this many new ones.
  private static let spareCount = 256

  private var instants: [Int64: Instant] = [:]
  private var keptCount = 0

  /// Returns the date of `instant`, and remembers it.
  mutating func mark(_ instant: Instant, _ now: AlertTime) -> Int64 {
    let date: Int64 = now.unixNanoseconds - (now.instant - instant).nanoseconds
    instants[date] = instant
    return date
  }

  /// Only the time of day can judge a date from the disk. One in the future then counts as old too,
  /// so a wrong clock cannot silence a subject.
  func age(of date: Int64, _ now: AlertTime) -> TimeSpan {
    if let instant = instants[date] { return now.instant - instant }
    return .nanoseconds(Int64(clamping: (now.unixNanoseconds &- date).magnitude))
  }

  /// The date by this node's present clock.
  func corrected(_ date: Int64, _ now: AlertTime) -> Int64 {
    guard let instant = instants[date] else { return date }
    let present: Int64 = now.unixNanoseconds - (now.instant - instant).nanoseconds
    return (present &- date).magnitude < Self.tolerance.nanoseconds.magnitude ? date : max(0, present)
  }

  func ages(in records: [AlertRecord], now: Instant) -> [Age] {
    Set(records.flatMap(\.dates)).sorted().compactMap { date in
      instants[date].map { Age(date: date, seconds: UInt32(clamping: (now - $0).milliseconds / 1_000)) }
    }
  }

  mutating func learn(_ ages: [Age], now: Instant) {
    for age in ages {
      // A delayed message makes a date look younger.
      instants[age.date] = min(instants[age.date] ?? now, now - TimeSpan.seconds(Int64(age.seconds)))
    }
  }

  mutating func prune(to ledger: Ledger) {
    guard instants.count > keptCount + Self.spareCount else { return }
    let used: Set<Int64> = Set(ledger.records.values.flatMap(\.dates))
    instants = instants.filter { used.contains($0.key) }
    keptCount = instants.count
  }
}

extension AlertRecord {
  fileprivate var dates: [Int64] { [date] + receipts.values.map(\.date) }
}
