// Chooses the flows that the agent reads. Each client's port belongs to a slot, and the kernel copies no segment of a muted slot.
// Muting the busiest slots removes long downloads, and thins out floods and heavy traffic, while each handshake stays whole.

internal import Primitives

package struct FlowSample: Sendable {
  static let slotCount: Int = 1_024
  /// A round with more segments mutes slots.
  package static let segmentBudget: Int = 200
  /// All slots open again this long after the first was muted.
  private static let period: TimeSpan = .seconds(30)

  /// One bit for each slot.
  package private(set) var muted: [UInt32] = [UInt32](repeating: 0, count: slotCount / 32)
  private var counts: [Int: Int] = [:]
  private var reopensAt: Instant?

  package init() {}

  /// The part of all flows that the sample contains.
  package var coverage: Double { 1 - Double(muted.reduce(0) { $0 + $1.nonzeroBitCount }) / Double(Self.slotCount) }

  /// Linux prefers even ports, so the lowest bit is left out.
  private static func slot(_ port: UInt16) -> Int { Int(port >> 1) % slotCount }

  package func contains(_ port: UInt16) -> Bool { muted[Self.slot(port) / 32] >> (Self.slot(port) % 32) & 1 == 0 }

  mutating func count(_ port: UInt16) { counts[Self.slot(port), default: 0] += 1 }

  mutating func endRound(isWhole: Bool, now: Instant) {
    let seen: [Int: Int] = exchange(&counts, with: [:])
    if now >= reopensAt ?? .distantFuture { return self = FlowSample() }
    var left: Int = seen.values.reduce(0, +)
    guard left > Self.segmentBudget || !isWhole else { return }
    reopensAt = reopensAt ?? now + Self.period
    let target: Int = min(Self.segmentBudget, left) / 2
    for (slot, count) in seen.sorted(by: { ($0.value, $0.key) > ($1.value, $1.key) }) where left > target {
      muted[slot / 32] |= 1 << (slot % 32)
      left -= count
    }
  }
}
