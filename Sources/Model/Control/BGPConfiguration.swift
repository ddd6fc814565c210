// The section `bgp`: the host's routing daemon, which announces the VIPs with `reach: bgp`.

package import Primitives

package struct BGPConfiguration: Codable, Hashable, Sendable {
  package enum Daemon: String, Codable, Sendable { case bird, frr }

  package var daemon: Daemon
  /// BIRD's protocol names, or FRR's neighbours. Empty: all BGP sessions of the daemon.
  package var sessions: [String] = []
  /// The daemon's control socket. Nil: its usual place.
  package var socket: String?

  package init(daemon: Daemon) { self.daemon = daemon }
}

extension VIPConfiguration {
  /// The addresses as the interface has them. FRR would prefer the connected route of a /32 to ours, and then export nothing.
  package var assignedAddresses: [AddressPrefix] {
    guard bgp == .frr else { return addresses }
    return addresses.compactMap { AddressPrefix(address: $0.address, length: $0.address.bitCount - 1) }
  }
}

/// The daemon exports the routes through one tun device. The fuse alone keeps that device open, and the kernel kills the fuse when
/// the elector's pulses stop. So a frozen node loses its routes, even though its daemon runs on.
package enum RouteFuse {
  package static let device = "afloat0"
  /// A routing table with a copy of each route. In the main table, FRR 10 prefers the address's own `local` route to ours.
  package static let table: UInt32 = 7079
  package static let shortestTimeout = TimeSpan.seconds(1)
  package static let pulseInterval = TimeSpan.milliseconds(100)
  /// The elector sends pulses through the device itself. No IP packet begins like this, so no routed packet counts as one.
  private static let mark = Array("\0afloat pulse\0".utf8)

  package static func pulse(detectionTime: TimeSpan) -> [UInt8] {
    let timeout = UInt32(clamping: max(shortestTimeout, detectionTime * 4).milliseconds)
    return mark + withUnsafeBytes(of: timeout.bigEndian, Array.init)
  }

  /// The time until the next pulse is overdue. Nil for any other packet.
  package static func timeout(in packet: ArraySlice<UInt8>) -> TimeSpan? {
    guard packet.count == mark.count + 4, packet.starts(with: mark) else { return nil }
    return max(shortestTimeout, .milliseconds(packet.suffix(4).reduce(0) { $0 << 8 | Int64($1) }))
  }
}
