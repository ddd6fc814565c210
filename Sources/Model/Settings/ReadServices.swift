// `services:` – what is stateful and leads on one node only. Services are read before the VIPs, which learn here whom they follow.

import Control
import Primitives

extension Reader {
  private static let serviceKeys = Keys(
    [
      "kind", "run", "units", "vip", "ports", "lease", "failover", "prefer", "failback", "postgresql", "health_port",
      "open_replicas",
    ])
  private static let maximumPorts = 16
  private static let times = ["every", "timeout", "demote_timeout"]
  private static let serviceShape = "db: {kind: postgresql, vip: db, ports: [5432]}"
  private static let noKind =
    "write `kind: postgresql`, or `kind: unit` with `units`, or list your own programs under `run`"

  func services(_ field: Field, _ configuration: inout Configuration, _ references: inout References) {
    guard
      let entries = named(field, "service", maximum: ServiceConfiguration.limit, shape: Self.serviceShape),
      !entries.isEmpty
    else { return }
    guard references.hasCluster else {
      add(
        field.keyPosition, "services need a cluster", "add a `cluster` section with three members, or remove `services`"
      )
      return
    }
    if let cluster = configuration.cluster { checkVoters(cluster, field) }
    var owners: [String: String] = [:]
    for (name, entry) in entries {
      guard let fields = self.fields(entry, Self.serviceKeys, shape: "{kind: postgresql}") else { continue }
      let kind = self.kind(fields)
      let lease = serviceLease(fields["lease"], configuration.cluster, entry)
      var service = ServiceConfiguration(
        name: name, kind: kind ?? .run, programs: kind ?? .run != .run ? nil : fields["run"].flatMap(programs),
        ports: fields["ports"].flatMap(ports) ?? [], lease: lease,
        isAutomatic: choice(fields["failover"], ["automatic": true, "manual": false]) ?? true,
        prefer: fields["prefer"].flatMap { prefer($0, references, holds: "leads") })
      service.failback = failback(fields["failback"])
      if let run = fields["run"] { times(run, &service) }
      service.units = fields["units"].flatMap(units) ?? []
      service.vip = fields["vip"].flatMap { followedVIP($0, service, &references) }
      if let field = fields["postgresql"] { postgresql(field, configuration.cluster, &service) }
      if let cluster = configuration.cluster, cluster.spansSites { span(&service, fields, over: cluster) }
      // Debian gives its first cluster this port.
      if kind == .postgresql, fields["ports"] == nil, service.cluster == "15/main" { service.ports = [5432] }
      outsideBalancers(fields, &service)
      if let kind { checkKeys(of: kind, fields) }
      checkOwners(of: service, fields, &owners)
      configuration.warnings += warnings(service, configuration.cluster)
      configuration.services.append(service)
    }
  }

  // MARK: The kind, and what belongs to it

  private func kind(_ fields: Fields) -> ServiceConfiguration.Kind? {
    guard let field = fields["kind"] else {
      if fields["run"] != nil { return .run }
      add(fields.position, "\(fields.path) needs \"kind\"", fields["units"] == nil ? Self.noKind : "add kind: unit")
      return nil
    }
    return choice(
      field, ["postgresql": ServiceConfiguration.Kind.postgresql, "unit": .unit, "run": .run],
      meant: ["pg": "postgresql", "systemd": "unit", "service": "unit", "script": "run"])
  }

  private func checkKeys(of kind: ServiceConfiguration.Kind, _ fields: Fields) {
    let owners: [(key: String, kind: ServiceConfiguration.Kind)] = [
      ("units", .unit), ("postgresql", .postgresql),
    ]
    for (key, owner) in owners {
      if let field = fields[key], kind != owner {
        add(
          field.keyPosition, "\(field.path) has no meaning with kind: \(kind.rawValue)",
          "remove it, or write kind: \(owner.rawValue)")
      }
    }
    if kind != .run, let run = fields["run"] {
      // Its times; there are no programs.
      _ = self.fields(run, Keys(Self.times), shape: "{timeout: 10s, demote_timeout: 5s}")
    }
    if kind == .unit {
      _ = required(fields, "units", "the systemd units that run on the leader, for instance [nfs-server]") { $0 }
    }
    if kind == .run { _ = required(fields, "run", "your own programs: {check, promote, demote}") { $0 } }
  }

