// The limits for a peer that makes work without wanting a result, as a pure value.

package struct AbuseLimits {
  /// Streams that may be reset before their answers end, at once and per second after that.
  package static let resetBurst = 1_000
  package static let resetRate = 33
  /// A client may cancel this many more, and its running streams, while our GOAWAY is on its way.
  package static let resetGrace = 200
  /// An oversized head costs one reset for each such part of it, because HPACK makes large heads cheap to send.
  package static let headBytesPerReset = 16 * 1024
  /// A peer may send this many times the bytes of heads and bodies, with `freeByteCount` added to those.
  package static let wasteFactor = 8
  package static let freeByteCount = 1 << 20

  private var resetCredit = resetBurst
  private var creditSecond = 0
  private var overdraft = 0
  private var receivedByteCount = 0
  private var payloadByteCount = 0

  package init() {}

  /// False once the peer has used up its resets.
  package mutating func allowsReset(second: Int, cost: Int = 1) -> Bool {
    resetCredit = min(Self.resetBurst, resetCredit + max(0, second - creditSecond) * Self.resetRate)
    creditSecond = second
    if resetCredit < cost { return false }
    resetCredit -= cost
    return true
  }

  /// For a reset that `allowsReset` has refused. False once the grace is used up too; it is never renewed.
  package mutating func allowsLateReset(streamCount: Int, cost: Int = 1) -> Bool {
    overdraft += cost
    return overdraft <= Self.resetGrace + streamCount
  }

  /// Both directions count, because a download needs window updates.
  package mutating func notePayload(_ count: Int) { payloadByteCount += count }

  /// We have ended a stream, and this much of its body may be on its way without any fault of the peer.
  package mutating func excuse(_ count: Int) { receivedByteCount -= count }

  /// False once too few of the received bytes have been of use.
  package mutating func allowsReceived(_ count: Int) -> Bool {
    receivedByteCount += count
    return receivedByteCount <= Self.wasteFactor * (payloadByteCount + Self.freeByteCount)
  }
}
