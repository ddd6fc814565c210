// The keys of `services.*.postgresql` that shape the servers, and pools that follow the roles of a service.

import Control
import Primitives

/// A pool is read before its service and that service's VIP, so its servers are filled in last.
struct ServicePoolMention {
  var pool: String
  var field: Field
  var tls: ServerTLS?
}

extension Configuration {
  /// Whether `postgresql.hba` and `postgresql.hba_last` take this line.
  package static func isValid(accessRule line: String) -> Bool {
    line.utf8.count <= DatabaseOptions.maximumLineLength && line.utf8.allSatisfy { (32..<127).contains($0) }
      && Reader.error(inAccessRule: line) == nil
  }
}

extension Reader {
  /// Afloat sets these, or finds the server by them.
  private static let reservedSettings: Set = [
    "listen_addresses", "hot_standby", "wal_log_hints", "restart_after_crash", "primary_conninfo", "primary_slot_name",
    "synchronous_standby_names", "synchronized_standby_slots", "wal_retrieve_retry_interval", "port", "data_directory",
    "config_file", "hba_file", "external_pid_file", "include", "include_dir", "include_if_exists",
  ]
  private static let connectionTypes = ["local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"]
  private static let methods = [
    "scram-sha-256", "md5", "password", "trust", "reject", "peer", "ident", "cert", "gss", "ldap", "radius", "pam",
    "oauth",
  ]

  func databaseOptions(_ fields: Fields, _ cluster: Configuration.Cluster?) -> DatabaseOptions {
    var options = DatabaseOptions()
    options.strict = flag(fields["strict"])
    options.settings = fields["settings"].flatMap(databaseSettings) ?? []
    options.hba = fields["hba"].flatMap(accessRules) ?? []
    options.hbaLast = fields["hba_last"].flatMap(accessRules)
    if let field = fields["hba_last"], case let count = options.hba.count + (options.hbaLast?.count ?? 0),
      count > DatabaseOptions.maximumLineCount
    {
      add(
        field.position, "\(field.path) and hba have \(count) entries together",
        "at most \(DatabaseOptions.maximumLineCount) are supported; put the rest in pg_hba.conf")
    }
    options.neverPromoted = fields["members"].flatMap { neverPromoted($0, cluster?.leaders ?? []) } ?? []
    return options
  }

  private func isWithinLimit(_ count: Int, _ field: Field) -> Bool {
    guard count > DatabaseOptions.maximumLineCount else { return true }
    add(
      field.position, "\(field.path) has \(count) entries",
      "at most \(DatabaseOptions.maximumLineCount) are supported; put the rest in PostgreSQL's own configuration files")
    return false
  }

  private func isOneLine(_ text: String, _ field: Field) -> Bool {
    if text.utf8.count <= DatabaseOptions.maximumLineLength, text.utf8.allSatisfy({ $0 >= 32 || $0 == 9 }) {
      return true
    }
    add(
      field.position, "\(field.path) is too long, or has a line break",
      "write one line of at most \(DatabaseOptions.maximumLineLength) bytes")
    return false
  }

  private func databaseSettings(_ field: Field) -> [String]? {
    guard case .mapping(let pairs) = field.value.content else {
      wrongType(field, "a map of PostgreSQL's settings", example: "{max_connections: 300}")
      return nil
    }
    guard isWithinLimit(pairs.count, field) else { return nil }
    return pairs.compactMap { pair in
      let name = pair.key.lowercased()
      let entry = Field(path: "\(field.path).\(pair.key.abbreviated)", keyPosition: pair.keyPosition, value: pair.value)
      guard name.first?.isLetter ?? false,
        name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_.".contains($0)) })
      else {
        add(
          pair.keyPosition, "\(entry.path) is not a valid setting name",
          "use letters, digits, underscores and dots, as in max_connections")
        return nil
      }
      guard !Self.reservedSettings.contains(name), !name.hasPrefix("recovery_target") else {
        add(pair.keyPosition, "\(entry.path) cannot be set here, because Afloat depends on it", "remove it")
        return nil
      }
      guard case .scalar(let value, _) = pair.value.content else {
        wrongType(entry, "one value", example: "\"pg_stat_statements, auto_explain\"")
        return nil
      }
      return isOneLine("\(name)=\(value)", entry) ? "\(name)=\(value)" : nil
    }.sorted()
  }

  /// A wrong line would keep every server from starting, so its form is checked here.
  private func accessRules(_ field: Field) -> [String]? {
    let example = "\"host all all 192.0.2.0/24 scram-sha-256\""
    guard let items = list(field, orOne: true, item: example), isWithinLimit(items.count, field) else { return nil }
    return items.compactMap { item in
      guard let line = text(item, "a line of pg_hba.conf", example: example), isOneLine(line, item) else { return nil }
      guard let error = Self.error(inAccessRule: line) else { return line }
      add(item.position, "\(item.path) \(error)", "TYPE DATABASE USER ADDRESS METHOD, for instance \(example)")
      return nil
    }
  }

