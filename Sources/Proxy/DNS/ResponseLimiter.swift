// The rate limit of responses over UDP. A forged source must not turn the server against that source's network.

package import Primitives

package struct ResponseLimiter: Sendable {
  package enum Verdict: Sendable { case answer, truncate, drop }

  /// Networks with the same keyed hash share a bucket, so no flood of sources can evict an entry.
  private static let bucketCount = 1 << 16
  private static let burst = TimeSpan.seconds(1)

  /// The moment at which each bucket is full again. Its lowest bit alternates between the two refusals.
  private var fullAt = [Int64](repeating: 0, count: bucketCount)
  private let key: UInt64

  /// `key` is random.
  package init(key: UInt64) { self.key = key }

  /// The /24 or /56 of a source.
  package static func network(of source: IPAddress) -> UInt64 {
    source.family == .v4 ? source.low >> 8 : source.high >> 8 | 1 << 63
  }

  package mutating func judge(_ source: IPAddress, perSecond: Int, now: Instant) -> Verdict {
    let place = Int(StableHash.combine(key, Self.network(of: source)) % UInt64(Self.bucketCount))
    let next = max(fullAt[place], now.nanoseconds) + Self.burst.nanoseconds / Int64(perSecond)
    guard next > (now + Self.burst).nanoseconds else {
      fullAt[place] = next
      return .answer
    }
    fullAt[place] ^= 1
    return fullAt[place] & 1 == 0 ? .drop : .truncate
  }
}
