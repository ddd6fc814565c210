// The one finding that a change of members needs at once. The other members' probes of a new member take some seconds.

internal import Control
internal import FirewallRules
internal import Primitives
internal import Settings

extension Doctor {
  /// A rule of this machine's firewall that blocks a listener, with the remedy. Nil too on a member that never holds a VIP.
  package static func ruleAgainstClients(file: String, node: String) -> String? {
    guard let name = NodeName(node), var loaded = try? LoadedConfiguration.load(path: file, read: read) else {
      return nil
    }
    loaded.configuration.localize(for: name)
    guard let cluster = loaded.configuration.elector(node: name, keys: loaded.keys),
      cluster.members.contains(where: { $0.name == name && $0.role == .voter })
    else { return nil }
    let routed: ElectorConfiguration = FirewallLook.onUplink(cluster)
    let firewall: Firewall = Firewall(FirewallLook.read().chains)
    let findings: [Finding] = firewall.findings(
      about: ListenerLook.flows(of: loaded.configuration.listeners, routed) { _ in nil }
        + ListenerLook.flows(toServersIn: loaded.configuration.pools, routed))
    return (FirewallManager(firewall, ask: HostFirewall.ask)?.addingCommand(to: findings) ?? findings)
      .first { $0.level == .failure }.map { $0.message + ($0.remedy.map { " (\($0))" } ?? "") }
  }
}
