// UDP has no handshake that could show a failing client. So a dropped UDP port counts only while datagrams arrive there. The serving
// member looks for them in front of its firewall.

internal import Control
internal import Findings
internal import Primitives

struct DatagramPorts: Sendable {
  /// Further ports are not watched, and stay idle.
  private static let maximumCount: Int = 16
  private static let lifetime: TimeSpan = .seconds(3_600)
  /// A port in use is watched again after this time.
  private static let pause: TimeSpan = .seconds(60)
  /// A port needs datagrams in so many different seconds, so that a scan does not make it count.
  private static let secondsNeeded: Int = 3
  /// Those datagrams must follow each other within this time.
  private static let longestGap: TimeSpan = .seconds(300)

  private var arrivals: [VIPPort: (count: Int, at: Instant)] = [:]
  private(set) var watched: [FirewallSurvey.Target] = []

  var used: [VIPPort] { arrivals.keys.filter(isUsed) }

  func isUsed(_ port: VIPPort) -> Bool { arrivals[port]?.count == Self.secondsNeeded }

  /// The clients of `targets` come to this member.
  mutating func note(_ reached: Set<VIPPort>, targets: [FirewallSurvey.Target], now: Instant) {
    for port in reached where arrivals[port].map({ now - $0.at >= .seconds(1) }) ?? true {
      arrivals[port] = (min((arrivals[port]?.count ?? 0) + 1, Self.secondsNeeded), now)
    }
    arrivals = arrivals.filter {
      now - $0.value.at < ($0.value.count == Self.secondsNeeded ? Self.lifetime : Self.longestGap)
    }
    watched = Array(
      targets.filter { target in
        target.port.port.isUDP && !(isUsed(target.port) && now - (arrivals[target.port]?.at ?? now) < Self.pause)
      }.prefix(Self.maximumCount))
  }
}
