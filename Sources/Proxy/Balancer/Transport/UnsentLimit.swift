// How many bytes may wait unsent in the kernel for one receiver, as a pure value. Without a limit, a slow receiver fills a send
// buffer of megabytes. A small limit costs a fast receiver many wake-ups and copies. So the limit follows the receiver's rate, and
// holds about a tenth of a second of it. Bytes in flight do not count, so a distant receiver loses no throughput.

package struct UnsentLimit {
  package static let smallest: Int32 = 128 * 1024
  package static let largest: Int32 = 2 * 1024 * 1024
  /// The limit doubles when the receiver takes four times its size within this many milliseconds.
  private static let quickSpan: UInt32 = 250
  /// It is halved when that takes longer than this.
  private static let slowSpan: UInt32 = 2_000

  /// 0 until more than `smallest` bytes have been sent, which spares short connections a system call.
  package private(set) var byteCount: Int32 = 0
  package var ceiling: Int32 = UnsentLimit.largest
  /// The present measurement: its bytes, and its start in milliseconds, 0 before the first. Both wrap.
  private var sentByteCount: UInt32 = 0
  private var since: UInt32 = 0

  package init() {}

  /// Call it before the send. True if `byteCount` has changed. A negative count takes back bytes that were not sent.
  @inline(__always)  // one per message on the hot path
  package mutating func noteSending(_ count: Int) -> Bool {
    sentByteCount &+= UInt32(truncatingIfNeeded: count)
    if byteCount != 0 || sentByteCount <= UInt32(Self.smallest) { return false }
    byteCount = Self.smallest
    return true
  }

  /// The receiver takes no more for now. True if `byteCount` has changed.
  package mutating func noteFull(atMillisecond now: UInt32) -> Bool {
    let (before, span) = (byteCount, now &- since)
    if before == 0 { return false }
    if since == 0 {
      // The bytes so far have only filled the buffers on the way.
    } else if span > Self.slowSpan && sentByteCount / span < 4 * UInt32(before) / Self.slowSpan {
      byteCount = max(Self.smallest, before / 2)
    } else if sentByteCount < 4 * UInt32(before) {
      return false
    } else if span <= Self.quickSpan {
      byteCount = min(ceiling, before * 2)
    }
    (sentByteCount, since) = (0, max(1, now))
    return byteCount != before
  }
}
