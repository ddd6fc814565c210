// Watches suspected ports for clients behind this host's firewall. One client overrules the rules and the peers' probes.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

struct PassedPorts {
  private struct Place: Hashable {
    let address: IPAddress
    let isUDP: Bool
  }

  /// Further ports are not watched.
  private static let maximumCount: Int = 16
  private static let lifetime: TimeSpan = .seconds(300)

  private var watchers: [Place: SYNWatcher] = [:]
  private var passedAt: [VIPPort: Instant] = [:]
  private var dropped: Set<VIPPort> = []

  var ports: [VIPPort: Instant].Keys { passedAt.keys }

  /// - Parameters:
  ///   - served: the VIPs whose clients come to this node.
  ///   - members: their packets are no clients.
  mutating func note(
    _ survey: FirewallSurvey?, suspected: Set<UInt16>, served: [String], members: [IPAddress], now: Instant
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
    let watched: [FirewallSurvey.Target] = Array(
      inDoubt.filter { served.contains($0.port.vip) }.prefix(Self.maximumCount))
    let earlier: [Place: SYNWatcher] = before == dropped ? watchers : [:]
    watchers = [:]
    for (place, targets) in Dictionary(
      grouping: watched, by: { Place(address: $0.destination, isUDP: $0.port.port.isUDP) })
    {
      watchers[place] =
        earlier[place] ?? (try? place.isUDP ? SYNWatcher(ofDatagramsAt: place.address) : SYNWatcher(at: place.address))
      let reached: Set<UInt16> = Set(
        (watchers[place]?.attempts() ?? []).filter { $0.source != place.address && !members.contains($0.source) }.map(
          \.port))
      for target in targets where reached.contains(target.port.port.number) { passedAt[target.port] = now }
    }
  }
}
