// A server of direct listeners: it must accept packets for the VIPs, and never claim a VIP by ARP.

internal import Control
internal import FirewallRules
internal import Kernel
package import Primitives
internal import Settings

package enum DirectLook {
  private static let remedy = "run `afloat direct setup` on a member, and run the script that it prints on this server"

  static func listeners(of file: Configuration, servedAt own: [IPAddress], labels: [String]) -> [DirectListener] {
    let pools = file.pools.filter { pool in
      pool.servers.contains { own.contains($0.endpoint.address) } || labels.contains { $0 == pool.labelled?.label }
    }.map(\.name)
    return file.directListeners(using: pools)
  }

  static func look(_ network: NetworkFacts, _ served: [DirectListener]) -> [Finding] {
    let rules = FirewallLook.read()
    let firewall: Firewall = Firewall(rules.chains)
    let needed: [FirewallFlow] = flows(served) { network.links(to: $0).first?.link.name }
    return judge(network, vips: served.flatMap(\.bind).map(\.endpoint.address), hostScoped: hostScoped())
      + rules.findings
      + FirewallLook.managed(firewall.findings(about: needed), needed.map(\.packet), firewall, HostFirewall.ask)
  }

  /// For a voter that is a server itself.
  static func bootOrder(_ served: [DirectListener]) -> [Finding] {
    if served.isEmpty { return [] }
    let names = served.map(\.name).shortList
    return [
      Finding(
        .listeners, .note, "this host's server for direct listener \(names) can bind the VIP only while the agent runs",
        "make sure that the server's unit has After=afloat.service")
    ]
  }

  /// For a voter, which passes the packets on before its firewall sees them.
  static func bypass(_ listeners: [DirectListener]) -> [Finding] {
    if listeners.isEmpty { return [] }
    let names: String = listeners.map(\.name).shortList
    return [
      Finding(
        .listeners, .note, "this host's firewall does not see the packets that direct listener \(names) passes on",
        "filter the clients on the servers")
    ]
  }

  /// For a voter. Packets from these bridges pass neither `lo` nor the VIP's interface, so nothing directs them.
  package static func guests(_ network: NetworkFacts, listeners: [String]) -> [Finding] {
    let prefixes: [String] = ["docker", "podman", "cni", "lxcbr", "lxdbr", "incusbr", "virbr"]
    let bridges: [String] = network.interfaces.map(\.link.name).filter { name in
      prefixes.contains { name.hasPrefix($0) }
    }
    if listeners.isEmpty || bridges.isEmpty { return [] }
    return [
      Finding(
        .listeners, .warning,
        "guests on \(bridges.shortList) reach this host instead of direct listener \(listeners.shortList) while it has the VIP",
        "if they use that listener, give them the host's network or the servers' own addresses")
    ]
  }

  /// The IPv4 addresses of scope host; nil if they cannot be read.
  static func hostScoped() -> [IPAddress]? {
    HostFirewall.ask("ip", ["-o", "-4", "address", "show", "scope", "host"])?.split { " /".contains($0) }
      .compactMap { IPAddress(String($0)) }
  }

  /// Without `vips`, each address on `lo` that is in another interface's network counts as a probable VIP.
  package static func judge(_ network: NetworkFacts, vips: [IPAddress]?, hostScoped: [IPAddress]?) -> [Finding] {
    let probable = (network["lo"]?.addresses ?? []).map(\.address).filter { !network.links(to: $0).isEmpty }
    var seen: Set<IPAddress> = []
    return (vips ?? probable).filter { seen.insert($0).inserted }.map { vip in
      var finding = judge(vip, network, isHostScoped: hostScoped?.contains(vip))
      if vips == nil, finding.level > .ok {
        finding.level = min(finding.level, .warning)
        finding.remedy = finding.remedy.map { "if it is the VIP of a direct listener, " + $0 }
      }
      return finding
    }
  }

  private static func judge(_ vip: IPAddress, _ network: NetworkFacts, isHostScoped: Bool?) -> Finding {
    func failure(_ message: String, _ remedy: String = remedy) -> Finding {
      Finding(.interfaces, .failure, message, remedy)
    }
    let owners = network.interfaces.filter { $0.addresses.contains { $0.address == vip } }
    guard let owner = owners.first?.link.name else {
      return failure("this server lacks the VIP address \(vip), so it drops its clients' packets")
    }
    if let wide = network["lo"]?.addresses.first(where: { $0.address == vip && $0.length < vip.bytes.count * 8 }) {
      return failure("\(wide) on lo hides that whole network from this server", "remove it; then \(remedy)")
    }
    // A dummy interface may have the VIP in the place of lo. With BGP, the VIP is in no interface's network.
    let near = network.links(to: vip).filter { $0.addresses.contains { $0.address != vip && $0.contains(vip) } }
    for link in near.isEmpty ? network.interfaces.filter({ $0.link.isUplink && $0.link.name != "lo" }) : near {
      let name = link.link.name
      if link.addresses.contains(where: { $0.address == vip }) {
        return failure(
          "\(vip) is on \(name), so this server competes with the VIP's holder", "remove it; then \(remedy)")
      }
      guard vip.family == .v4 else { continue }
      let (ignore, announce) = (link.arpIgnore ?? 0, link.arpAnnounce ?? 0)
      if ![1, 2, 3, 8].contains(ignore) {
        return failure("arp_ignore is \(ignore) on \(name), so this server responds to ARP requests for \(vip)")
      }
      if announce != 2 {
        return failure("arp_announce is \(announce) on \(name), so this server's ARP requests claim \(vip)")
      }
      guard ignore == 3 else { continue }
      guard let isHostScoped else {
        return Finding(.interfaces, .warning, "the scope of \(vip) could not be read", "install iproute2")
      }
      if !isHostScoped { return failure("\(vip) lacks scope host, so this server responds to ARP requests for it") }
    }
    return Finding(.interfaces, .ok, "\(vip) is on \(owner), and this server does not announce it")
  }

  static func flows(_ served: [DirectListener], interface: (IPAddress) -> String?) -> [FirewallFlow] {
    served.flatMap { listener in
      listener.bind.compactMap { bind in
        interface(bind.endpoint.address).map {
          FirewallFlow(
            "the clients of listener \(listener.name)", TransportPort(bind.endpoint.port, isUDP: bind.isUDP),
            at: bind.endpoint.address, on: $0, level: .failure, way: "to \(bind.endpoint.address)")
        }
      }
    }
  }
}
