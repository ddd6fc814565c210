// `afloat direct setup` – prints a shell script for the servers of direct listeners.

internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct DirectCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "direct", abstract: "Set up servers that respond directly to clients.",
    subcommands: [DirectSetupCommand.self])
}

struct DirectSetupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "setup", abstract: "Print the shell script that the servers of direct listeners need.",
    discussion: """
      Reads only the configuration file. The command changes nothing, and needs no running agent.

      Exit status: 0 printed, 2 invalid configuration or usage.
      """)

  @Option(help: ArgumentHelp("The configuration file.", valueName: "file"))
  var config: String = LocalNode.usualConfiguration

  @Option(
    help: ArgumentHelp("Print the script for this pool's servers (default: for all pools).", valueName: "name"),
    completion: .names(.pools))
  var pool: String?

  private static let bootOrder =
    "# A voter has the VIP only while its agent runs: add After=afloat.service to the unit of a server on a voter."

  func run() throws {
    let input = SetupInput(path: config)
    let file = try input.load()
    let used = file.pools.filter { (pool == nil || $0.name == pool) && !file.directListeners(using: [$0.name]).isEmpty }
    if used.isEmpty {
      let which = pool.map { " for the pool \($0)" } ?? ""
      throw input.refusal("has no listener with `mode: direct`\(which) (see docs/reference/direct.md)")
    }
    let members = (file.cluster?.members ?? []).flatMap(\.addresses)
    let pools = used.filter { pool in
      pool.labelled != nil || pool.discovery != nil
        || pool.servers.contains { !members.contains($0.endpoint.address) }
    }.map(\.name)
    if pools.isEmpty {
      return Terminal.write("# All servers are members of the cluster, so they need no script.\n\(Self.bootOrder)\n")
    }
    var seen: Set<IPAddress> = []
    let addresses = file.directListeners(using: pools).flatMap(\.bind).map(\.endpoint.address)
    Terminal.write(script(pools, addresses.filter { seen.insert($0).inserted }, members: members))
  }

  private func commands(_ addresses: [IPAddress]) -> [String] {
    let arp = [
      "# These come first, or this server would claim the VIP by ARP. An arp_ignore of 1 or 2 is strict enough.",
      "# The larger value wins, so 3 would expose addresses that an interface's own 1 or 2 hides.",
      "if grep -qs '^[12]$' /proc/sys/net/ipv4/conf/*/arp_ignore; then ignore=1; else ignore=3; fi",
      "grep -q '^[123]$' /proc/sys/net/ipv4/conf/all/arp_ignore || sysctl -qw net.ipv4.conf.all.arp_ignore=$ignore",
      "grep -q '^2$' /proc/sys/net/ipv4/conf/all/arp_announce || sysctl -qw net.ipv4.conf.all.arp_announce=2",
    ]
    // `replace` keeps the scope of an address that exists, and arp_ignore=3 hides only scope host.
    let lines = addresses.flatMap { address -> [String] in
      address.family == .v4
        ? [
          "ip address flush dev lo to \(address)/32 scope global", "ip address replace \(address)/32 dev lo scope host",
        ]
        : ["ip address replace \(address)/128 dev lo nodad preferred_lft 0"]
    }
    return (addresses.contains { $0.family == .v4 } ? arp : []) + lines
  }

  private func script(_ pools: [String], _ addresses: [IPAddress], members: [IPAddress]) -> String {
    let hint = pools.count > 1 && addresses.count > 1 ? " Use --pool to give a server only its own VIPs." : ""
    return """
      #!/bin/sh
      # Run this script as root on each server of: \(pools.joined(separator: ", ")). It is safe to run twice.
      # Afterwards, a program on the server reaches only that server at these VIPs.\(hint)
      (
      set -e
      # Members of the cluster must not run these lines, even if they are servers.
      \(Self.bootOrder)
      for member in \(members.map(\.description).joined(separator: " ")); do
        if [ -n "$(ip -o address show to $member)" ]; then echo "This host is a member: it needs no script." >&2; exit 1; fi
      done
      \(commands(addresses).joined(separator: "\n"))
      )

      # A reboot undoes these lines. Save the script as /etc/afloat-direct.sh, save this unit as
      # /etc/systemd/system/afloat-direct.service, and run `systemctl enable --now afloat-direct`:
      #   [Unit]
      #   Before=network.target
      #   [Service]
      #   Type=oneshot
      #   RemainAfterExit=yes
      #   ExecStart=/bin/sh /etc/afloat-direct.sh
      #   [Install]
      #   WantedBy=multi-user.target

      """
  }
}
