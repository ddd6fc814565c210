// The receive window that a sender is offered while its receiver is the slower side, as a pure value. It is twice the receiver's
// `UnsentLimit`, which is enough for a near sender. A distant one sends only one window per round trip, and so keeps the receiver
// waiting. Each such wait doubles the window.

package struct ReceiveLimit {
  /// From this size on the kernel decides.
  package static let largest: Int32 = 2 * UnsentLimit.largest
  /// The window doubles when a sender that ran dry needs this many milliseconds to catch up with the receiver.
  private static let waitingSpan: UInt32 = 20
  /// It is halved when the sender stays ahead for this long.
  private static let aheadSpan: UInt32 = 5_000

  /// 0 until the receiver has been full. It is remembered while the sender is behind.
  package private(set) var window: Int32 = 0
  /// When `isAhead` changed or the window was halved, in milliseconds, which wrap.
  private var since: UInt32 = 0
  /// The receiver has been full since the sender last ran dry.
  package private(set) var isAhead = false

  package init() {}

  /// The limit in force; 0: none.
  package var byteCount: Int32 { isAhead && window < Self.largest ? window : 0 }

  /// The receiver takes no more for now.
  package mutating func noteFull(_ unsent: UnsentLimit, atMillisecond now: UInt32) {
    if !isAhead {
      if now &- since >= Self.waitingSpan { window = min(Self.largest, 2 * window) }
      (isAhead, since) = (true, now)
    } else if now &- since >= Self.aheadSpan {
      (window, since) = (window / 2, now)
    }
    window = max(window, 2 * max(UnsentLimit.smallest, unsent.byteCount))
  }

  /// The receiver would take more, but the sender has nothing.
  package mutating func noteDry(atMillisecond now: UInt32) {
    if isAhead { (isAhead, since) = (false, now) }
  }
}
