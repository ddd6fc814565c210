// The options of `afloat init` that say what runs behind the VIP.

internal import ArgumentParser
internal import Control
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
  var requirements: [String] {
    [("process", followProcess), ("unit", followUnit), ("port", followPort)].flatMap { kind, values in
      values.map { "{\(kind): \(FirstFile.scalar($0))}" }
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
