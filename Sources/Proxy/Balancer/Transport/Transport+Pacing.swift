// Bounds the kernel's memory for a stream whose receiver is slower than its sender. The receiver's socket has an `UnsentLimit`.
// The sender's receive window is limited too, because the kernel takes each large read for a sign of a fast path, and would
// enlarge the buffer to megabytes. That limit ends whenever the sender runs dry, so a distant sender gets the window that it needs.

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
    let now = UInt32(truncatingIfNeeded: Clock.monotonic.nanoseconds / 1_000_000)
    if unsent.noteFull(atMillisecond: now) { applyUnsentLimit() }
  }

  @inline(never)
  private func applyUnsentLimit() {
    if descriptor >= 0 { StreamSocket.limitUnsent(descriptor, to: unsent.byteCount) }
  }

  /// Bytes of this sender have just been passed on to `receiver`.
  @inline(__always)  // once per read of a body or tunnel
  mutating func keepPace(with receiver: borrowing Transport) {
    if receiver.output.isEmpty {
      if receiveLimit != 0 && !mayRead { limitReceiving(to: 0) }
    } else {
      let limit = max(UnsentLimit.smallest, receiver.unsent.byteCount)
      limitReceiving(to: limit < UnsentLimit.largest ? 2 * limit : 0)
    }
  }

  /// 0 ends the limit. A stream of HTTP/2 has its own flow control.
  @inline(never)
  mutating func limitReceiving(to byteCount: Int32) {
    if byteCount == receiveLimit || descriptor < 0 { return }
    receiveLimit = byteCount
    StreamSocket.limitReceiveWindow(descriptor, to: byteCount == 0 ? nil : byteCount)
  }
}
