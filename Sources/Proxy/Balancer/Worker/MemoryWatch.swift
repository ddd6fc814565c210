// Decides when a worker gives memory back after a burst, as a pure value. The allocator keeps freed pages for as long as any
// block behind them is in use, so they have to be released explicitly.

package struct MemoryWatch {
  /// Ticks between two samples.
  package static let sampleInterval: UInt64 = 16
  /// Ticks for which the use has to stay well below its peak: 5 s. Bursts in quick succession keep their memory.
  package static let calmSpan: UInt64 = 312
  /// A smaller gain is not worth the page faults of the next burst.
  package static let smallestGain = 2 << 20
  /// This gain is enough even if over half of the peak stays in use, as with many idle connections.
  package static let sufficientGain = 16 << 20

  package private(set) var nextSample: UInt64 = 0
  private var peak = 0
  private var calmSince: UInt64?

  package init() {}

  /// True if memory is to be released now. `used` bytes belong to connections, and `cached` ones wait for the next.
  package mutating func sample(used: Int, cached: Int, tick: UInt64) -> Bool {
    nextSample = tick + Self.sampleInterval
    peak = max(peak, used + cached)
    guard peak - used >= max(Self.smallestGain, min(peak / 2, Self.sufficientGain)) else {
      calmSince = nil
      return false
    }
    let since = calmSince ?? tick
    calmSince = since
    if tick < since + Self.calmSpan { return false }
    (peak, calmSince) = (used, nil)
    return true
  }
}
