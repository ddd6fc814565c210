// `servers:` of a pool – by address, by host name, or as the cluster's members.

import Control
import Primitives

extension Reader {
  /// {members: yes, port}, {dns: NAME, port}, or NAME: ADDRESS:PORT, or NAME: {address, weight, max_connections}.
  func servers(
    _ field: Field, _ tls: ServerTLS?, _ references: References, _ discovery: inout PoolConfiguration.Discovery?
  ) -> [ServerConfiguration]? {
    let shape = "s1: 192.0.2.21:8080, one line for each server, or {members: yes, port: 8080}"
    guard case .mapping(let pairs) = field.value.content else {
      add(field.position, "\(field.path) must be a map of server names to addresses, not \(field.value.kind)", shape)
      return nil
    }
    func isScalar(_ key: String) -> Bool {
      guard let pair = pairs.first(where: { $0.key == key }) else { return false }
      if case .scalar(let text, _) = pair.value.content { return !text.contains(":") }
      return false
    }
    if isScalar("members") { return memberServers(field, tls, references) }
    if isScalar("dns") {
      discovery = self.discovery(field)
      return discovery.map { _ in [] }
    }
    guard let entries = named(field, "server", maximum: Self.maximumServersPerPool, shape: shape) else { return nil }
    guard !entries.isEmpty else {
      if pairs.isEmpty { add(field.position, "\(field.path) is empty", shape) }
      return nil
    }
    var owners: [String: String] = [:]
    return entries.compactMap { (name, entry) -> ServerConfiguration? in
      guard var server = self.server(name, entry, tls) else { return nil }
      if let owner = owners[server.authority] {
        add(entry.position, "\(entry.path): \(server.authority) is the address of server \"\(owner)\" too", "keep one")
      }
      owners[server.authority] = name
      // A server on a member's address leaves every pool when that member is drained.
      server.member = references.members.first { $0.value == server.endpoint.address }.flatMap { NodeName($0.key) }
      return server
    }
  }

  private func discovery(_ field: Field) -> PoolConfiguration.Discovery? {
    let shape = "{dns: app.example, port: 8080}"
    guard let fields = self.fields(field, Keys(["dns", "port", "refresh"]), shape: shape) else { return nil }
    let port = required(fields, "port", "the port that the servers listen on") { integer($0, 1...65_535) }
    let name = required(fields, "dns", "the DNS name that resolves to the servers' addresses") { field -> String? in
      guard let text = self.text(field, "the name of a host", example: "app.example") else { return nil }
      if HostName.isValid(text) { return text.lowercased() }
      let remedy = "for instance app.example"
      add(field.position, "\(field.path): \"\(text.abbreviated)\" is not the name of a host", remedy)
      return nil
    }
    let refresh = duration(fields["refresh"], .seconds(1) ... .seconds(3600), example: "10s")
    guard let name, let port else { return nil }
    var discovery = PoolConfiguration.Discovery(name: name, port: UInt16(port))
    if let refresh { discovery.refresh = refresh }
    return discovery
  }

  private func memberServers(_ field: Field, _ tls: ServerTLS?, _ references: References) -> [ServerConfiguration]? {
    guard let fields = self.fields(field, Keys(["members", "port"]), shape: "{members: yes, port: 8080}") else {
      return nil
    }
    let port = required(fields, "port", "the port of the application on every member") { integer($0, 1...65_535) }
    guard let members = fields["members"], let isOn = flag(members) else { return nil }
    guard isOn else {
      add(
        members.position, "\(field.path): `members: no` leaves the pool without servers",
        "write `members: yes`, or NAME: ADDRESS:PORT for each server")
      return nil
    }
    guard references.hasCluster else {
      add(
        members.keyPosition, "\(field.path): `members:` cannot be used without a cluster",
        "write NAME: ADDRESS:PORT for each server")
      return nil
    }
    return port.map { serversOfMembers(port: UInt16($0), tls, references) }
  }

  func serversOfMembers(port: UInt16, _ tls: ServerTLS?, _ references: References) -> [ServerConfiguration] {
    references.members.keys.sorted().compactMap { text in
      guard !references.witnesses.contains(text), let name = NodeName(text),
        let address = references.members[text] ?? nil
      else {
        return nil
      }
      var server = ServerConfiguration(
        name: text, endpoint: Endpoint(address: address, port: port), member: name)
      server.tls = tls
      return server
    }
  }

  /// ADDRESS:PORT, or NAME:PORT: then the name is told, and the balancer looks its address up.
  private func serverAddress(_ field: Field, _ example: String) -> (Endpoint, String?)? {
    if let text = field.text, let colon = text.lastIndex(of: ":"), HostName.isValid(text[..<colon]),
      let port = Endpoint.parsePort(text[text.index(after: colon)...])
    {
      return (Endpoint(address: .anyV4, port: port), text[..<colon].lowercased())
    }
    return endpoint(field, wildcard: false, example: example).map { ($0, nil) }
  }

  private func server(_ name: String, _ field: Field, _ poolTLS: ServerTLS?) -> ServerConfiguration? {
    let example = "192.0.2.21:8080"
    guard case .mapping = field.value.content else {
      var server = serverAddress(field, example).map { ServerConfiguration(name: name, endpoint: $0, hostName: $1) }
      server?.tls = poolTLS
      return server
    }
    let keys = Keys(
      ["address", "weight", "max_connections", "backup", "host", "proxy_protocol", "tls", "site", "maintenance"])
    guard let fields = self.fields(field, keys, shape: "{address: 192.0.2.21:8080, weight: 100}") else { return nil }
    let address = required(fields, "address", "for instance \(example)") { serverAddress($0, example) }
    let weight = integer(fields["weight"], 0...1000) ?? 100
    let maximum = integer(fields["max_connections"], 1...1_000_000)
    let isBackup = flag(fields["backup"]) ?? false
    let host = fields["host"].flatMap { hostName($0) }
    let versions: KeyValuePairs<String, ProxyHeaderVersion?> = ["no": nil, "v1": .v1, "v2": .v2]
    let proxyHeader = choice(fields["proxy_protocol"], versions) ?? nil
    let tls = Self.naming(serverTLS(fields["tls"], inherited: poolTLS), after: host)
    var server = address.map {
      ServerConfiguration(
        name: name, endpoint: $0, hostName: $1, weight: weight, maximumConnections: maximum, isBackup: isBackup,
        host: host, proxyHeader: proxyHeader)
    }
    server?.tls = tls
    server?.site = self.name(fields["site"], "site")
    if flag(fields["maintenance"]) == true { server?.startsInMaintenance = true }
    return server
  }
}
