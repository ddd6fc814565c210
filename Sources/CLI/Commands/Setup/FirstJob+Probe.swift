// Tries the application before `afloat init` writes a file for it.

internal import Control
internal import Kernel
internal import Primitives
internal import Settings

extension FirstJob {
  /// Further servers are left to the health checks, and further ports get no warning.
  static let maximumProbeCount: Int = 4

  /// Returns warnings about faults of the application. Throws if the file itself would be wrong.
  func probe(own: IPAddress, vip: IPAddress) throws -> [String] {
    let unknown: [String] = followUnit.compactMap(SystemdUnit.fullName).filter(Files.lacksUnit).map {
      "the unit \($0) is unknown to systemd (check its name with `systemctl list-unit-files`)"
    }
    guard let app else { return postgresql ? [] : unknown + bindWarnings(at: vip) + sourceWarnings(own: own, vip: vip) }
    var (addresses, warnings): ([IPAddress], [String]) = (servers == nil ? [own] : [], unknown)
    for (place, host) in hosts.enumerated() {
      if let address: IPAddress = IPAddress(host) {
        addresses.append(address)
      } else if place < Self.maximumProbeCount {
        switch NameLookup.addresses(of: host) {
        case .success(let found): addresses += found.addresses
        case .failure(let fault): warnings.append("the server \(host) has no address: \(fault.words)")
        }
      }
    }
    if app == listenerPort, addresses.contains(where: [own, vip].contains) {
      throw ChangeStatus.invalid.failure(
        "--servers includes this machine, on which Afloat would take port \(app) (choose another --port)")
    }
    let local: [TransportPort] = followedPorts + (servers == nil ? [TransportPort(app)] : [])
    warnings += Set(local).compactMap { Self.bindWarning($0, at: own) }.sorted()
    for address in addresses.prefix(tcp ? 0 : Self.maximumProbeCount) {
      warnings += try Self.expectHTTP(at: Endpoint(address: address, port: app))
    }
    return warnings
  }

  var followedPorts: [TransportPort] { followPort.compactMap { TransportPort($0) } }

  private static func expectHTTP(at end: Endpoint) throws -> [String] {
    let remedy: String = "add --tcp and --port to pass it on unchanged, or give --app a port with plain HTTP"
    switch ProtocolProbe.identify(end) {
    case .tls: throw ChangeStatus.refused.failure("the application at \(end) speaks TLS (\(remedy))")
    case .other: throw ChangeStatus.refused.failure("the application at \(end) does not speak HTTP (\(remedy))")
    case .silent:
      return ["the application at \(end) has not responded to an HTTP request (any other protocol needs --tcp)"]
    case .http, .unreachable: return []
    }
  }

  /// A program may keep a control port on loopback beside the port for its clients.
  private func bindWarnings(at vip: IPAddress) -> [String] {
    let found: Set<TransportPort> = ProgramPorts.find(processes: followProcess, units: followUnit)
    let open: Set<TransportPort> = found.filter { !Self.binds(of: $0).allSatisfy(\.isLoopback) }
    let all: [String] = (open.isEmpty ? found : open).union(followedPorts).compactMap { Self.bindWarning($0, at: vip) }
    return Array(all.sorted().prefix(Self.maximumProbeCount))
  }

  private func sourceWarnings(own: IPAddress, vip: IPAddress) -> [String] {
    guard vip != own, Self.binds(of: TransportPort(53, isUDP: true)).contains(where: \.isUnspecified),
      ProtocolProbe.nameServerRespondsFromOtherAddress
    else { return [] }
    return [
      "the name server at port 53/udp would not respond from \(vip), so its clients would time out "
        + "(for Unbound, set `interface-automatic: yes` on every member)"
    ]
  }

  /// A dual-stack socket gives the wildcards of both families.
  static func binds(of port: TransportPort) -> [IPAddress] {
    ConnectionTable.listenersByFamily(isUDP: port.isUDP).filter { $0.port == port.number }.map(\.address)
  }

  /// The status names a program that does not listen at all.
  private static func bindWarning(_ port: TransportPort, at wanted: IPAddress) -> String? {
    let bound: [IPAddress] = binds(of: port)
    guard !bound.isEmpty,
      !bound.contains(where: { $0.receives(at: wanted) })
    else { return nil }
    let place: String =
      bound.allSatisfy(\.isLoopback) ? "loopback" : Set(bound).sorted().map(\.description).joined(separator: ", ")
    return
      "the program at port \(port) listens only on \(place), and not on \(wanted) (make it listen on all addresses, on every member)"
  }
}
