// The interfaces that the configuration names: whether they are there, carry this node's address, and answer for VIPs as
// they should.

package import Control
package import Kernel
package import Primitives

/// What the system says of one interface.
package struct InterfaceFacts: Sendable {
  package var link: NetworkLink
  /// Without those of an agent of ours.
  package var addresses: [AddressPrefix] = []
  /// Those of an agent of ours.
  package var vips: [AddressPrefix] = []
  package var mtu: Int?
  /// IFF_MULTICAST.
  package var takesMulticasts: Bool?
  package var ipv6IsDisabled: Bool?
  /// The larger of all's and its own, as the kernel takes them.
  package var reversePathFilter: Int?
  package var arpIgnore: Int?
  package var arpAnnounce: Int?
  package var usesLRO = false

  package init(link: NetworkLink) { self.link = link }
}

package struct NetworkFacts: Sendable {
  package var interfaces: [InterfaceFacts]

  package init(interfaces: [InterfaceFacts]) { self.interfaces = interfaces }

  subscript(name: String) -> InterfaceFacts? { interfaces.first { $0.link.name == name } }

  var addresses: [IPAddress] { interfaces.flatMap(\.addresses).map(\.address) }

  /// The interface at which other hosts reach this address of the host.
  func uplink(with address: IPAddress) -> String? {
    guard !address.isLoopback else { return nil }
    return interfaces.first { !$0.link.isAddressOnly && $0.addresses.map(\.address).contains(address) }?.link.name
  }

  /// The interfaces but `lo` in whose networks the address is.
  func links(to address: IPAddress) -> [InterfaceFacts] {
    interfaces.filter { $0.link.name != "lo" && $0.addresses.contains { $0.contains(address) } }
  }

  static func look() throws(SystemError) -> NetworkFacts {
    let netlink = try NetlinkConnection()
    let addresses = try netlink.addresses()
    return NetworkFacts(
      interfaces: try netlink.links().sorted { $0.index < $1.index }.map { link in
        var facts = InterfaceFacts(link: link)
        let own = addresses.filter { $0.interface == link.index }
        facts.addresses = own.filter { !$0.isOurs }.map(\.prefix)
        facts.vips = own.filter(\.isOurs).map(\.prefix)
        let device = "/sys/class/net/\(link.name)"
        facts.mtu = SystemFile.number("\(device)/mtu")
        facts.takesMulticasts = SystemFile.hexadecimal("\(device)/flags").map { $0 & 0x1000 != 0 }
        facts.ipv6IsDisabled = SystemFile.number("/proc/sys/net/ipv6/conf/\(link.name)/disable_ipv6").map { $0 != 0 }
        func larger(_ name: String) -> Int? {
          let values = ["all", link.name].compactMap { SystemFile.number("/proc/sys/net/ipv4/conf/\($0)/\(name)") }
          return values.max()
        }
        facts.reversePathFilter = larger("rp_filter")
        facts.arpIgnore = larger("arp_ignore")
        facts.arpAnnounce = larger("arp_announce")
        facts.usesLRO = link.usesLRO()
        return facts
      })
  }
}

/// Small files of /proc and /sys; nil where they are not there.
enum SystemFile {
  static func text(_ path: String) -> String? {
    guard let bytes = try? Files.readIfThere(path, limit: 1 << 20) else { return nil }
    return String(String(decoding: bytes, as: UTF8.self).trimmingEnd { $0 == "\n" || $0 == " " })
  }

  static func number(_ path: String) -> Int? { text(path).flatMap { Int($0) } }

  /// `0x1003`.
  static func hexadecimal(_ path: String) -> Int? { text(path).flatMap { Int($0.dropFirst(2), radix: 16) } }
}

