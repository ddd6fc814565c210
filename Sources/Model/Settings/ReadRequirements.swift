// `requires:` of a VIP – what a node needs before it may hold it.

import Control
import Primitives

extension Reader {
  static let maximumRequirementsPerVIP = 16
  private static let kinds = ["balancer", "pool", "interface", "script", "process", "file", "unit", "port", "check"]
  /// Each option with the kinds that take it.
  private static let requirementOptions: KeyValuePairs<String, [String]> = [
    "every": ["script", "unit"], "timeout": ["script", "unit"], "rise": ["script", "unit"], "fall": ["script", "unit"],
    "args": ["script"], "at_least": ["pool"], "at_vip": ["port"], "address": ["check"],
  ]
  private static let maximumScriptArguments: Int = 32
  private static let maximumArgumentByteCount: Int = 512
  private static let shape = "for instance `balancer`, or {script: /usr/local/bin/uplink-works, every: 2s}"

  /// The balancer where there are listeners, unless the file says otherwise.
  func requires(_ field: Field?, _ references: References) -> [Requirement] {
    guard let field else { return references.hasListeners ? [Requirement(.balancer)] : [] }
    guard let items = list(field, item: "balancer") else { return [] }
    if items.count > Self.maximumRequirementsPerVIP {
      add(
        items[Self.maximumRequirementsPerVIP].position, "\(field.path) has \(items.count) entries",
        "at most \(Self.maximumRequirementsPerVIP) are supported")
    }
    var requirements: [Requirement] = []
    for item in items {
      guard let requirement = requirement(item, references) else { continue }
      if requirements.contains(where: { $0.kind == requirement.kind }) {
        add(item.position, "\(item.path): \(requirement.kind.words) is listed twice", "keep one")
      }
      if requirement.kind == .balancer, !references.hasListeners {
        add(
          field.position, "\(field.path): cannot require the balancer, because there are no listeners",
          "remove it, or add listeners")
      }
      requirements.append(requirement)
    }
    return requirements
  }

  /// Further requirements add to the default, unless the list has `balancer: no`. The place at the end keeps the others' bits.
  func requireBalancer(_ vips: Field?, _ configuration: inout Configuration) {
    for (index, vip) in configuration.vips.enumerated() where !vip.requires.isEmpty && !vip.needsBalancer {
      guard configuration.listeners.contains(where: { $0.receives(at: vip) }),
        let field: Field = vips?[vip.name]?["requires"],
        list(field, item: "balancer")?.contains(where: { $0["balancer"] != nil }) == false
      else { continue }
      configuration.vips[index].requires.append(Requirement(.balancer))
    }
  }

  private func requirement(_ item: Field, _ references: References) -> Requirement? {
    if let text = item.text {
      if text == "balancer" { return Requirement(.balancer) }
      let remedy =
        Self.kinds.contains(text)
        ? "for instance {\(text): \(Self.example(text))}"
        : Spelling.nearest(to: text, among: Self.kinds).map { "did you mean \"\($0)\"?" } ?? Self.shape
      add(item.position, "\(item.path) cannot be \"\(text.abbreviated)\"", remedy)
      return nil
    }
    let keys = Keys(Self.kinds + Self.requirementOptions.map(\.key) + ["strict"])
    guard let fields = self.fields(item, keys, shape: Self.shape) else { return nil }
    let named = Self.kinds.filter { fields[$0] != nil }
    guard let kind = named.first, let value = fields[kind] else {
      add(item.position, "\(item.path) does not say what is required", Self.shape)
      return nil
    }
    if named.count > 1, let other = fields[named[1]] {
      let remedy: String =
        named == ["port", "check"] ? "move `port` into the check" : "write two entries, one for each"
      add(other.keyPosition, "\(item.path) has both `\(kind)` and `\(named[1])`", remedy)
    }
    for (key, kinds) in Self.requirementOptions where !kinds.contains(kind) {
      guard let option = fields[key] else { continue }
      add(
        option.keyPosition, "\"\(key)\" does not apply to \(kind) requirements",
        kind == "check" && kinds.contains("unit")
          ? "move it into the check"
          : "remove it; it is valid only together with `\(kinds.joined(separator: "` or `"))`")
    }
    let strict = flag(fields["strict"]) ?? false
    return self.kind(kind, value, fields, references).map { Requirement($0, strict: strict) }
  }

