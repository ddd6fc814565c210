// The fence of a quorum VIP knows packets by their address. NAT and policy-based IPsec hide that address from it, so `check`,
// `doctor` and the status name such traffic. For the same reason, `profile: vm-fast` cannot keep connections through NAT.

internal import Kernel
package import Primitives

package struct UnfencedTraffic: Equatable, Sendable {
  package struct VIP: Equatable, Sendable {
    let name: String
    let interface: String
    let addresses: [IPAddress]
    /// Otherwise it relies on `profile: vm-fast`.
    let hasQuorum: Bool

    package init(_ name: String, on interface: String, _ addresses: [IPAddress], hasQuorum: Bool) {
      (self.name, self.interface, self.addresses, self.hasQuorum) = (name, interface, addresses, hasQuorum)
    }
  }

  /// Further ports and interfaces of NAT rules, and further VIPs, are not tried.
  private static let maximumInterfaceCount: Int = 4
  private static let maximumPortCount: Int = 16
  private static let maximumVIPCount: Int = 16
  private static let netlinkProtocolOfIPsec: Substring = "6"

  package private(set) var warnings: [String] = []
  package private(set) var profileWarnings: [String] = []

  /// `policies` is the output of `ip xfrm policy list`.
  package init(_ vips: [VIP], firewall: Firewall, policies: String) {
    let rules: [FirewallRule] = firewall.chains.values.flatMap(\.rules).filter { $0.verdict == .translate }
    let (ports, encrypted): ([UInt16], [AddressPrefix]) = (Self.ports(of: rules), Self.sources(in: policies))
    let interfaces: [String] = Self.interfaces(of: rules)
    let ordered: [VIP] = vips.filter(\.hasQuorum) + vips.filter { !$0.hasQuorum }
    for vip in ordered.prefix(Self.maximumVIPCount) {
      let isTranslated: Bool = ([vip.interface] + interfaces).contains { interface in
        ports.contains { Self.isTranslated($0, at: vip, on: interface, by: firewall) }
      }
      guard vip.hasQuorum else {
        if isTranslated {
          profileWarnings.append(
            "a NAT rule forwards a port of VIP \(vip.name), so a short pause of its holder breaks those connections "
              + "(replace profile vm-fast with vm)")
        }
        continue
      }
      let risk: String = "so that traffic is not fenced, and a hung holder can serve it beside its successor"
      if isTranslated {
        warnings.append(
          "a NAT rule forwards a port of quorum VIP \(vip.name), \(risk) (run the program in the host's network)")
      }
      if vip.addresses.contains(where: { address in encrypted.contains { $0.contains(address) } }) {
        warnings.append("an IPsec policy covers quorum VIP \(vip.name), \(risk) (end the tunnel in an xfrm interface)")
      }
    }
  }

  /// Reads this host's rules and policies, which blocks.
  package init(onThisHost vips: [VIP]) {
    self.init(
      vips, firewall: Firewall(vips.isEmpty ? [] : HostFirewall().chains),
      policies: vips.isEmpty ? "" : Self.readPolicies())
  }

  /// Blocks. A request would load a kernel module on a host without IPsec, so the table of netlink sockets is read first.
  package static func readPolicies() -> String {
    let table: String = String(decoding: (try? Files.read("/proc/net/netlink")) ?? [], as: UTF8.self)
    let isLoaded: Bool = table.split(separator: "\n").contains {
      $0.split(separator: " ").dropFirst().first == netlinkProtocolOfIPsec
    }
    return isLoaded ? HostFirewall.ask("ip", ["xfrm", "policy", "list"]) ?? "" : ""
  }

  /// One port of each NAT rule. A rule that names none takes every port.
  private static func ports(of rules: [FirewallRule]) -> [UInt16] {
    let ports: [UInt16] = rules.map { rule in
      for case .destinationPort(let ranges) in rule.conditions { return ranges.first?.lowerBound ?? 1 }
      return 1
    }
    return Array(Set(ports).sorted().prefix(maximumPortCount))
  }

  /// A rule may apply only to the clients behind a bridge or in a VRF.
  private static func interfaces(of rules: [FirewallRule]) -> [String] {
    var found: Set<String> = []
    for case .interface(.input, let names) in rules.flatMap(\.conditions) { found.formUnion(names) }
    return Array(found.sorted().prefix(maximumInterfaceCount))
  }

  private static func isTranslated(_ port: UInt16, at vip: VIP, on interface: String, by firewall: Firewall) -> Bool {
    vip.addresses.contains { address in
      [FirewallPacket.Transport.tcp(port: port), .udp(port: port)].contains {
        firewall.mayTranslate(
          FirewallPacket(hook: .input, interface: interface, source: nil, destination: address, transport: $0))
      }
    }
  }

  /// The sources of outgoing policies that encrypt, and belong to no xfrm interface.
  private static func sources(in policies: String) -> [AddressPrefix] {
    ("\n" + policies).split(separator: "\nsrc ").compactMap { (policy: Substring) -> AddressPrefix? in
      let words: [Substring] = policy.split(whereSeparator: \.isWhitespace)
      guard words.contains("out"), words.contains("tmpl"), !words.contains("if_id") else { return nil }
      return words.first.flatMap { AddressPrefix(String($0)) }
    }
  }
}
