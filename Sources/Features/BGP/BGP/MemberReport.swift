// One member's state of BGP, as it tells the others.

package import Primitives

package struct MemberReport: Codable, Equatable, Sendable {
  package enum Export: String, Codable, Sendable {
    /// The holder waits for the daemon.
    case pending
    case announced
    /// One of the sessions lacks the route.
    case partial
    case missing
    /// A member that is not the holder announces an address.
    case stray
    /// A standby whose daemon did not export the route during its last tenure.
    case failed
  }

  /// Each list of addresses leaves further ones out.
  package static let maximumAddressCount = 16

  package var sessions: [Session] = []
  /// By VIP. A sound standby has no entry.
  package var exports: [String: Export] = [:]
  /// The VIPs for each cause, so that the causes of many VIPs fit into one message.
  package var problems: [String: [String]] = [:]
  package var leak: AddressPrefix?
  /// The unlisted addresses from which this member may send the tunnel's packets.
  package var tunnelSources: [IPAddress]?
  /// See `ProbeTracker`.
  package var reached: [IPAddress]?
  package var unreached: [IPAddress]?
  package var neverReached: [IPAddress]?

  package init() {}

  package func problem(of vip: String) -> String? { problems.first { $0.value.contains(vip) }?.key }
}
