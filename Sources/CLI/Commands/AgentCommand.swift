// `afloat agent` – its options only; what it does comes in from outside (`AfloatCommand.run`).

package import ArgumentParser

package struct AgentCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "agent", abstract: "Run the agent of this node in the foreground.",
    discussion: "Stops gracefully on SIGTERM: virtual IPs are handed over first.")

  @Option(
    name: .customLong("config"),
    help: ArgumentHelp("The configuration file; a server that has joined a zone needs none.", valueName: "file"))
  package var config: String = "/etc/afloat/afloat.yaml"

  @Option(
    help: ArgumentHelp(
      "This node's name among the members (default: the file's node setting, else the host name).", valueName: "name"))
  package var node: String?

  @Option(help: ArgumentHelp("The state directory, for drains, overrides and events.", valueName: "directory"))
  package var stateDir: String = "/var/lib/afloat"

  @Option(help: ArgumentHelp("The directory of the socket afloat.sock.", valueName: "directory"))
  package var runDir: String = "/run/afloat"

  @Flag(help: "Only check the configuration for this node.")
  package var check = false

  @Flag(
    help: "Only remove what a killed agent left on this host's interfaces: addresses of VIPs, and the kernel gate.")
  package var removeLeftovers = false

  @Flag(help: "If the file has errors, start with the last accepted one and report them. The package's unit does this.")
  package var fallBack = false

  package init() {}
}
