// The one table of what each sign of a blocked port may do. Clients prove a fault. Rules and probes are only hints, because a healthy
// host can look the same. A member's own state, such as its link or its requirements, always acts and is not listed here.

package enum Evidence: CaseIterable, Sendable {
  /// Three clients of networks that were served before fail to connect, and no new client is served.
  case loss
  /// The same with fewer clients, who were served themselves.
  case smallLoss
  /// Every member's rules drop the clients that were served before.
  case shutOutClients
  /// The VIP has never served the like of these failing clients. Their hint is a sure drop, while no other port has clients.
  case failingStrangers
  /// The member's rules surely drop a port that clients use.
  case droppedPort
  /// The same for a direct listener, or for a UDP port at which datagrams arrive, where no handshake could confirm it.
  case droppedUnwatchedPort
  case droppedUnusedPort
  case failedProbe

  package struct Situation: Sendable {
    package var isHolder: Bool
    /// Rules or probes call the clients' whole port blocked on this member.
    package var hasHint: Bool
    /// A move ends connections, as for a quorum VIP, a service or a cloud VIP.
    package var isCostly: Bool

    package init(isHolder: Bool, hasHint: Bool = false, isCostly: Bool = false) {
      (self.isHolder, self.hasHint, self.isCostly) = (isHolder, hasHint, isCostly)
    }
  }

  package enum Status: Comparable, Sendable { case warning, degraded, critical }

  package struct Authority: Equatable, Sendable {
    /// A holder hands over, and a standby ranks last.
    package let acts: Bool
    /// From `degraded` on, a drain to this member is refused too.
    package let status: Status
  }

  package func authority(in situation: Situation) -> Authority {
    switch self {
    // Handshakes can be forged, so a costly move needs a second witness.
    case .loss:
      Authority(acts: !situation.isCostly || situation.hasHint, status: situation.isHolder ? .critical : .degraded)
    case .smallLoss: Authority(acts: situation.hasHint, status: .degraded)
    case .shutOutClients: Authority(acts: false, status: .degraded)
    case .droppedPort: Authority(acts: !situation.isHolder, status: .degraded)
    case .droppedUnwatchedPort: Authority(acts: true, status: .degraded)
    case .failingStrangers: Authority(acts: situation.hasHint, status: .warning)
    case .droppedUnusedPort, .failedProbe: Authority(acts: false, status: .warning)
    }
  }
}
