// Bounds the kernel's memory for a stream whose receiver is slower than its sender. The receiver's socket has an `UnsentLimit`.
// The sender's receive window is limited too, because the kernel takes each large read for a sign of a fast path, and would
// enlarge the buffer to megabytes. That `ReceiveLimit` is lifted whenever the sender runs dry. `SenderProbation` covers the time
// before the receiver is full.

internal import Kernel
internal import Primitives

extension Transport {
  @inline(__always)  // one per message on the hot path
  mutating func willSend(_ count: Int) {
    if unsent.noteSending(count) { applyUnsentLimit() }
  }

  /// The kernel, or the stream's queue, has not taken everything.
  @inline(never)
  mutating func noteFull() {
    if unsent.noteFull(atMillisecond: Self.millisecond) { applyUnsentLimit() }
  }

  @inline(never)
  private func applyUnsentLimit() {
    if descriptor >= 0 { StreamSocket.limitUnsent(descriptor, to: unsent.byteCount) }
  }

  /// Bytes of this sender have just been passed on to `receiver`.
  @inline(__always)  // once per read of a body or tunnel
  mutating func keepPace(with receiver: borrowing Transport) {
    if receiver.output.isEmpty {
      if receiveLimit.isAhead && !mayRead { noteDry() }
    } else {
      noteAhead(of: receiver.unsent)
    }
  }

  @inline(never)
  private mutating func noteAhead(of unsent: UnsentLimit) {
    changeReceiveLimit { $0.noteFull(unsent, atMillisecond: Self.millisecond) }
  }

  @inline(never)
  mutating func noteDry() { changeReceiveLimit { $0.noteDry(atMillisecond: Self.millisecond) } }

  /// The connection's next bytes may be for another receiver.
  @inline(__always)  // once per response
  mutating func endPacing() {
    if receiveLimit.window != 0 { changeReceiveLimit { $0 = ReceiveLimit() } }
    if probation.isLimited {
      probation.pause()
      applyProbation()
    }
  }

  @inline(never)
  mutating func reviewProbation() {
    let (raw, wasLimited) = (descriptor, probation.isLimited)
    probation.review(atMillisecond: Self.millisecond) {
      raw >= 0 && StreamSocket.shortestRoundTrip(raw) <= SenderProbation.longestRoundTripMicroseconds
    }
    if probation.isLimited != wasLimited { applyProbation() }
  }

  @inline(never)
  private func applyProbation() {
    StreamSocket.lockReceiveBuffer(descriptor, probation.isLimited)
    applyWindow()
  }

  private func applyWindow() {
    let byteCount = probation.isLimited ? SenderProbation.window : receiveLimit.byteCount
    StreamSocket.limitReceiveWindow(descriptor, to: byteCount == 0 ? nil : byteCount)
  }

  /// A stream of HTTP/2 has its own flow control.
  @inline(never)
  private mutating func changeReceiveLimit(_ change: (inout ReceiveLimit) -> Void) {
    if descriptor < 0 { return }
    let before = receiveLimit.byteCount
    change(&receiveLimit)
    if receiveLimit.byteCount != before && !probation.isLimited { applyWindow() }
  }

  private static var millisecond: UInt32 { UInt32(truncatingIfNeeded: Clock.monotonic.nanoseconds / 1_000_000) }
}