  private func programs(_ field: Field) -> ServiceConfiguration.Programs? {
    let names = ["check", "promote", "demote", "follow", "sync", "rebuild"]
    let keys = Keys(names + Self.times)
    let shape = "{check: PROGRAM, promote: PROGRAM, demote: PROGRAM}"
    guard let fields = self.fields(field, keys, shape: shape) else { return nil }
    func path(_ field: Field) -> String? { absolutePath(field, example: "/usr/local/bin/queue-\(field.name)") }
    let needed = names.prefix(3).map {
      required(fields, $0, "a program, for instance /usr/local/bin/queue-\($0)", path)
    }
    let others = names.dropFirst(3).map { fields[$0].flatMap(path) }
    let copying = names.dropFirst(3).filter { fields[$0] != nil }
    if copying.count == 1 || copying.count == 2 {
      add(
        field.position,
        "\(field.path) has only `\(copying.joined(separator: "` and `"))`, but a service that replicates its data "
          + "needs `follow`, `sync` and `rebuild`", "set all three programs, or none of them")
    }
    guard let check = needed[0], let promote = needed[1], let demote = needed[2] else { return nil }
    return ServiceConfiguration.Programs(
      check: check, promote: promote, demote: demote, follow: others[0], sync: others[1], rebuild: others[2])
  }

  /// The times under `run`, which has been checked by `programs`.
  private func times(_ run: Field, _ service: inout ServiceConfiguration) {
    guard case .mapping(let pairs) = run.value.content else { return }
    let range = TimeSpan.milliseconds(100) ... .seconds(3600)
    for pair in pairs {
      let field = Field(path: "\(run.path).\(pair.key)", keyPosition: pair.keyPosition, value: pair.value)
      switch pair.key {
      case "every": service.every = duration(field, range, example: "1s") ?? service.every
      case "timeout": service.timeout = duration(field, range, example: "10s") ?? service.timeout
      case "demote_timeout": service.demoteTimeout = duration(field, range, example: "5s") ?? service.demoteTimeout
      default: break
      }
    }
  }

  private func units(_ field: Field) -> [String]? {
    guard let items = list(field, orOne: true, item: "nfs-server") else { return nil }
    if !(1...ServiceConfiguration.limit).contains(items.count) {
      add(
        field.position, "\(field.path) has \(items.count) units", "it must have from 1 to \(ServiceConfiguration.limit)"
      )
    }
    return items.compactMap { item in
      guard let text = text(item, "the name of a unit", example: "nfs-server.service") else { return nil }
      guard let unit = SystemdUnit.fullName(text) else {
        add(
          item.position, "\(item.path): \"\(text.abbreviated)\" is not a valid systemd unit name",
          "a name as systemctl shows it, for instance nfs-server.service")
        return nil
      }
      return unit
    }
  }

  private func postgresql(_ field: Field, _ cluster: Configuration.Cluster?, _ service: inout ServiceConfiguration) {
    let shape = "{cluster: 15/main, synchronous: 1}"
    let keys = Keys(["cluster", "synchronous", "strict", "settings", "hba", "hba_last", "members"])
    guard let fields = self.fields(field, keys, shape: shape) else { return }
    service.postgresql = databaseOptions(fields, cluster)
    defer {
      if let strict = fields["strict"], service.postgresql.strict == true,
        service.synchronousCount(of: cluster?.leaders.count ?? 2) == 0
      {
        add(
          strict.position, "\(strict.path) needs a synchronous replica",
          "allow at least two members to lead, and set synchronous: 1 or more")
      }
    }
    if let field = fields["cluster"], let text = text(field, "a PostgreSQL cluster as VERSION/NAME", example: "15/main")
    {
      let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
      if parts.count == 2, (1...3).contains(parts[0].utf8.count), UInt8(parts[0]) != nil, NodeName.isValid(parts[1]) {
        service.cluster = text
      } else {
        add(
          field.position, "\(field.path): \"\(text.abbreviated)\" does not name a PostgreSQL cluster as VERSION/NAME",
          "for instance 15/main; pg_lsclusters lists them")
      }
    }
    guard let field = fields["synchronous"], let copies = integer(field, 0...Self.maximumMembers) else { return }
    service.synchronous = copies
    let databases = (cluster?.leaders.count ?? .max) - service.postgresql.neverPromoted.count
    guard copies >= databases else { return }
    add(
      field.position,
      "\(field.path) is \(copies), but only \(databases - 1) of the \(databases) members that may lead can be replicas",
      databases > 1
        ? "set it to at most \(databases - 1); with a lower value, writes continue when a replica fails"
        : "write 0, or add members")
  }

  // MARK: What clients reach

  private func ports(_ field: Field) -> [UInt16]? {
    guard let items = list(field, orOne: true, item: "5432") else { return nil }
    if items.count > Self.maximumPorts {
      add(field.position, "\(field.path) has \(items.count) ports", "at most \(Self.maximumPorts)")
    }
    return items.compactMap { integer($0, 1...65535).flatMap(UInt16.init(exactly:)) }
  }

