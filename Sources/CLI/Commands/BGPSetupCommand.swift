// `afloat bgp setup` – prints the routing daemon's lines. It reads the file, and asks no daemon.

internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct BGPCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "bgp", abstract: "Set up VIPs in a routed network.", subcommands: [BGPSetupCommand.self])
}

struct BGPSetupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "setup", abstract: "Print the lines that BIRD or FRR needs to announce your VIPs.",
    discussion: """
      Reads the configuration file and FRR's version. The command changes nothing, and needs no running agent.

      Exit status: 0 printed, 2 invalid configuration or usage.
      """)

  @Option(help: ArgumentHelp("The configuration file.", valueName: "file"))
  var config: String = LocalNode.usualConfiguration

  @Option(
    name: .customLong("as"), help: ArgumentHelp("This host's AS number, for FRR's `router bgp`.", valueName: "number"))
  var system: UInt32?

  @Option(help: ArgumentHelp("FRR's major version. Default: the installed one, or else 10.", valueName: "number"))
  var frrVersion: UInt32?

  /// From this version on, FRR exports no route to one of the host's addresses from the main table.
  private static let firstFRRWithLocalRoutes: UInt32 = 10

  func validate() throws {
    if system == 0 { throw ValidationError("--as 0 is invalid: use this host's AS number, such as 64512") }
  }

  func run() throws {
    let input = SetupInput(path: config)
    let vips = try input.load().vips.with(.bgp)
    guard let daemon = vips.first?.bgp else {
      throw input.refusal("has no BGP VIP (add `reach: bgp` to a VIP; see docs/guides/bgp.md)")
    }
    let versions = Set(vips.flatMap(\.addresses).map(\.address.family.rawValue)).sorted()
    Terminal.write((daemon == .bird ? bird(versions) : frr(versions)) + "\n")
    var notes: [String] = []
    if vips.contains(where: { $0.handover == .offers }) {
      notes.append("Open UDP port \(SteeringTunnel.port) between the voters, which pass each other packets through it.")
    }
    if vips.contains(where: { $0.servers == .all }) {
      notes += [
        "With `serve: all`, every ready member announces the VIP. Enable ECMP on the routers, not on this host:",
        "in BIRD by `merge paths on;` in the kernel protocol; in FRR by `maximum-paths \(VIPSteering.maximumMemberCount)`,",
        "and by `bgp bestpath as-path multipath-relax` if the members' AS numbers differ.",
      ]
    }
    Terminal.write(notes.map { "\(daemon == .bird ? "#" : "!") \($0)\n" }.joined())
  }

  private func bird(_ versions: [UInt8]) -> String {
    let kernels = versions.map {
      "protocol kernel afloat_ipv\($0) { learn; ipv\($0) { import filter afloat_learn; export none; }; }"
    }
    return """
      # Put these lines into bird.conf, above the kernel and BGP protocols. BIRD also needs `protocol device {}`.

      # The preference outranks a route to the VIP from a router, or from `protocol direct`.
      filter afloat_learn {
        if ifname != "\(RouteFuse.device)" then reject;
        preference = 250;
        accept;
      }

      filter afloat {
        if source = RTS_INHERIT && ifname = "\(RouteFuse.device)" then accept;
        reject;
      }

      # BIRD allows one kernel protocol for each table. If bird.conf has one already, as Debian's does, leave ours out.
      # Instead add `learn;` to that protocol, and `import filter afloat_learn;` to its channel.
      # If it learns routes already, begin its import filter with: if ifname = "\(RouteFuse.device)" then { preference = 250; accept; }
      \(kernels.joined(separator: "\n"))

      # Give each router's session `bfd on;` and `graceful restart aware;`, and its channels `export filter afloat;`.
      # Also give it `error wait time 1, 10;` and `connect retry time 5;`, or a short fault may end it for minutes.
      # BFD needs `protocol bfd {}`.
      # If a channel exports routes already, copy the first line of the filter afloat to the top of its filter instead.
      # Never export a VIP from `protocol direct` or `protocol static`: that route would outlast a failover.
      """
  }

  /// vtysh has no option for its version, but its help says "Integrated shell for FRR (version 8.4.4)".
  private static func installedFRRVersion() -> UInt32? {
    guard let vtysh = ["/usr/bin/vtysh", "/usr/local/bin/vtysh"].first(where: Files.isExecutable),
      let help = try? Program.run(vtysh, arguments: ["--help"], limit: 65_536, timeout: .seconds(5))
    else { return nil }
    let words: [Substring] = String(decoding: help.output, as: UTF8.self).split(whereSeparator: \.isWhitespace)
    guard let index = words.firstIndex(of: "(version"), index + 1 < words.count else { return nil }
    return UInt32(String(words[index + 1].prefix(while: \.isNumber)))
  }

  private func frr(_ versions: [UInt8]) -> String {
    let first = Self.firstFRRWithLocalRoutes
    let major: UInt32 = frrVersion ?? Self.installedFRRVersion() ?? first
    let source: String
    let advice: String
    if major >= first {
      source = "table-direct \(RouteFuse.table)"
      advice = """
        ! It needs FRR \(first) or later; otherwise use --frr-version.
        ! After an upgrade from an older FRR, remove `redistribute kernel route-map afloat`, which may withdraw a held VIP.
        ! If you redistribute kernel routes of your own, deny those through \(RouteFuse.device).
        """
    } else {
      source = "kernel"
      advice = """
        ! If you redistribute kernel routes already, leave the block out, and add the entry above to your own route-map,
        ! under an unused number below its other entries.
        ! FRR \(first) needs other lines, so run this command again after that upgrade.
        """
    }
    let families = versions.map {
      " address-family ipv\($0) unicast\n  redistribute \(source) route-map afloat\n exit-address-family"
    }
    let note = system == nil ? " Your own `router bgp NUMBER` must exist already; otherwise use --as." : ""
    return """
      ! Load these lines with `vtysh -f FILE`, and save them with `vtysh -w`.
      route-map afloat permit 10
       match interface \(RouteFuse.device)
      exit
      !
      ! This block extends the default BGP instance.\(note)
      \(advice)
      router bgp\(system.map { " \($0)" } ?? "")
      \(families.joined(separator: "\n"))
      exit
      !
      ! Each eBGP neighbour needs an outbound policy that permits the VIPs' addresses, or FRR sends it nothing.
      ! Before you load these lines, set bgpd=yes and bfdd=yes in /etc/frr/daemons, and restart FRR if that changes the file.
      ! Give each neighbour `bfd` and `timers connect 5`, and do not set `bgp graceful-restart`.
      ! Never announce a VIP by `network` or `redistribute connected`: that route would outlast a failover.
      ! If you redistribute connected routes, deny the /31 or /127 around each VIP address in the outbound policies.
      """
  }
}
