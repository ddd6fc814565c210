// The options of `afloat init` that say what runs behind the VIP.

internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct FirstJob: ParsableArguments {
  @Option(help: ArgumentHelp("Keep the VIP on a member that runs a process of this name.", valueName: "name"))
  var followProcess: [String] = []
  @Option(help: ArgumentHelp("Keep the VIP on a member on which this systemd unit is active.", valueName: "name"))
  var followUnit: [String] = []
  @Option(
    help: ArgumentHelp("Keep the VIP on a member that listens on this port, such as 6443 or 53/udp.", valueName: "port")
  )
  var followPort: [String] = []
  @Option(help: ArgumentHelp("Balance over your application, which listens on this port.", valueName: "port"))
  var app: UInt16?
  @Option(help: ArgumentHelp("With --app: the port that clients connect to (default: 80 for HTTP).", valueName: "port"))
  var port: UInt16?
  @Flag(help: "With --app: pass connections on unchanged, for TLS or any protocol other than HTTP.")
  var tcp: Bool = false
  @Option(
    help: ArgumentHelp(
      "With --app: the application's machines, separated by commas (default: the members).", valueName: "addresses"))
  var servers: String?
  @Flag(help: "Manage this machine's PostgreSQL, once the cluster has three members.")
  var postgresql: Bool = false

  var hosts: [String] { (servers ?? "").split { $0 == "," || $0 == " " }.map(String.init) }
  var listenerPort: UInt16 { port ?? (tcp ? app : nil) ?? 80 }

  /// As entries of `requires`.
  private var requirements: [String] {
    [("process", followProcess), ("unit", followUnit), ("port", followPort)].flatMap { kind, values in
      values.map { "{\(kind): \(FirstFile.scalar($0))}" }
    }
  }

  /// A name may stand for several programs, so their ports that could serve the VIP are required too.
  func requirements(at vip: IPAddress, on interface: String) -> [String] {
    guard app == nil else { return requirements }
    let own: [IPAddress] = (NetlinkConnection.ownNetworks()[interface] ?? []).map(\.address).filter { !$0.isLinkLocal }
    func receives(_ port: TransportPort, at addresses: [IPAddress]) -> Bool {
      Self.binds(of: port).contains {
        ($0.family == .v4 || vip.family == .v6) && addresses.contains(where: $0.receives)
      }
    }
    // DHCP uses no VIP, programs send from high UDP ports, and Docker's ports belong to its containers.
    let units: [String] = followUnit.filter { !$0.hasPrefix("docker") }
    let found: Set<TransportPort> = ProgramPorts.find(processes: followProcess, units: units)
      .filter { !($0.isUDP && ($0.number >= 1024 || [67, 547].contains($0.number))) && receives($0, at: [vip] + own) }
    // Name servers bind each address as it appears. Beside a port on all addresses, any other such port is a helper's.
    let hasWildcard: Bool = found.contains { receives($0, at: [vip]) }
    let ports: Set<TransportPort> = found.filter { !hasWildcard || $0.number == 53 || receives($0, at: [vip]) }
      .subtracting(followedPorts)
    // A hung name server keeps its process and its port.
    let servesNames: Bool =
      ports.union(followedPorts).contains(TransportPort(53, isUDP: true))
      && own.first { $0.family == vip.family }.map(ProtocolProbe.isNameServer) == true
    return requirements
      + ports.sorted { ($0.number, $0.description) < ($1.number, $1.description) }.prefix(Self.maximumProbeCount)
      .map { "{port: \($0), at_vip: yes}" } + (servesNames ? ["{check: dns}"] : [])
  }

  /// Programs on the members probably connect to the VIP, as on the control plane of Kubernetes or in a database cluster.
  var mayUseVIP: Bool {
    tcp && servers == nil || app == 6443 || followedPorts.contains(TransportPort(6443))
      || !Self.binds(of: TransportPort(6443)).isEmpty
      || (followProcess + followUnit).contains { name in ["kube", "k3s", "k0s", "rke2"].contains(where: name.hasPrefix)
      }
  }

  func validate() throws {
    if postgresql, app != nil || !requirements.isEmpty {
      throw ValidationError("--postgresql excludes --app and the --follow options")
    }
    if app == nil, tcp || servers != nil || port != nil && !postgresql {
      throw ValidationError(
        "--port, --tcp and --servers need --app PORT (for a program that serves the VIP itself, use --follow-port)")
    }
    guard app != 0, port != 0 else { throw ValidationError("--app and --port must be port numbers from 1 to 65535") }
    if let bad: String = followPort.first(where: { TransportPort($0) == nil }) {
      throw ValidationError("--follow-port \(bad) is not a port, such as 6443 or 53/udp")
    }
    if servers != nil, hosts.isEmpty || hosts.contains(where: { $0.contains(":") && IPAddress($0) == nil }) {
      throw ValidationError("--servers takes addresses or host names without ports, such as 192.0.2.21,192.0.2.22")
    }
    if app != nil, followPort.contains(where: { TransportPort($0) == TransportPort(listenerPort) }) {
      throw ValidationError("Afloat itself listens on port \(listenerPort) (leave --follow-port out)")
    }
    if servers == nil, app == listenerPort {
      throw ValidationError(
        "the application and Afloat cannot both listen on port \(listenerPort) (choose another --port, or use only --follow-port \(listenerPort))"
      )
    }
  }
}
