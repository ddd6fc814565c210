// Decides whether this host's TCP has accepted a client's segments after the SYN. The sample sees them before the firewall, so their
// arrival proves nothing. The client shows the outcome: it goes on if it gets a response, and repeats itself if it gets none.

internal import Primitives

struct Sequel: Sendable {
  enum Result { case accepted, ignored, unknown }

  /// Clients repeat data, and hosts their SYN-ACK, within a second. This time ends with the third round.
  static let timeout: TimeSpan = .milliseconds(1_400)
  /// The second repeat follows the first within this time.
  private static let longTimeout: TimeSpan = .milliseconds(4_400)
  /// A SYN-ACK offers no larger window.
  private static let firstWindow: UInt32 = 65_535

  /// The number after the client's SYN.
  private let start: UInt32
  private let acknowledgement: UInt32
  /// The client has sent so many bytes.
  private var sentCount: UInt32
  /// The time of the first data, or of the first segment while there is no data.
  private var beganAt: Instant
  private var repeatedAt: Instant?

  /// Nil unless the segment continues the SYN that had this `sequence`.
  init?(_ segment: Segment, after sequence: UInt32, now: Instant) {
    start = sequence &+ 1
    guard segment.kind == .other, segment.sequence &- start <= Self.firstWindow else { return nil }
    (acknowledgement, sentCount, beganAt) = (segment.acknowledgement, segment.sequence &- start + segment.length, now)
  }

  var hasRepeated: Bool { repeatedAt != nil }

  /// A slow application sends nothing, but its kernel acknowledges the client, which then falls silent.
  func isSettled(now: Instant) -> Bool { now - beganAt >= (hasRepeated ? Self.longTimeout : Self.timeout) }

  /// Nil while the outcome is open.
  mutating func take(_ segment: Segment, now: Instant) -> Result? {
    let offset: UInt32 = segment.sequence &- start
    // A firewall has reset the client, and this host's TCP has then repeated its SYN-ACK.
    if segment.kind == .refusal { return offset == 0 && now > beganAt ? .ignored : .unknown }
    if Int32(bitPattern: segment.acknowledgement &- acknowledgement) > 0 { return .accepted }
    guard segment.kind == .other else { return .unknown }
    // A keepalive probe has the number before the first byte.
    guard Int32(bitPattern: offset) >= 0 else { return nil }
    guard offset <= Self.firstWindow else { return .accepted }
    if offset + segment.length > sentCount {
      if sentCount == 0 { (beganAt, repeatedAt) = (now, nil) }
      sentCount = offset + segment.length
      return nil
    }
    // A repeated SYN-ACK draws an empty segment. Probes of a closed window have other numbers.
    guard now > beganAt, offset == (segment.length > 0 ? 0 : sentCount),
      let before: Instant = exchange(&repeatedAt, with: now)
    else { return nil }
    if segment.length > 0 { return now - beganAt >= Self.timeout ? .ignored : nil }
    // TCP_DEFER_ACCEPT repeats the SYN-ACK only once, and this host's keepalive probes do not back off.
    return sentCount == 0 && now - before >= Self.timeout ? .ignored : nil
  }
}
