// The checks by which members are compared for a VIP. Heartbeats carry these bits, so a bit never changes its meaning.

package struct Checks: OptionSet, Hashable, Codable, Sendable {
  package let rawValue: UInt32

  package init(rawValue: UInt32) { self.rawValue = rawValue }

  /// By its place in the VIP's `requires`. The eighth and all later ones share a bit.
  package static func requirement(_ index: Int) -> Checks { Checks(rawValue: 1 << UInt32(min(index, 7))) }
  /// Every other reason for which the agent calls its node ineligible.
  package static let readiness: Checks = Checks(rawValue: 1 << 8)
  package static let link: Checks = Checks(rawValue: 1 << 9)
  package static func route(_ family: IPAddress.Family) -> Checks {
    Checks(rawValue: family == .v4 ? 1 << 10 : 1 << 11)
  }
  package static func gateway(_ family: IPAddress.Family) -> Checks {
    Checks(rawValue: family == .v4 ? 1 << 12 : 1 << 13)
  }
  package static let ports: Checks = Checks(rawValue: 1 << 14)
  package static let pools: Checks = Checks(rawValue: 1 << 15)
  package static let listeners: Checks = Checks(rawValue: 1 << 16)
  package static let files: Checks = Checks(rawValue: 1 << 17)
  package static let certificates: Checks = Checks(rawValue: 1 << 18)
  /// Its tunnel, its heartbeats or its handshakes fail, so it should serve no share.
  package static let steering: Checks = Checks(rawValue: 1 << 19)
  /// The implied requirement of BGP VIPs.
  package static let bgp: Checks = Checks(rawValue: 1 << 20)
  /// It has a BGP session in some family of the VIP.
  package static let sessions: Checks = Checks(rawValue: 1 << 21)
  /// Its link is dead or its default route is gone. This check needs no probes, and is faster than those of `paths`.
  package static let uplink: Checks = Checks(rawValue: 1 << 22)
  /// Its time of day differs from the majority's. This ranks a standby last, but no member beats it for that.
  package static let clock: Checks = Checks(rawValue: 1 << 23)
  /// It has just started, and does not know the majority's time yet. This only delays a failback.
  package static let clockPending: Checks = Checks(rawValue: 1 << 24)
  /// Its clients' handshakes fail. A member without clients passes, unless it lacks one of their programs.
  package static let clients: Checks = Checks(rawValue: 1 << 25)
  /// Its firewall drops all input. A member passes while it hears another one, and after that until it has read its rules again.
  package static let input: Checks = Checks(rawValue: 1 << 26)

  package static var requirements: Checks { Checks(rawValue: 0xff).union(.readiness).union(.bgp) }
  package static var access: Checks { ports.union(.clients) }
  package static var gateways: Checks { gateway(.v4).union(gateway(.v6)) }
  package static var paths: Checks { link.union(route(.v4)).union(route(.v6)).union(gateways) }
}
