// The way between servers and the core: this host's firewall on a core member, and each member's fault on a server.

package import APIModel
package import Control
package import FirewallRules
package import Primitives

package enum ZoneLook {
  /// Silent servers are tried by their addresses. Another member's address stands in for the rest, which gives only a hint.
  package static func judge(_ firewall: Firewall, _ cluster: ElectorConfiguration, port: UInt16, silent: [IPAddress])
    -> [Finding]
  {
    guard let own = cluster.members.first(where: { $0.name == cluster.node })?.address,
      let interface = cluster.interfaces.first
    else { return [] }
    let standIn = cluster.members.first { $0.name != cluster.node }?.address ?? own
    for source in silent.filter({ $0.family == own.family }) + [standIn] {
      let packet: FirewallPacket = FirewallPacket(
        hook: .input, interface: interface, source: source, destination: own, transport: .tcp(port: port))
      let fate = firewall.fate(of: packet)
      guard let rule = fate.drops.first else { continue }
      let isSure = !fate.mayPass && source != standIn
      var finding: Finding = Finding(
        .firewall, isSure ? .failure : .note,
        "\(rule) \(isSure ? "drops" : "may drop") connections from servers to TCP port \(port) (checked for \(source))",
        "allow TCP port \(port) from the zone's servers")
      finding.closed = [packet]
      return [finding]
    }
    return []
  }

  package static func judge(_ membership: APIMembership) -> [Finding] {
    let level: Finding.Level = membership.core.contains { $0.fault == nil } ? .warning : .failure
    return membership.core.map { member in
      guard let fault = member.fault else {
        return Finding(.members, .ok, "\(member.name) is connected to this server")
      }
      return Finding(
        .members, level, "\(member.name) has no contact with this server: \(fault)",
        "check that the agent is running on \(member.name), and that both firewalls allow TCP to \(member.address)")
    }
  }
}
