// The three properties in which VIPs differ. The keys `reach`, `serve` and `quorum` and the direct listeners decide them here alone.

extension VIPConfiguration {
  /// The way in which clients find the VIP.
  package enum Announcement: Sendable { case arp, bgp, cloud }

  /// The members that serve the VIP's clients.
  package enum Servers: Sendable {
    case holder
    /// Only the holder, while a majority grants it a lease.
    case leaseHolder
    /// A cloud moves addresses slowly, so every voter serves the traffic that reaches it.
    case standbys
    case all
    /// Some servers of its direct listeners are members.
    case directMembers

    /// Every voter has the addresses behind its gate, and accepts packets from the tunnel.
    package var areSteered: Bool { self == .all || self == .directMembers }
  }

  /// The fate of open connections in a planned handover.
  package enum Handover: Sendable {
    /// The next holder forwards their segments on the link.
    case forwards
    /// Members find a connection's owner through the tunnel.
    case offers
    /// A cloud's load balancer leaves them with their member.
    case leaves
    case resets
  }

  package var announcement: Announcement { reach != nil ? .cloud : bgp != nil ? .bgp : .arp }

  package var servers: Servers {
    if steering?.servesAll == true { return .all }
    if steering?.hasDirectMembers == true { return .directMembers }
    return lease != nil ? .leaseHolder : reach != nil ? .standbys : .holder
  }

  package var handover: Handover {
    switch servers {
    case .holder: announcement == .bgp ? .offers : .forwards
    case .leaseHolder: .resets
    case .standbys: reach?.probePort == nil ? .resets : .leaves
    case .all, .directMembers: .offers
    }
  }

  package var standbysServe: Bool { servers.areSteered || servers == .standbys }

  /// A member goes on serving its clients as a standby.
  package var outlastsHolding: Bool { servers.areSteered || handover == .leaves }
}

extension [VIPConfiguration] {
  package func with(_ announcement: Element.Announcement) -> Self { filter { $0.announcement == announcement } }
  package func with(_ servers: Element.Servers) -> Self { filter { $0.servers == servers } }
  package func with(_ handover: Element.Handover) -> Self { filter { $0.handover == handover } }
}