  private func kind(
    _ kind: String, _ value: Field, _ fields: Fields, _ references: References
  ) -> Requirement.Kind? {
    switch kind {
    case "pool": return pool(value, fields, references)
    case "interface": return interface(value).map { .interface($0) }
    case "script":
      var check: ScriptCheck? = absolutePath(value, example: Self.example(kind)).map { ScriptCheck(path: $0) }
      check?.arguments = fields["args"].map(scriptArguments) ?? []
      return timed(check, fields).map { .script($0) }
    case "unit":
      let name: String? = value.text.flatMap(SystemdUnit.fullName)
      if name == nil { wrongType(value, "the name of a systemd unit", example: Self.example(kind)) }
      return timed(name.map { ScriptCheck(unit: $0) }, fields).map { .script($0) }
    case "port":
      let port: TransportPort? = value.text.flatMap { TransportPort($0) }
      if port == nil { wrongType(value, "a port", example: "6443 or 53/udp") }
      // `locatePorts` adds the place.
      return port.map { flag(fields["at_vip"]) == true ? .portAtVIP($0, addresses: [], interface: "") : .port($0) }
    case "check": return ownCheck(value, fields).map { .check($0) }
    case "process": return processName(value).map { .process($0) }
    case "file": return absolutePath(value, example: Self.example(kind)).map { .file($0) }
    default:
      return value.isEmpty || flag(value) == true ? .balancer : nil
    }
  }

  private func pool(_ value: Field, _ fields: Fields, _ references: References) -> Requirement.Kind? {
    let atLeast = integer(fields["at_least"], 1...1024) ?? 1
    guard let name = name(value, "pool") else { return nil }
    guard references.pools.contains(name) else {
      let nearest = Spelling.nearest(to: name, among: references.pools)
      add(
        value.position, "\(value.path): there is no pool \"\(name)\"",
        nearest.map { "did you mean \"\($0)\"?" } ?? "add it under pools")
      return nil
    }
    guard references.hasListeners else {
      add(
        value.position, "\(value.path): pools are not health-checked without listeners",
        "add listeners, or require a `script` instead of the pool")
      return nil
    }
    return .pool(name, atLeast: atLeast)
  }

  private func ownCheck(_ field: Field, _ fields: Fields) -> OwnCheck? {
    guard var settings: HealthCheckConfiguration = check(field) else { return nil }
    let ports: [HealthCheckConfiguration.Database: UInt16] = [.mysql: 3306, .postgresql: 5432, .redis: 6379]
    let (name, usualPort): (String, UInt16?)
    switch settings.kind {
    case .none, .script:
      add(
        field.position, "\(field.path) must be a check over the network",
        "for a script, write {script: PATH} without `check`")
      return nil
    case .tcp: (name, usualPort) = ("tcp", nil)
    case .udp: (name, usualPort) = ("udp", nil)
    case .grpc: (name, usualPort) = ("grpc", nil)
    case .dns: (name, usualPort) = ("dns", 53)
    // The query may hold a token.
    case .http(let path, _, _, _):
      (name, usualPort) = ("http \(path.prefix { $0 != "?" })", settings.usesTLS == true ? 443 : 80)
    case .database(let database, _): (name, usualPort) = (database.rawValue, ports[database])
    case .login(let login):
      (name, usualPort) = (login.role == .synced ? "galera" : login.database.rawValue, ports[login.database])
    }
    guard let port: UInt16 = settings.port ?? usualPort else {
      add(field.position, "\(field.path) needs a port", "for instance {check: {tcp: yes, port: 8080}}")
      return nil
    }
    settings.port = port
    let address: IPAddress? = self.address(fields["address"], "an address of this node", example: "127.0.0.1")
    return OwnCheck(settings, words: "\(name) on port \(port)", address: address)
  }

