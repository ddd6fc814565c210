// The busiest clients of one worker, in fixed memory. A client's hash selects a set of four entries, and a newcomer replaces the least
// busy of them. It inherits no count, so a crowd of clients can never make one of them look busy.

internal import Control
internal import Primitives

struct ClientTable: ~Copyable {
  /// The counts cover the present period and the one before.
  static let period: TimeSpan = .seconds(10)
  static let capacity: Int = 256
  private static let setSize: Int = 4

  private struct Entry {
    var address: IPAddress
    var isNetwork: Bool = false
    /// The number of the period that `current` counts.
    var period: Int64
    var current: UInt64 = 0
    var previous: UInt64 = 0

    func count(in now: Int64) -> UInt64 { period >= now ? current &+ previous : period == now &- 1 ? current : 0 }
  }

  private let entries: UnsafeMutablePointer<Entry> = ZeroPages.allocate(capacity)
  /// Random and odd, so that clients cannot choose their set.
  private let multiplier: UInt64

  init(seed: UInt64) { multiplier = seed | 1 }

  deinit { ZeroPages.free(entries, count: Self.capacity) }

  /// An IPv6 client has a whole network of 64 bits.
  private static func key(_ address: IPAddress) -> UInt64 { address.family == .v4 ? address.low : address.high }

  mutating func add(_ weight: UInt64, for address: IPAddress, now: Instant) {
    let (key, period): (UInt64, Int64) = (Self.key(address), now.nanoseconds / Self.period.nanoseconds)
    let set: UInt64 = (key &* multiplier).multipliedFullWidth(by: UInt64(Self.capacity / Self.setSize)).high
    let first: UnsafeMutablePointer<Entry> = entries + Int(truncatingIfNeeded: set) &* Self.setSize
    var (entry, isKnown): (UnsafeMutablePointer<Entry>, Bool) = (first, false)
    for other in first..<first + Self.setSize {
      isKnown = Self.key(other.pointee.address) == key && other.pointee.address.family == address.family
      if isKnown || other.pointee.count(in: period) < entry.pointee.count(in: period) { entry = other }
      if isKnown { break }
    }
    if !isKnown || entry.pointee.count(in: period) == 0 { entry.pointee = Entry(address: address, period: period) }
    if entry.pointee.period < period {
      (entry.pointee.previous, entry.pointee.current, entry.pointee.period) = (entry.pointee.current, 0, period)
    }
    if entry.pointee.address.low != address.low { entry.pointee.isNetwork = true }
    entry.pointee.current &+= weight
  }

  func counts(now: Instant) -> [ClientCount] {
    let (period, elapsed) = now.nanoseconds.quotientAndRemainder(dividingBy: Self.period.nanoseconds)
    let seconds: Double = Double(Self.period.nanoseconds + elapsed) / 1e9
    return UnsafeBufferPointer(start: entries, count: Self.capacity).filter { $0.count(in: period) > 0 }.map {
      ClientCount(
        address: $0.address, isNetwork: $0.isNetwork, requests: Int(clamping: $0.count(in: period)),
        requestsPerSecond: Double($0.count(in: period)) / seconds)
    }
  }
}
