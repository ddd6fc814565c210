// A VIP without listeners names no ports. So its holder notes the TCP ports at which clients reach the user's own programs there.
// A name server must serve TCP too, so its UDP clients count as well.

internal import AgentKit
internal import Primitives

struct ServedPorts: Sendable {
  /// Only the lowest ports count.
  private static let maximumCount: Int = 8
  private static let lifetime: TimeSpan = .seconds(3_600)
  /// Firewalls often limit the rate of SSH, so probes would lock the members out.
  private static let ssh: UInt16 = 22
  static let dns: UInt16 = 53

  var listening: Set<UInt16> = []
  /// The time of the last client.
  private(set) var acceptedAt: [Endpoint: Instant] = [:]
  /// Clients have reached these while probes failed, so their firewall admits only certain sources.
  private(set) var restricted: Set<Endpoint> = []
  private var firstClientInDoubt: [Endpoint: Instant] = [:]
  /// Datagrams do not clear these ports, whose TCP clients may be shut out.
  private var usedByTCP: Set<Endpoint> = []

  /// The first two sets have the clients' targets since the last call, and `suspected` the ports that probes do not reach here.
  mutating func note(byTCP: Set<Endpoint>, byUDP: Set<Endpoint>, suspected: Set<UInt16>, now: Instant) {
    firstClientInDoubt = firstClientInDoubt.filter { suspected.contains($0.key.port) }
    for target in byTCP.union(byUDP) where target.port != Self.ssh && listening.contains(target.port) {
      acceptedAt[target] = now
      if suspected.contains(target.port), byTCP.contains(target) || !usedByTCP.contains(target) {
        firstClientInDoubt[target] = firstClientInDoubt[target] ?? now
      }
    }
    // After a repair, too, clients pass before the next probe does.
    restricted.formUnion(firstClientInDoubt.filter { now - $0.value > ListenerProbe.firstVerdict }.keys)
    let kept: [Endpoint] = acceptedAt.filter { listening.contains($0.key.port) && now - $0.value < Self.lifetime }.keys
      .sorted { ($0.port, $0.address) < ($1.port, $1.address) }
    acceptedAt = acceptedAt.filter { kept.prefix(Self.maximumCount).contains($0.key) }
    restricted.formIntersection(acceptedAt.keys)
    usedByTCP = usedByTCP.union(byTCP).intersection(acceptedAt.keys)
  }

  /// The failed probes of these ports are no fault.
  var overruled: Set<UInt16> { Set(firstClientInDoubt.keys.map(\.port)) }
}