  private func scriptArguments(_ field: Field) -> [String] {
    guard let items: [Field] = list(field, item: "--quiet") else { return [] }
    let words: [String] = items.compactMap(\.text).filter {
      $0.utf8.count <= Self.maximumArgumentByteCount && !$0.utf8.contains(0)
    }
    if words.count != items.count || words.count > Self.maximumScriptArguments {
      add(
        field.position,
        "\(field.path) must list up to \(Self.maximumScriptArguments) texts of up to \(Self.maximumArgumentByteCount) bytes",
        "put each argument in quotation marks")
    }
    return words
  }

  private func timed(_ check: ScriptCheck?, _ fields: Fields) -> ScriptCheck? {
    let longest = TimeSpan.seconds(3600)
    let every = duration(fields["every"], .milliseconds(100)...longest, example: "2s")
    let timeout = duration(fields["timeout"], .milliseconds(10)...longest, example: "1s")
    let rise = integer(fields["rise"], 1...100)
    let fall = integer(fields["fall"], 1...100)
    guard var check else { return nil }
    if let every { check.every = every }
    if let timeout { check.timeout = timeout }
    if let rise { check.rise = rise }
    if let fall { check.fall = fall }
    return check
  }

  /// A name as the kernel and `ps -e` show it, or that of the executable.
  private func processName(_ field: Field) -> String? {
    guard let name = text(field, "the name of a process", example: Self.example("process")) else { return nil }
    guard !name.contains("/"), !name.utf8.contains(where: { $0 < 32 }), name.utf8.count <= 255 else {
      add(
        field.position, "\(field.path): \"\(name.abbreviated)\" is not the name of a process",
        "write the name of its executable without a directory, for instance \(Self.example("process"))")
      return nil
    }
    return name
  }

  /// A path from the root, without arguments.
  func absolutePath(_ field: Field, example: String) -> String? {
    guard let path = text(field, "a path", example: example) else { return nil }
    guard path.hasPrefix("/"), path.utf8.count < 4096, !path.utf8.contains(where: { $0 < 32 }) else {
      add(
        field.position, "\(field.path): \"\(path.abbreviated)\" is not an absolute path",
        "it must start with /, for instance \(example)")
      return nil
    }
    if pathPositions[path] == nil { pathPositions[path] = field.position }
    return path
  }

  private static func example(_ kind: String) -> String {
    switch kind {
    case "pool": "app"
    case "interface": "eth1"
    case "script": "/usr/local/bin/uplink-works"
    case "process", "unit": "nginx"
    case "port": "6443"
    case "check": "dns"
    default: "/run/app/ready"
    }
  }
}

extension Configuration {
  /// Of the VIPs and the DNS names.
  mutating func updateOwnChecks(_ change: (inout OwnCheck) -> Void) {
    func update(_ requires: inout [Requirement]) {
      for case (let place, .check(var check)) in requires.map(\.kind).enumerated() {
        change(&check)
        requires[place].kind = .check(check)
      }
    }
    for index in vips.indices { update(&vips[index].requires) }
    guard var names: [DNSConfiguration.Name] = dns?.names else { return }
    for index in names.indices { update(&names[index].requires) }
    dns?.names = names
  }

  mutating func locatePorts() {
    for (index, vip) in vips.enumerated() {
      for case (let place, .portAtVIP(let port, _, _)) in vip.requires.map(\.kind).enumerated() {
        vips[index].requires[place].kind = .portAtVIP(
          port, addresses: vip.addresses.map(\.address), interface: vip.interface)
      }
    }
  }
}