  fileprivate static func error(inAccessRule line: String) -> String? {
    var isQuoted = false
    let words = line.split { character in
      if character == "\"" { isQuoted.toggle() }
      return character.isWhitespace && !isQuoted
    }.prefix { !$0.hasPrefix("#") }.map(String.init)
    guard let type = words.first, connectionTypes.contains(type) else {
      return "must begin with local, host or hostssl"
    }
    if isQuoted || line.hasSuffix("\\") { return "has an open quote, or ends with a backslash" }
    var method = type == "local" ? 3 : 4
    if type != "local", words.count > 3 {
      let parts = words[3].split(separator: "/", omittingEmptySubsequences: false).map(String.init)
      if let address = IPAddress(parts[0]) {
        let hasMask = parts.count == 1 && words.count > 4 && IPAddress(words[4]) != nil
        let hasLength = parts.count == 2 && UInt8(parts[1]).map { $0 <= (address.family == .v6 ? 128 : 32) } ?? false
        guard hasMask || hasLength else { return "needs a prefix length after its address" }
        if hasMask { method += 1 }
      } else if parts.count > 1 {
        return "has an invalid network, \"\(words[3].abbreviated)\""
      }
    }
    guard words.count > method, methods.contains(words[method]) else { return "has no valid authentication method" }
    return words[(method + 1)...].allSatisfy { $0.contains("=") } ? nil : "has an option that is not NAME=VALUE"
  }

  private func neverPromoted(_ field: Field, _ databases: [NodeName]) -> [NodeName]? {
    guard let entries = named(field, "member", maximum: Self.maximumMembers, shape: "n4: {promote: no}") else {
      return nil
    }
    let nodes = entries.compactMap { name, entry -> NodeName? in
      guard let node = databases.first(where: { $0.text == name }) else {
        add(
          entry.keyPosition, "\(entry.path) is not a member with a database",
          "choose one of \(databases.map(\.text).joined(separator: ", "))")
        return nil
      }
      return flag(fields(entry, Keys(["promote"]), shape: "{promote: no}")?["promote"]) == false ? node : nil
    }
    if !nodes.isEmpty, nodes.count == databases.count {
      add(
        field.position, "\(field.path) leaves no member that may lead", "remove `promote: no` from at least one member")
    }
    return nodes.sorted()
  }

  // MARK: Pools

  /// A server may be called `service`, and then has an address.
  func isOfService(_ servers: Field) -> Bool {
    guard case .mapping(let pairs) = servers.value.content,
      case .scalar(let text, _)? = pairs.first(where: { $0.key == "service" })?.value.content
    else { return false }
    return !text.contains(":")
  }

  func serviceServers(_ field: Field) -> ServiceServers? {
    guard let fields = self.fields(field, Keys(["service", "role", "max_lag"]), shape: "{service: db, role: leader}"),
      let service = name(fields["service"], "service")
    else { return nil }
    let role = required(fields, "role", "leader or replica") {
      choice(
        $0, ["leader": ServiceServers.Role.leader, "replica": .replica],
        meant: ["primary": "leader", "master": "leader", "standby": "replica", "follower": "replica"])
    }
    if role == .leader, let lag = fields["max_lag"] {
      add(lag.keyPosition, "\(lag.path) has no meaning with role: leader", "remove it, or write role: replica")
    }
    let lag = size(fields["max_lag"], 65_536...(1 << 40), example: "16MiB")
    return role.map { ServiceServers(service: service, role: $0, maxLag: lag.map(UInt64.init)) }
  }

  /// The leader's pool goes to the VIP, whose gate also fences the members. Other pools have every database.
  func fillServicePools(_ configuration: inout Configuration, _ references: References) {
    for mention in references.servicePools {
      guard let index = configuration.pools.firstIndex(where: { $0.name == mention.pool }),
        let wanted = configuration.pools[index].ofService
      else { continue }
      func refuse(_ message: String, _ remedy: String) {
        add(mention.field.position, "\(mention.field.path): \(message)", remedy)
      }
      guard let service = configuration.services.first(where: { $0.name == wanted.service }) else {
        refuse("there is no service \"\(wanted.service)\"", "use a name defined under services:")
        continue
      }
      guard let port = service.ports.first else {
        refuse("service \"\(service.name)\" has no ports", "add `ports:` to the service; the pool uses the first port")
        continue
      }
      var servers: [ServerConfiguration] = []
      if wanted.role == .leader, let cluster = configuration.cluster, cluster.spansSites {
        // These servers name no member, because a drained leader needs its clients until it has handed over.
        servers = cluster.members.filter { $0.role == .voter }.map {
          ServerConfiguration(name: $0.name.text, endpoint: Endpoint(address: $0.address, port: port))
        }
      } else if wanted.role == .leader {
        guard let address = configuration.vips.first(where: { $0.name == service.vip })?.addresses.first?.address else {
          refuse(
            "service \"\(service.name)\" has no VIP",
            "add `vip:` to the service; the pool reaches the leader through the VIP")
          continue
        }
        servers = [ServerConfiguration(name: "leader", endpoint: Endpoint(address: address, port: port))]
      } else {
        if service.kind == .unit || service.kind == .run && service.programs?.follow == nil {
          refuse("service \"\(service.name)\" has no replicas", "write role: leader")
        }
        for node in (configuration.cluster?.leaders ?? []).sorted() {
          guard let address = references.members[node.text] ?? nil else { continue }
          servers.append(
            ServerConfiguration(name: node.text, endpoint: Endpoint(address: address, port: port), member: node))
        }
      }
      for place in servers.indices { servers[place].tls = mention.tls }
      configuration.pools[index].servers = servers
    }
  }
}
