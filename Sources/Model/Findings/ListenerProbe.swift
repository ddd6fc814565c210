// Members probe each other's listeners, so that a standby behind a closed firewall is found before a failover.

package import Primitives

/// One member's result for one port at another member's own address, or at a VIP that the other holds.
package struct ListenerProbe: Codable, Hashable, Sendable {
  /// A round probes only the first members and the lowest ports.
  package static let maximumMemberCount = 8
  package static let maximumPortCount = 16
  /// Of one holder's VIPs.
  package static let maximumAddressCount = 2
  package static let interval = TimeSpan.seconds(3)
  /// Rounds are this far apart while nothing changes, so they trip no rate limit.
  package static let usualInterval: TimeSpan = .seconds(20)
  package static let timeout = TimeSpan.seconds(2)
  /// A member that has just started is probed, and has probed the others, within this time.
  package static let firstVerdict = TimeSpan.seconds(7)

  package var member: NodeName
  package var port: UInt16
  package var isOpen: Bool
  /// Nil at the member's own address.
  package var vip: IPAddress?
  /// No response to ARP came for the VIP, although the member responds in the same network.
  package var isUnresolved: Bool?

  package init(member: NodeName, port: UInt16, isOpen: Bool, vip: IPAddress? = nil) {
    self.vip = vip
    self.member = member
    self.port = port
    self.isOpen = isOpen
  }

  package static func cause(_ ports: Set<UInt16>) -> String {
    "its peers cannot reach TCP port \(ports.sorted().map(String.init).shortList)"
  }

  /// Ports that nobody reaches on one member, and somebody on another. A firewall may admit only the VIP or only certain clients,
  /// and then hides the port on all members alike. So a VIP's port counts only if a probe has `reached` it before.
  package static func closed(among probes: [ListenerProbe], reached before: Set<Endpoint> = []) -> [ListenerProbe] {
    let open = probes.filter(\.isOpen)
    return probes.filter { probe in
      let reached = open.filter { $0.port == probe.port }
      let there = reached.filter { $0.member == probe.member }
      if let vip = probe.vip {
        return before.contains(Endpoint(address: vip, port: probe.port)) && !there.contains { $0.vip == vip }
      }
      return there.isEmpty && reached.contains { $0.vip == nil }
    }
  }
}
