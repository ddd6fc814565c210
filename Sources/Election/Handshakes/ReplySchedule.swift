// Reading this host's replies costs a copy of every outgoing packet. So the agent reads them only to verify a new network, and on
// a busy host only for a small part of the time.

package import Primitives

package struct ReplySchedule: Sendable {
  /// The new network's next client may come this much later.
  private static let longestWait: TimeSpan = .seconds(300)
  /// Each round earns one credit, and a round with replies on a busy host costs so many.
  private static let price: Int = 20
  private static let maximumCredit: Int = 12 * price
  /// A shorter reading would miss many handshakes.
  private static let startingCredit: Int = 3 * price

  /// A host that sends more packets in a round is busy.
  private static let quietCount: UInt64 = 1_000

  private var credit: Int = maximumCredit
  private var sentBefore: UInt64?
  package private(set) var isReading: Bool = false

  package init() {}

  /// - Parameters:
  ///   - strangerAt: the time at which a client of a still unverified network last completed a handshake.
  ///   - sent: the host's count of outgoing packets.
  package mutating func endRound(strangerAt: Instant?, sent: @autoclosure () -> UInt64, now: Instant) {
    let count: UInt64? = strangerAt.flatMap { now - $0 < Self.longestWait ? sent() : nil }
    let before: UInt64 = exchange(&sentBefore, with: count) ?? 0
    let isBusy: Bool = count.map { $0 &- before > Self.quietCount } ?? false
    credit = max(0, min(credit + 1 - (isReading && isBusy ? Self.price : 0), Self.maximumCredit))
    isReading = count != nil && (!isBusy || credit >= (isReading ? Self.price : Self.startingCredit))
  }
}
