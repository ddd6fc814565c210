// Reads the sampled segments of the served addresses from the kernel, and keeps the filters in step with the sample.

internal import Handshakes
internal import Kernel
internal import Primitives

struct HandshakeReader: Sendable {
  private var tracker: HandshakeTracker = HandshakeTracker()
  private var schedule: ReplySchedule = ReplySchedule()
  private var taps: [PacketTap.Traffic: PacketTap] = [:]
  private var filter: SegmentFilter?

  mutating func read(now: Instant) -> (handshakes: [Handshake], coverage: Double) {
    guard !taps.isEmpty else { return ([], 0) }
    func read(_ traffic: PacketTap.Traffic) -> (segments: [Segment], isWhole: Bool) {
      var segments: [Segment] = []
      let isWhole: Bool? = taps[traffic]?.read {
        if let segment: Segment = Segment(packet: $0) { segments.append(segment) }
      }
      return (segments, isWhole ?? true)
    }
    let (v4, v6, replies) = (read(.arrivingV4), read(.arrivingV6), read(.all))
    return tracker.round(
      arrivals: v4.segments + v6.segments, replies: replies.segments, isWhole: v4.isWhole && v6.isWhole, now: now)
  }

  /// Blocks for some milliseconds if it closes a socket.
  mutating func watch(_ addresses: [IPAddress], strangerAt: Instant?, now: Instant) throws(SystemError) {
    guard !addresses.isEmpty else { return self = HandshakeReader() }
    schedule.endRound(strangerAt: strangerAt, sent: HostView.sentPacketCount, now: now)
    var wanted: Set<PacketTap.Traffic> = Set(addresses.map { $0.family == .v4 ? .arrivingV4 : .arrivingV6 })
    if schedule.isReading { wanted.insert(.all) }
    let next: SegmentFilter = SegmentFilter(addresses: addresses, tracker.sample)
    for traffic in wanted where taps[traffic] == nil || next != filter {
      let tap: PacketTap = if let open: PacketTap = taps[traffic] { open } else { try PacketTap(traffic) }
      try tap.filter(traffic == .all ? next.replies : next.arrivals(traffic == .arrivingV4 ? .v4 : .v6))
      taps[traffic] = tap
    }
    (taps, filter) = (taps.filter { wanted.contains($0.key) }, next)
  }
}
