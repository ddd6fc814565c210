// One worker's bounds on compression, as a pure value. They refuse only new responses, since a begun one cannot change its coding.

package struct CompressionBudget {
  package enum Limit: Error, Sendable { case cpu, memory }

  /// For the encoders of unfinished responses.
  package static let maximumByteCount = 64 << 20
  /// The share of the processor is counted in periods of this length.
  private static let periodNanoseconds: Int64 = 250_000_000

  private var byteCount = 0
  private var period: Int64 = 0
  private var spentNanoseconds: Int64 = 0

  package init() {}

  /// Returns the coding to use. A response that `isWhole` releases its encoder at once.
  package mutating func admit(_ wanted: Coding, orGzip: Bool, isWhole: Bool, cpuPercent: Int, now: Int64) throws(Limit)
    -> Coding
  {
    spend(0, now: now)
    if cpuPercent < 100 && spentNanoseconds >= Self.periodNanoseconds / 100 * Int64(cpuPercent) { throw .cpu }
    // gzip needs the least memory, so the second half serves many more clients with it.
    let coding = !isWhole && orGzip && byteCount > Self.maximumByteCount / 2 ? .gzip : wanted
    guard isWhole || byteCount + coding.byteCount <= Self.maximumByteCount else { throw .memory }
    byteCount += coding.byteCount
    return coding
  }

  package mutating func release(_ coding: Coding) { byteCount -= coding.byteCount }

  package mutating func spend(_ nanoseconds: Int64, now: Int64) {
    if now / Self.periodNanoseconds != period { (period, spentNanoseconds) = (now / Self.periodNanoseconds, 0) }
    spentNanoseconds += nanoseconds
  }
}
