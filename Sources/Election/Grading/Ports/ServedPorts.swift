// A VIP without listeners may name no ports. So its holder notes the TCP ports at which clients reach the user's own programs there.
// A name server must serve TCP too, so its UDP clients count as well.

package import Primitives

package struct ServedPorts: Sendable {
  /// Only the lowest ports count.
  private static let maximumCount: Int = 8
  private static let lifetime: TimeSpan = .seconds(3_600)
  /// A port that no requirement names needs so many clients, a second apart, so that a scan does not make it count.
  private static let clientsNeeded: Int = 3
  /// Firewalls often limit the rate of SSH, so probes would lock the members out.
  package static let ssh: UInt16 = 22
  package static let dns: UInt16 = 53

  package var listening: Set<UInt16> = []
  private var clients: [Endpoint: (count: Int, at: Instant)] = [:]

  package init() {}

  /// The time of the last client.
  package var acceptedAt: [Endpoint: Instant] {
    let counted = clients.filter { $0.value.count >= Self.clientsNeeded }
    let kept = counted.sorted { ($0.key.port, $0.key.address) < ($1.key.port, $1.key.address) }.prefix(
      Self.maximumCount)
    return Dictionary(uniqueKeysWithValues: kept.map { ($0.key, $0.value.at) })
  }

  /// `targets` are those of the clients since the last call. An address with `named` ports counts only those.
  package mutating func note(_ targets: Set<Endpoint>, named: [IPAddress: Set<UInt16>], now: Instant) {
    for target in targets where now - (clients[target]?.at ?? now - Self.lifetime) >= .seconds(1) {
      let isNamed: Bool = named[target.address]?.contains(target.port) == true
      clients[target] = (isNamed ? Self.clientsNeeded : min((clients[target]?.count ?? 0) + 1, Self.clientsNeeded), now)
    }
    clients = clients.filter { target, seen in
      target.port != Self.ssh && listening.contains(target.port) && now - seen.at < Self.lifetime
        && named[target.address]?.contains(target.port) != false
    }
  }
}
