// All commands in groups, the daily ones first. The parser and `afloat --help` both read this table.

internal import ArgumentParser

package enum CommandList {
  private struct Entry: Sendable {
    let command: any ParsableCommand.Type
    /// It fits on one line beside the name, which the command's own abstract need not.
    let summary: String

    init(_ command: any ParsableCommand.Type, _ summary: String) { (self.command, self.summary) = (command, summary) }

    var line: String {
      let name: String = command.configuration.commandName ?? ""
      return "  " + name + String(repeating: " ", count: max(1, 14 - name.count)) + summary + "\n"
    }
  }

  private struct Group: Sendable {
    let title: String
    let entries: [Entry]
  }

  private static let groups: [Group] = [
    Group(
      title: "Daily work",
      entries: [
        Entry(StatusCommand.self, "show the overall health, and the holder of each VIP"),
        Entry(DrainCommand.self, "empty a node for maintenance"),
        Entry(UndrainCommand.self, "put a drained node back into service"),
        Entry(MoveCommand.self, "hand a VIP or a service to another node"),
        Entry(ApplyCommand.self, "send the edited configuration to all members"),
        Entry(ExplainCommand.self, "say why something is in its state, and what changes it"),
        Entry(EventsCommand.self, "show or follow the event log"),
        Entry(ErrorsCommand.self, "show the last failed and slow requests"),
        Entry(TopCommand.self, "watch rates and latencies, or the busiest clients"),
      ]),
    Group(
      title: "Inspect",
      entries: [
        Entry(MembersCommand.self, "list the members and their links, or remove one"),
        Entry(VIPsCommand.self, "list the VIPs and their holders"),
        Entry(ServicesCommand.self, "list the services with their leaders and replicas"),
        Entry(PoolsCommand.self, "list the pools and their servers"),
        Entry(ListenersCommand.self, "list the listeners and their connections"),
        Entry(CertificatesCommand.self, "list the certificates, or renew one"),
        Entry(AlertsCommand.self, "list receivers and open problems, or send a test"),
        Entry(DNSCommand.self, "show or move the DNS names of sites"),
        Entry(CacheCommand.self, "show or purge the last good copies of pages"),
        Entry(BlocksCommand.self, "list the blocked clients"),
      ]),
    Group(
      title: "Maintain",
      entries: [
        Entry(ServerCommand.self, "drain a server of a pool, or change its weight"),
        Entry(SwitchCommand.self, "send a route's traffic to another pool"),
        Entry(BlockCommand.self, "block a client on all members for a while"),
        Entry(UnblockCommand.self, "lift a block"),
        Entry(RollingCommand.self, "restart or reboot one node after another"),
        Entry(DrillCommand.self, "prove that every standby can serve"),
        Entry(PauseCommand.self, "pause failover for a service"),
        Entry(ResumeCommand.self, "resume failover for a service"),
        Entry(ServiceCommand.self, "restart a service's databases, or rebuild a replica"),
        Entry(ReloadCommand.self, "reload the configuration on this node only"),
        Entry(ConfigCommand.self, "compare or roll back configurations"),
        Entry(KeyCommand.self, "rotate the cluster's key"),
        Entry(RecoverCommand.self, "recover after the loss of most voters"),
      ]),
    Group(
      title: "Add and remove machines",
      entries: [
        Entry(InviteCommand.self, "print the join command for new servers or members"),
        Entry(JoinCommand.self, "join this machine to a cluster"),
        Entry(LeaveCommand.self, "take this server out of its zone"),
        Entry(ForgetCommand.self, "remove servers that are gone"),
        Entry(LabelCommand.self, "change the labels that put servers into pools"),
      ]),
    Group(
      title: "Set up",
      entries: [
        Entry(InitCommand.self, "make this machine the first member of a cluster"),
        Entry(ImportCommand.self, "translate haproxy.cfg and keepalived.conf"),
        Entry(AdoptCommand.self, "take the VIPs over from a running keepalived"),
        Entry(CheckCommand.self, "check a configuration file"),
        Entry(DoctorCommand.self, "check this host and its network"),
        Entry(CloudCommand.self, "set up VIPs in a cloud"),
        Entry(BGPCommand.self, "set up VIPs in a routed network"),
        Entry(DirectCommand.self, "set up servers that respond directly to clients"),
        Entry(KeygenCommand.self, "make a cluster key or an API token"),
        Entry(AgentCommand.self, "run the agent in the foreground"),
        Entry(VersionCommand.self, "print the version"),
      ]),
  ]

  static let footer: String = """
    Most commands ask the local agent over its socket:
    --socket, AFLOAT_SOCKET, or \(AgentClient.defaultSocket).
    """

  static var commands: [any ParsableCommand.Type] { groups.flatMap(\.entries).map { $0.command } }

  static func isAskedFor(by arguments: [String]) -> Bool {
    arguments.count < 2 && arguments.allSatisfy(["--help", "-h", "help"].contains)
  }

  package static var help: String {
    let head: String = "Usage: afloat <command> [options]    (`afloat help <command>` has the details)\n"
    let lists: [String] = groups.map { "\n\($0.title):\n" + $0.entries.map(\.line).joined() }
    return head + lists.joined() + "\n" + footer + "\n"
  }
}
