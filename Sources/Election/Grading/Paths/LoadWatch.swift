// A full link loses packets too, and its load would follow the VIP. A broken link carries less than it did before.

package struct LoadWatch: Sendable {
  /// Packets in one round, which is about 10 Mbit/s.
  private static let smallestFullLoad: UInt64 = 1_000

  /// A burst or a late round must not set the peak for good.
  private static let fadingRounds: UInt64 = 256

  private var total: UInt64?
  private var peak: UInt64 = 0
  /// The last round has received three quarters of the recent peak.
  package private(set) var mayBeFull: Bool = false

  package init() {}

  /// `count` is the interface's counter of received packets.
  package mutating func record(_ count: UInt64?) {
    guard let before: UInt64 = exchange(&total, with: count), let count, count >= before else {
      return mayBeFull = false
    }
    peak = max(peak - peak / Self.fadingRounds, count - before)
    mayBeFull = count - before >= max(Self.smallestFullLoad, peak / 4 * 3)
  }
}
