// A voter that was cut off lacks pins and has outdated tables. It must not win a VIP back from the voters that went on serving.

package import Primitives

package struct IsolationWatch: Sendable {
  package enum Holder: Sendable { case thisNode, another, nobody }

  /// For the agents' channel, the pins, and checks with the default timing.
  private static let recoveryTime = TimeSpan.seconds(10)
  /// The other holder's heartbeat may be the last to arrive.
  private static let listening = TimeSpan.seconds(1)

  /// One of two voters is alone after each failure of the other, so its clients get this time to show up.
  private static let gracePeriodOfPair = TimeSpan.milliseconds(300)

  /// The next call needs a current `packetAt`.
  package private(set) var awaitsClients = false
  private var aloneSince: Instant?
  private var cutOffAt: Instant?
  /// The VIPs for which this node is ineligible. A holder keeps such a VIP until it hears an eligible member.
  package private(set) var vips: Set<String> = []

  package init() {}

  /// `packetAt` is the last time when a client's packet passed this node.
  package mutating func advance(
    holders: [String: Holder], isAlone: Bool, hearsAll: Bool, isPair: Bool, packetAt: Instant?, now: Instant
  ) {
    aloneSince = isAlone ? aloneSince ?? now : nil
    awaitsClients = false
    if let aloneSince {
      let hasClients = packetAt.map { $0 > aloneSince } ?? false
      awaitsClients = isPair && !hasClients && now - aloneSince < Self.gracePeriodOfPair
      if !awaitsClients { cutOffAt = hasClients ? nil : now }
    }
    let before = exchange(&vips, with: [])
    guard let cutOffAt, now - cutOffAt < Self.recoveryTime else { return }
    let isListening = !hearsAll && now - cutOffAt < Self.listening
    for (vip, holder) in holders {
      let isUndecided = before.contains(vip) && (holder == .nobody || isListening)
      // A lone standby stays eligible, or it would never take over.
      let yields = isAlone ? holder == .thisNode : holder == .another || isUndecided
      if yields { vips.insert(vip) }
    }
  }
}
