// The needs of steering on a voter: the tunnel between members, and interfaces whose packets can be passed on.

package import Control
internal import FirewallRules
internal import Kernel
internal import Primitives

package enum SteeringLook {
  private static let port = SteeringTunnel.port

  /// Nil if this node needs no tunnel. Without one, a BGP VIP with one holder loses only the connections of a handover.
  private static func severity(_ cluster: ElectorConfiguration) -> Finding.Level? {
    guard cluster.isVoter, cluster.vips.contains(where: { $0.handover == .offers }) else { return nil }
    return cluster.vips.contains(where: \.servers.areSteered) ? .failure : .warning
  }

  static func look(_ network: NetworkFacts, _ cluster: ElectorConfiguration) -> [Finding] {
    judge(network, cluster, portIsTaken: ConnectionTable.hasUDPPort(port), hasVXLAN: hasVXLAN)
  }

  /// Nil if the kernel's modules are not listed here, as in a container.
  private static func hasVXLAN() -> Bool? {
    if Files.exists("/sys/module/vxlan") { return true }
    let directory = "/lib/modules/" + (SystemFile.text("/proc/sys/kernel/osrelease") ?? "")
    let lists = ["order", "builtin"].compactMap { SystemFile.text("\(directory)/modules.\($0)") }
    guard lists.count == 2 else { return nil }
    return lists.contains { $0.split(separator: "\n").contains { $0.hasSuffix("/vxlan.ko") } }
  }

  package static func judge(
    _ network: NetworkFacts, _ cluster: ElectorConfiguration, portIsTaken: Bool, hasVXLAN: () -> Bool?
  ) -> [Finding] {
    guard cluster.isVoter else { return [] }
    let vips = cluster.vips.filter { $0.handover == .offers || $0.steering != nil }
    var findings = Set(vips.map(\.interface)).sorted().filter { network[$0]?.usesLRO == true }.map {
      Finding(
        .interfaces, .warning,
        "\($0) uses large receive offload, whose merged packets cannot be passed on to other hosts",
        "ethtool -K \($0) lro off")
    }
    let direct = vips.filter { $0.steering?.hasDirectListeners == true }.flatMap(\.addresses).map(\.address)
    for prefix in network["lo"]?.addresses ?? [] where direct.contains(prefix.address) {
      findings.append(
        Finding(
          .interfaces, .warning,
          "the VIP address \(prefix.address) is on lo, but a member must not have a direct server's setup",
          "ip address del \(prefix) dev lo"))
    }
    guard let level = severity(cluster) else { return findings }
    if network[SteeringTunnel.device]?.link.isUp == true {
      return findings + [Finding(.interfaces, .ok, "the tunnel \(SteeringTunnel.device) is up")]
    }
    if portIsTaken {
      findings.append(
        Finding(
          .interfaces, level, "UDP port \(port) is in use, but the tunnel between members needs it",
          "find its user with `ss -lnup` or `ip -d link show type vxlan`"))
    }
    let isThere = hasVXLAN()
    if isThere != true {
      findings.append(
        Finding(
          .kernel, isThere == nil ? .note : level,
          "the tunnel between members needs the kernel module vxlan, which is \(isThere == nil ? "not loaded" : "missing")",
          "install the kernel's modules, and run `modprobe vxlan` on the host"))
    }
    return findings
  }

  package static func flows(_ cluster: ElectorConfiguration) -> [FirewallFlow] {
    guard let level = severity(cluster), let interface = cluster.interfaces.first, let own = cluster.ownAddresses.first
    else { return [] }
    return cluster.members.filter { $0.name != cluster.node && $0.role == .voter }.flatMap { peer in
      [true, false].map { (isInput: Bool) -> FirewallFlow in
        var packet: FirewallPacket = FirewallPacket(
          hook: isInput ? .input : .output, interface: interface, source: isInput ? peer.address : own,
          destination: isInput ? own : peer.address, transport: .udp(port: port))
        packet.isUnsolicited = true
        return FirewallFlow(
          subject: "the tunnel", what: "the tunnel's packets \(isInput ? "from" : "to") \(peer.name)", packet: packet,
          level: level, way: "from and to the members")
      }
    }
  }
}
