// An agent that is killed together with its children leaves things on this host: addresses of VIPs, for some seconds, and the
// kernel gate's programs, which would keep an address or port dark that somebody wants to use without us later.

internal import AgentKit
internal import Gate
internal import Glibc
internal import Kernel

enum Leftovers {
  /// Returns what was removed, a line each. Throws `StartFailure` where an agent runs: then nothing is left over.
  static func remove(runDirectory: String) throws -> [String] {
    try Files.makeDirectories(runDirectory, mode: 0o755)
    guard let lock = try Files.lock(runDirectory + "/afloat.lock") else {
      throw StartFailure("nothing was removed: an agent is running in \(runDirectory) (stop the agent first)")
    }
    defer { withExtendedLifetime(lock) {} }
    let netlink = try NetlinkConnection()
    let links = try netlink.links()
    var lines: [String] = []
    for address in try netlink.addresses() where address.isOurs {
      try netlink.remove(address)
      let interface = links.first { $0.index == address.interface }?.name ?? "interface \(address.interface)"
      lines.append("removed \(address.prefix) from \(interface)")
    }
    AddressDetour.removeAllRules(on: netlink)
    MovingRoute.removeAll(on: netlink)
    for link in links where KernelGate.detach(from: link) { lines.append("removed the kernel gate from \(link.name)") }
    if SteeringPrograms.closeTunnel() { lines.append("removed the tunnel \(SteeringTunnel.device)") }
    if !agentWillReturn(runDirectory), try KernelGate.detachPorts() {
      lines.append("removed the kernel gate from the service ports")
    }
    return lines
  }

  /// systemd runs this also when an agent has failed, and then starts the next one. The services go on meanwhile, and another node may
  /// lead them already: their ports stay shut until the next agent takes over. So they do after a stop at which nobody took a service.
  private static func agentWillReturn(_ runDirectory: String) -> Bool {
    guard let result = getenv("SERVICE_RESULT") else { return false }
    return String(cString: result) != "success" || Files.exists(portsStayShut(runDirectory))
  }

  static func portsStayShut(_ runDirectory: String) -> String { runDirectory + "/ports.shut" }
}
