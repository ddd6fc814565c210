// One voter's state of steering, as it tells the other members.

package import Primitives

package struct SteeringReport: Codable, Equatable, Sendable {
  package struct VIP: Codable, Equatable, Sendable {
    /// Clients' packets arrive at this member, because it holds the VIP or shares its route.
    package var steers = false
    /// One bit for each of `voters` to which this member would pass new connections.
    package var targets: UInt16 = 0
    /// Within `RecentCount.window`.
    package var accepted: UInt32 = 0
    package var connections: UInt32 = 0
    /// The connections that reached the balancer in the time of `accepted`. Nil if the two cannot be compared.
    package var completed: UInt32?
    /// A `ShareFault`. It is a number, so that a later version can add values.
    package var fault: UInt8?

    package init() {}
  }

  /// The names stand here once, so that all VIPs fit into one message.
  package var voters: [NodeName] = []
  /// The VIPs that are on every voter, by name.
  package var vips: [String: VIP] = [:]
  package var unreachable: [NodeName] = []
  /// The reason why this member cannot use the tunnel at all.
  package var problem: String?
  package var isThrottled = false
  /// The unlisted addresses from which this member sends the tunnel's packets.
  package var sources: [IPAddress]?

  package init() {}

  package func mask(of members: [NodeName]) -> UInt16 {
    voters.indices.reduce(0) { members.contains(voters[$1]) ? $0 | 1 << $1 : $0 }
  }

  package func targets(of vip: String) -> [NodeName] {
    let mask = vips[vip]?.targets ?? 0
    return voters.indices.filter { mask >> $0 & 1 == 1 }.map { voters[$0] }
  }
}
