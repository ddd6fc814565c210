// Watches suspected ports for clients behind this host's firewall. One client overrules the rules and the peers' probes.

internal import Control
internal import Findings
internal import Primitives

struct PassedPorts: Sendable {
  /// Further ports are not watched.
  private static let maximumCount: Int = 16
  private static let lifetime: TimeSpan = .seconds(300)

  private(set) var watched: [FirewallSurvey.Target] = []
  private var passedAt: [VIPPort: Instant] = [:]
  private var dropped: Set<VIPPort> = []

  var ports: [VIPPort: Instant].Keys { passedAt.keys }

  /// - Parameters:
  ///   - served: the VIPs whose clients come to this node.
  ///   - reached: the ports at which clients have passed the firewall since the last call.
  mutating func note(
    _ survey: FirewallSurvey?, suspected: Set<UInt16>, served: [String], reached: Set<WatchedPort>, now: Instant
  ) {
    let before: Set<VIPPort> = exchange(&dropped, with: Set(survey?.drops.keys.map(\.self) ?? []))
    // An overruled drop is no longer suspected, and a new one needs a new client.
    let inDoubt: [FirewallSurvey.Target] = (survey?.question.targets ?? []).filter {
      suspected.contains($0.port.port.number) || dropped.contains($0.port) && passedAt[$0.port] != nil
    }
    passedAt = passedAt.filter { port, at in
      now - at < Self.lifetime && inDoubt.contains { $0.port == port }
        && dropped.contains(port) == before.contains(port)
    }
    for target in before == dropped ? watched : []
    where reached.contains(WatchedPort(target.destination, target.port.port)) && inDoubt.contains(target) {
      passedAt[target.port] = now
    }
    watched = Array(inDoubt.filter { served.contains($0.port.vip) }.prefix(Self.maximumCount))
  }
}