package enum InterfacesLook {
  /// The smallest that takes every datagram whole (and that IPv6 needs).
  private static let smallestMTU = 1280
  /// The only value of arp_ignore with which the kernel keeps silent about a VIP: 3 is about addresses of scope host, and 4 to 7 are
  /// as good as 0.
  private static let neverAnswers = 8

  /// - Parameter agentRuns: VIPs on the interfaces are its business then.
  package static func judge(_ facts: NetworkFacts, _ cluster: ElectorConfiguration, agentRuns: Bool) -> [Finding] {
    var findings: [Finding] = []
    let own = cluster.members.first { $0.name == cluster.node }
    let names = cluster.interfaces + cluster.vips.map(\.interface).filter { !cluster.interfaces.contains($0) }
    var seen: Set<String> = []
    for name in names where seen.insert(name).inserted {
      guard let interface = facts[name] else {
        let known = facts.interfaces.map(\.link.name).joined(separator: ", ")
        findings.append(
          Finding(
            .interfaces, .failure, "interface \(name) does not exist; this machine has \(known)",
            "correct cluster.interface (or the VIP's interface); the name must be the same on every node"))
        continue
      }
      var faults = judgeLink(interface)
      if let path = cluster.interfaces.firstIndex(of: name) {
        faults += judgePath(interface, path, cluster, own)
      }
      faults += judgeAnswers(interface, cluster, facts, agentRuns: agentRuns)
      if faults.isEmpty {
        let addresses = interface.addresses.map(\.description).joined(separator: ", ")
        findings.append(Finding(.interfaces, .ok, "\(name) is up (\(addresses.isEmpty ? "no address" : addresses))"))
      }
      findings += faults
    }
    return findings
  }

  private static func judgeLink(_ interface: InterfaceFacts) -> [Finding] {
    let name = interface.link.name
    guard interface.link.isUp else {
      return [Finding(.interfaces, .failure, "\(name) is down", "ip link set \(name) up")]
    }
    guard interface.link.hasCarrier else {
      return [
        Finding(
          .interfaces, .failure, "\(name) has no carrier", "check the cable, the switch's port, or the virtual switch"
        )
      ]
    }
    var faults: [Finding] = []
    if let mtu = interface.mtu, mtu < smallestMTU {
      faults.append(
        Finding(
          .interfaces, .failure, "\(name) has an MTU of \(mtu): heartbeats need at least \(smallestMTU)",
          "ip link set \(name) mtu 1500"))
    }
    return faults
  }

  private static func judgePath(
    _ interface: InterfaceFacts, _ path: Int, _ cluster: ElectorConfiguration, _ own: MemberConfiguration?
  ) -> [Finding] {
    let name = interface.link.name
    var faults: [Finding] = []
    if let own, path < own.addresses.count, !interface.addresses.contains(where: { $0.address == own.addresses[path] })
    {
      let present = interface.addresses.map(\.description).joined(separator: ", ")
      faults.append(
        Finding(
          .interfaces, .failure,
          "\(name) does not have the address \(own.addresses[path]) of member \(own.name) "
            + "(the interface has \(present.isEmpty ? "none" : present))",
          "add that address to \(name), correct cluster.members, or select the right member with --node"))
    }
    if cluster.transport == .multicast, interface.takesMulticasts == false {
      faults.append(
        Finding(
          .interfaces, .failure, "\(name) has multicast disabled",
          "run `ip link set \(name) multicast on`, or set `cluster.transport: unicast`"))
    }
    let family = own.flatMap { path < $0.addresses.count ? $0.addresses[path].family : nil }
    if family == .v6, interface.ipv6IsDisabled == true {
      faults.append(ipv6Disabled(name, "heartbeats cannot be sent from this member's IPv6 address"))
    }
    if cluster.transport != .multicast, cluster.vips.contains(where: { $0.announcement != .arp }) { return faults }
    for member in cluster.members where member.name != cluster.node && path < member.addresses.count {
      let address = member.addresses[path]
      guard !interface.addresses.isEmpty, !interface.addresses.contains(where: { $0.contains(address) }) else {
        continue
      }
      faults.append(
        Finding(
          .interfaces, cluster.transport == .multicast ? .warning : .note,
          "\(member.name)'s address \(address) is outside the subnets of \(name): multicast does not cross routers",
          "correct the address or the interface, or set cluster.transport: unicast"))
    }
    return faults
  }

  private static func judgeAnswers(
    _ interface: InterfaceFacts, _ cluster: ElectorConfiguration, _ facts: NetworkFacts, agentRuns: Bool
  ) -> [Finding] {
    let name = interface.link.name
    let vips = cluster.vips.filter { $0.interface == name }
    let onLink = vips.filter { $0.announcement != .bgp }
    var faults: [Finding] = []
    let addresses = vips.flatMap(\.addresses)
    if interface.ipv6IsDisabled == true, let first = addresses.first(where: { $0.address.family == .v6 }) {
      faults.append(ipv6Disabled(name, "the VIP address \(first) cannot be added"))
    }
    if !onLink.isEmpty, interface.link.hardwareAddress == 0 {
      faults.append(
        Finding(
          .interfaces, .warning, "\(name) has no hardware address: VIPs cannot be announced on it",
          "put VIPs on an Ethernet interface"))
    }
    if addresses.contains(where: { $0.address.family == .v4 }), interface.arpIgnore == neverAnswers {
      faults.append(
        Finding(
          .interfaces, .failure, "arp_ignore is \(neverAnswers) on \(name): it answers no ARP requests, even for VIPs",
          "sysctl -w net.ipv4.conf.all.arp_ignore=0 net.ipv4.conf.\(name).arp_ignore=0 (1 and 2 are fine too)"))
    }
    if !agentRuns {
      let present = Set(facts.interfaces.flatMap { $0.addresses.map(\.address) })
      for vip in vips {
        for prefix in vip.addresses where present.contains(prefix.address) {
          faults.append(
            Finding(
              .interfaces, .warning,
              "the address \(prefix.address) of VIP \(vip.name) is on this machine already, but Afloat did not add it",
              "remove it from the system's network configuration (unless keepalived manages it and cluster.adopt is set): "
                + "Afloat adds it on the elected holder"
            ))
        }
      }
    }
    return faults + judgeTwins(interface, onLink, facts)
  }

  /// Two interfaces in one network both answer for all addresses of the machine, and packets may leave by either.
  private static func judgeTwins(
    _ interface: InterfaceFacts, _ vips: [VIPConfiguration], _ facts: NetworkFacts
  ) -> [Finding] {
    let name = interface.link.name
    let twins = facts.interfaces.filter { other in
      other.link.name != name && other.link.isUp
        && other.addresses.contains { prefix in
          prefix.address.family == .v4 && interface.addresses.contains { $0.contains(prefix.address) }
        }
    }
    guard let twin = twins.first?.link.name else { return [] }
    var faults: [Finding] = []
    if !vips.isEmpty, interface.arpIgnore == 0 || interface.arpAnnounce ?? 0 < 2 {
      faults.append(
        Finding(
          .interfaces, .warning,
          "\(name) and \(twin) are in the same network and both answer ARP for a VIP: "
            + "clients may learn the wrong hardware address",
          "sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2"))
    }
    if interface.reversePathFilter == 1 {
      faults.append(
        Finding(
          .interfaces, .warning,
          "rp_filter is strict on \(name), and \(twin) is in the same network: "
            + "a packet is dropped if it arrives on one interface and the reply would leave by the other",
          "sysctl -w net.ipv4.conf.all.rp_filter=2 net.ipv4.conf.\(name).rp_filter=2"))
    }
    return faults
  }

  private static func ipv6Disabled(_ name: String, _ consequence: String) -> Finding {
    Finding(
      .interfaces, .failure, "IPv6 is disabled on \(name): \(consequence)",
      "sysctl -w net.ipv6.conf.\(name).disable_ipv6=0")
  }
}
