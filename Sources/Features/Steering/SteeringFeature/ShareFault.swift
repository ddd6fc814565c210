// The reasons for which a member asks to give up its share of a VIP, and their timing.

package import Primitives

/// If only some members may give up their shares, the lower values go first. Reports carry these values, so none may change.
package enum ShareFault: UInt8, CaseIterable, Sendable {
  case packetLoss = 1
  case brokenLink
  /// The other end of the link has given up its share, and still has connections.
  case otherEndOfLink
  case failingHandshakes

  /// Counters and the members' reports lag behind each other.
  fileprivate var delay: TimeSpan {
    switch self {
    case .packetLoss: .zero
    case .brokenLink, .otherEndOfLink: .milliseconds(500)
    case .failingHandshakes: .milliseconds(2_500)
    }
  }

  var cause: String {
    switch self {
    case .packetLoss: "it keeps losing packets, unlike other members"
    case .brokenLink, .otherEndOfLink: "its tunnel to another standby fails"
    case .failingHandshakes: "many connection attempts fail there, but not on other members"
    }
  }

  var remedy: String {
    switch self {
    case .packetLoss: "check its link; afloat members shows the loss"
    case .brokenLink, .otherEndOfLink: "repair that link"
    case .failingHandshakes: "check its firewall, its routes, and whether the network lets it send from the VIP"
    }
  }
}

package struct ShareFaultTimer: Sendable {
  private static let firstPause = TimeSpan.seconds(30)
  private static let longestPause = TimeSpan.seconds(240)
  private static let firstLossPause = TimeSpan.seconds(5)

  private var since: [ShareFault: Instant] = [:]
  private var until: [ShareFault: Instant] = [:]
  private var pause = firstPause
  private var lossPause = firstLossPause

  package init() {}

  /// Returns the fault to report. A member without a share gets no handshakes, so only a retry can show their repair.
  package mutating func follow(_ seen: Set<ShareFault>, isHolder: Bool, hasShare: Bool, now: Instant) -> ShareFault? {
    let before = since
    since = seen.reduce(into: [:]) { $0[$1] = before[$1] ?? now }
    let lasting = Set(since.filter { now - $0.value >= $0.key.delay }.keys)
    if lasting.contains(.packetLoss) {
      // The share itself may cause the loss, by filling the link.
      if let end = until[.packetLoss], now >= end {
        lossPause = now - end < Self.longestPause ? min(lossPause * 4, Self.longestPause) : Self.firstLossPause
      }
      until[.packetLoss] = now + lossPause
    }
    if hasShare, !seen.contains(.failingHandshakes) {
      until[.failingHandshakes] = until[.failingHandshakes].map { min($0, now) }
    }
    let retryAt = until[.failingHandshakes]
    if lasting.contains(.failingHandshakes), !isHolder, now >= retryAt ?? now {
      let isRelapse = retryAt.map { now - $0 < Self.longestPause } ?? false
      pause = isRelapse ? min(pause * 2, Self.longestPause) : Self.firstPause
      until[.failingHandshakes] = now + pause
    }
    return ShareFault.allCases.first { lasting.contains($0) || now < until[$0] ?? now }
  }
}
