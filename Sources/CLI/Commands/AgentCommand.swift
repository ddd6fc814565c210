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
      "This node's name among the members (default: `node:` in the configuration, else the host name).",
      valueName: "name"))
  package var node: String?

  @Option(help: ArgumentHelp("The state directory, for drains, overrides and events.", valueName: "directory"))
  package var stateDir: String = "/var/lib/afloat"

  @Option(help: ArgumentHelp("The runtime directory, which holds afloat.sock.", valueName: "directory"))
  package var runDir: String = "/run/afloat"

  @Flag(help: "Only check the configuration for this node.")
  package var check = false

  @Flag(
    help: "Remove the VIP addresses and the kernel gate (eBPF filter) that a killed agent left behind, then exit.")
  package var removeLeftovers = false

  @Flag(
    help:
      "If the file has errors, report them and start with the last accepted configuration. afloat.service uses this flag."
  )
  package var fallBack = false

  package init() {}
}
