// Keeps the receive buffer of a near sender small until its stream has proved fast, as a pure value. The first reads of any stream
// are quick, because they only fill the buffers on the way. The kernel would answer them with a window of megabytes, which cannot
// be taken back. A distant sender is exempt: after a lock, the kernel may never enlarge a buffer whose window limits the rate.

package struct SenderProbation {
  package static let window: Int32 = 2 * UnsentLimit.smallest
  /// Up to this round trip, `window` allows more than 100 MB/s.
  package static let longestRoundTripMicroseconds: UInt32 = 1_000
  /// Shorter messages cost no system call.
  private static let startByteCount: Int32 = 48 * 1024
  /// More than the buffers on the way hold. A stream that moves this much within `proofSpan` milliseconds is fast.
  private static let proofByteCount: Int32 = 768 * 1024
  private static let proofSpan: UInt32 = 100

  private enum Phase: UInt8 { case unknown, limited, paused, over }

  private var phase = Phase.unknown
  /// Of the present measurement, or of the message before it begins.
  private var byteCount: Int32 = 0
  private var since: UInt32 = 0

  package init() {}

  package var isLimited: Bool { phase == .limited }

  /// True if `review` is due.
  @inline(__always)  // once per read of a body or tunnel
  package mutating func noteRead(_ count: Int) -> Bool {
    if phase == .over { return false }
    byteCount &+= Int32(truncatingIfNeeded: count)
    return phase == .paused || byteCount >= (phase == .unknown ? Self.startByteCount : Self.proofByteCount)
  }

  package mutating func review(atMillisecond now: UInt32, isNear: () -> Bool) {
    switch phase {
    case .unknown: phase = isNear() ? .limited : .over
    case .paused where byteCount < Self.proofByteCount: return phase = .limited
    case .paused, .limited: phase = now &- since <= Self.proofSpan ? .over : .limited
    case .over: break
    }
    (byteCount, since) = (0, now)
  }

  /// A response has ended. The measurement goes on with the next one.
  package mutating func pause() {
    if phase == .limited { phase = .paused }
  }
}