  private func outsideBalancers(_ fields: Fields, _ service: inout ServiceConfiguration) {
    service.healthPort = integer(fields["health_port"], 1...65_535).map { UInt16($0) }
    service.openReplicas = flag(fields["open_replicas"]) ?? false
    if let field: Field = fields["open_replicas"], service.openReplicas, !service.hasCopies {
      add(field.keyPosition, "\(field.path): service \"\(service.name)\" has no replicas", "remove this key")
    }
  }

  private func followedVIP(_ field: Field, _ service: ServiceConfiguration, _ references: inout References) -> String? {
    guard let name = name(field, "VIP") else { return nil }
    guard references.vips.contains(name) else {
      add(
        field.position, "\(field.path): there is no VIP \"\(name)\"",
        Spelling.nearest(to: name, among: references.vips).map { "did you mean \"\($0)\"?" }
          ?? "add it under `vips`, for instance `\(name): {addresses: [192.0.2.100/24]}`")
      return nil
    }
    if let other = references.followed[name] {
      add(
        field.position, "\(field.path): VIP \"\(name)\" follows service \"\(other.name)\" already",
        "each service needs a VIP of its own")
      return nil
    }
    references.followed[name] = service
    return name
  }

  /// Ports, units and clusters of PostgreSQL belong to one service each.
  private func checkOwners(of service: ServiceConfiguration, _ fields: Fields, _ owners: inout [String: String]) {
    var things = service.ports.map { (what: "port \($0)", field: fields["ports"]) }
    if let port: UInt16 = service.healthPort { things.append((what: "port \(port)", field: fields["health_port"])) }
    things += service.units.map { (what: $0, field: fields["units"]) }
    if service.kind == .postgresql {
      things.append((what: "the PostgreSQL cluster \(service.cluster)", field: fields["postgresql"] ?? fields["kind"]))
    }
    for (what, field) in things {
      if let owner = owners[what], let field {
        let place = owner == service.name ? "is listed twice" : "belongs to service \"\(owner)\" too"
        add(field.position, "\(field.path): \(what) \(place)", "list it once, in one service only")
      }
      owners[what] = service.name
    }
  }

  // MARK: Leases and warnings

  private func serviceLease(_ field: Field?, _ cluster: Configuration.Cluster?, _ entry: Field) -> TimeSpan {
    let asked = leaseLength(field)
    guard let cluster else { return asked ?? Profile.none.lease }
    let lease = asked ?? cluster.lease
    checkLength(of: lease, field ?? entry, cluster)
    return lease
  }

  private func warnings(_ service: ServiceConfiguration, _ cluster: Configuration.Cluster?) -> [String] {
    guard service.kind == .postgresql, let members = cluster?.leaders.count else { return [] }
    let databases = members - service.postgresql.neverPromoted.count
    var warnings: [String] = []
    if service.synchronous == 0, databases > 1 {
      warnings.append(
        "service \"\(service.name)\" has `synchronous: 0`: acknowledged writes can be lost if its leader fails, "
          + "so no node takes over until you run `afloat resume \(service.name) --from NODE --accept-loss` "
          + "(remove `synchronous`, so that \(databases / 2) of the replicas "
          + "\(databases / 2 == 1 ? "confirms" : "confirm") each write)"
      )
    }
    if let copies = service.synchronous, copies > 0, copies < databases / 2 {
      warnings.append(
        "service \"\(service.name)\" has `synchronous: \(copies)`: a new leader must reach \(databases - copies) "
          + "of the \(databases) members with data, so failover can be blocked even with quorum "
          + "(remove `synchronous` to use the default, \(databases / 2))"
      )
    }
    if databases == 1, members > 1 {
      warnings.append("service \"\(service.name)\" has `promote: no` on all members but one, so no node can take over")
    }
    if service.ports.isEmpty {
      warnings.append(
        "service \"\(service.name)\" has no `ports`, so Afloat blocks the port that its cluster has at each start or reload "
          + "(add `ports` to let pools and probes use it too; pg_lsclusters shows the port)"
      )
    }
    return warnings
  }
}

/// Names of units as systemctl takes them.
package enum SystemdUnit {
  private static let types = [
    "service", "socket", "target", "mount", "automount", "swap", "timer", "path", "slice", "scope", "device",
  ]
  private static let signs = Set(":-_.\\@".utf8)

  /// With its suffix: `.service` where it has none. Nil if that is no unit's name.
  package static func fullName(_ text: String) -> String? {
    let hasType = text.split(separator: ".").dropFirst().last.map { types.contains(String($0)) } ?? false
    let name = hasType ? text : text + ".service"
    guard name.utf8.count < 256, name.first != ".", name.first != "-",
      name.utf8.allSatisfy({ byte in
        (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte) || signs.contains(byte)
      })
    else { return nil }
    return name
  }
}
