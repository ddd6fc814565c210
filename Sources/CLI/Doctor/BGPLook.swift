// The needs of BGP VIPs on this host. The agent's verdict covers sessions that are down.

internal import APIModel
internal import BGP
internal import Control
internal import Kernel
internal import Primitives

enum BGPLook {
  static func look(_ bgp: BGPConfiguration?, _ cluster: ElectorConfiguration, agent: APIStatus?) -> [Finding] {
    guard let bgp, cluster.vips.contains(where: { $0.announcement == .bgp }),
      cluster.members.contains(where: { $0.name == cluster.node && $0.role == .voter })
    else { return [] }
    if let agent, let sessions = agent.bgpSessions {
      let unprobed = cluster.vips.filter { $0.announcement == .bgp && $0.servers.areSteered }.map {
        Finding(
          .agent, .note, "no member can check that the routers accept VIP \($0.name), because each has its addresses",
          "test the VIP from a client")
      }
      return sessions.filter { $0.node == agent.node && $0.established }.map {
        Finding(.agent, .ok, "BGP session \($0.name) is established, \($0.bfd ? "with" : "without") BFD")
      } + unprobed
    }
    var findings: [Finding] = []
    if !Files.exists("/dev/net/tun") {
      findings.append(
        Finding(
          .interfaces, .failure, "BGP needs /dev/net/tun", "run `modprobe tun`, or pass the device to the container"))
    }
    let daemon: any Dialect = bgp.daemon == .bird ? BIRD() : FRR()
    do {
      _ = try LocalStream(path: bgp.socket ?? daemon.usualSocket, timeout: .seconds(1))
      findings.append(Finding(.interfaces, .note, "\(daemon.name) runs; the agent will check its sessions"))
    } catch {
      findings.append(Finding(.interfaces, .failure, "BGP: \(error)", "start \(daemon.name), or correct bgp.socket"))
    }
    return findings
  }
}
