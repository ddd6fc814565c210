// Fills the first configuration with the facts of this machine: its name, network, hypervisor and database.

internal import Control
internal import DebianPostgreSQL
internal import Doctor
internal import Kernel
internal import Primitives

extension FirstFile {
  init(_ options: InitCommand) throws {
    let text: String = options.vips[0]
    let given = AddressPrefix(text)
    guard let vip = given?.address ?? IPAddress(text) else {
      throw ChangeStatus.invalid.failure("--vip \(text) is not an IP address, such as 192.0.2.100")
    }
    let host = String(Host.name.prefix { $0 != "." })
    guard let node = NodeName(host), host != "localhost" else {
      throw ChangeStatus.refused.failure(
        "the host name \"\(host)\" is not a valid member name (change it with hostnamectl set-hostname)")
    }
    let (job, route): (FirstJob, FirstReach) = (options.job, options.route)
    if job.postgresql { try Self.refuseBesidePatroni() }
    if !Files.exists(options.config),
      let (uplink, _) = try? Self.network(of: vip, on: options.interface, isRouted: true)
    {
      try route.refuseARPInCloud(on: uplink)
    }
    let (interface, own) = try Self.network(of: vip, on: options.interface, isRouted: route.yaml != nil)
    guard
      let prefix = given
        ?? AddressPrefix(address: vip, length: own.contains(vip) || route.yaml == nil ? own.length : vip.bitCount)
    else {
      preconditionFailure("the families are equal")
    }
    self.init(
      name: options.name ?? "vip-" + String(vip.description.map { $0 == "." || $0 == ":" ? "-" : $0 }), node: node,
      interface: interface,
      address: own.address, vip: prefix,
      purpose: try job.app.map {
        .application(port: $0, listener: job.listenerPort, isTCP: job.tcp, servers: job.hosts)
      }
        ?? (job.postgresql ? Self.database(for: (route.yaml == nil ? prefix : own).network) : .plain))
    (requirements, reach, cloud) = (job.requirements(at: vip, on: interface), route.yaml, try route.section())
    mayUseVIP = job.mayUseVIP
    isVirtualMachine = announcement == .cloud || Self.detectsHypervisor
    lacksGate = isVirtualMachine && Privileges.isRoot && FenceLook.lacksGate()
    let family: String = vip.family == .v4 ? "ipv4" : "ipv6"
    forwardsPackets = (try? Files.read("/proc/sys/net/\(family)/conf/all/forwarding"))?.first == UInt8(ascii: "1")
  }

  /// Call for an address that is in use.
  static func refuseBesideKeepalived(_ vip: IPAddress) throws {
    guard !Processes.find(["keepalived"]).isEmpty else { return }
    throw ChangeStatus.refused.failure(
      "\(vip) is in use, and keepalived runs here (to take over its VIPs with `afloat adopt`, "
        + "see /usr/share/doc/afloat/docs/guides/adopt.md; otherwise choose an unused address)")
  }

  /// Call before the check of the address, because Patroni's primary may still have the VIP.
  private static func refuseBesidePatroni() throws {
    guard Processes.find(["patroni"]).isEmpty else {
      throw ChangeStatus.refused.failure(
        "Patroni runs here, and would fight Afloat for PostgreSQL (pause it, and stop it on every node; "
          + "see /usr/share/doc/afloat/docs/guides/patroni.md)")
    }
  }

  /// A routed VIP may lie in none of the networks. It then gets the interface of the default route.
  private static func network(of vip: IPAddress, on interface: String?, isRouted: Bool) throws -> (
    String, AddressPrefix
  ) {
    let all = NetlinkConnection.ownNetworks().sorted { $0.key < $1.key }.flatMap { name, prefixes in
      prefixes.map { (name, $0) }
    }
    .filter { !$0.1.address.isLoopback && !$0.1.address.isLinkLocal }
    if all.contains(where: { $0.1.address == vip }) {
      try refuseBesideKeepalived(vip)
      throw ChangeStatus.invalid.failure("\(vip) is this machine's own address (choose an unused address for --vip)")
    }
    let named = all.filter { $0.0 == interface && $0.1.address.family == vip.family }
    let fitting = (interface == nil ? all : named).filter { $0.1.contains(vip) }
    if let best = fitting.max(by: { $0.1.length < $1.1.length }) ?? named.first { return best }
    let source: IPAddress? = DefaultRoute.targets(vip.family).compactMap(Host.source).first
    if isRouted, interface == nil, let uplink = all.first(where: { $0.1.address == source }) { return uplink }
    let known = all.map { "\($0.1) on \($0.0)" }.joined(separator: ", ")
    let problem =
      interface.map { "interface \($0) has no address in the same family (IPv4 or IPv6) as the VIP" }
      ?? "the VIP \(vip) is not in any of this machine's networks, so it needs \(isRouted ? "--interface" : "--interface or, in a cloud, --reach")"
    throw ChangeStatus.invalid.failure("\(problem) (this machine has \(known.isEmpty ? "no address" : known))")
  }

  private static var detectsHypervisor: Bool {
    if let result = try? Program.run(
      "/usr/bin/systemd-detect-virt", arguments: ["--vm", "--quiet"], limit: 4_096, timeout: .seconds(5)),
      case .exited(let status)? = result.ending, status <= 1
    {
      return status == 0
    }
    return ((try? Files.read("/proc/cpuinfo")) ?? []).split { $0 <= 32 }.contains {
      $0.elementsEqual("hypervisor".utf8)
    }
  }

  /// The only cluster of Debian's PostgreSQL here.
  private static func database(for network: AddressPrefix) throws -> Purpose {
    let all: [InstalledCluster] = InstalledCluster.all
    guard all.count == 1, let cluster: InstalledCluster = all.first else {
      throw ChangeStatus.refused.failure(
        "--postgresql needs exactly one database cluster, but pg_lsclusters lists \(all.count) "
          + "(if there is none, run apt install postgresql)"
      )
    }
    try requireManageable(cluster)
    let rules: FirstAccessRules = FirstAccessRules(file: try accessFile(of: cluster), network: network)
    return .postgresql(cluster: cluster.title, port: cluster.port, rules: rules)
  }

  private static func requireManageable(_ cluster: InstalledCluster) throws {
    if let obstacle: String = cluster.obstacle() ?? cluster.dormantTrustError {
      throw ChangeStatus.refused.failure(obstacle)
    }
    let directory: String = cluster.configuration
    if cluster.refusesSettings {
      throw ChangeStatus.refused.failure(
        "the user postgres cannot write Afloat's settings to \(directory) (run chown -R postgres: \(directory))")
    }
  }

  private static func accessFile(of cluster: InstalledCluster) throws -> [String] {
    let shown: String? = InstalledCluster.asPostgres(
      "/usr/bin/pg_conftool", "--short", cluster.version, cluster.name, "show", "hba_file")
    let named: Substring = (shown ?? "").prefix { !$0.isNewline }
    let path: String = named.hasPrefix("/") ? String(named) : "\(cluster.configuration)/pg_hba.conf"
    guard let text: String = InstalledCluster.asPostgres("/bin/cat", path) else {
      throw ChangeStatus.failed.failure(
        Privileges.isRoot ? "the user postgres cannot read \(path)" : "cannot read \(path) (run as root)")
    }
    return text.utf8.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }
  }
}
