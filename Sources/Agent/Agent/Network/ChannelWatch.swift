// Finds the members whose heartbeats arrive while their agents stay disconnected. Drains and configurations do not reach those.

internal import APIModel
internal import Primitives

struct ChannelWatch {
  /// Covers the reconnects after a partition or a change of keys.
  private static let gracePeriod: TimeSpan = .seconds(10)

  private var since: [NodeName: Instant] = [:]

  mutating func note(disconnected: [NodeName], now: Instant) {
    since = Dictionary(disconnected.map { ($0, since[$0] ?? now) }, uniquingKeysWith: { $1 })
  }

  func conditions(port: UInt16, now: Instant) -> [Condition] {
    since.filter { now - $0.value >= Self.gracePeriod }.keys.sorted().map {
      Condition(
        .channelBroken, .node($0.text),
        "\($0) sends heartbeats, but its agent is not connected to this node, so commands cannot reach it",
        remedy:
          "restart its agent if its address has changed; otherwise open TCP port \(port) between the members, and check that its agent responds"
      )
    }
  }
}
