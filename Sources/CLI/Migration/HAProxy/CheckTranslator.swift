// Health checks of a backend. HAProxy's checks of mail and directories become dialogues of bytes.

struct CheckTranslator {
  private static let kinds =
    "httpchk tcp-check redis-check smtpchk pgsql-check mysql-check ldap-check ssl-hello-chk external-check"
  private static let byScript = "For a custom check, use `check: {script: PATH}`."

  let backend: Section
  let servers: [Server]
  let global: [Directive]
  let draft: Draft

  func check() -> YAML {
    let checked = servers.filter { $0.options.has("check") }
    noteTracking(hasCheck: !checked.isEmpty)
    guard !checked.isEmpty else { return servers.contains { $0.options.has("track") } ? "tcp" : "none" }
    var check = kind()
    let ports = checked.map { $0.options["port"]?.port ?? $0.port }
    if ports != checked.map(\.port) {
      check["port"] = check["port"] ?? checked.shared("port") { $0.number("port", 1...65_535) }
      if ports.distinct.count > 1 {
        backend.head.note(
          .incomplete,
          "HAProxy checked these servers on different ports. "
            + "Afloat checks them all on the same port, because a pool has only one `check.port`. \(Self.byScript)")
      }
    }
    if check["script"] == nil {
      check["tls"] = checked.shared("check-ssl", .incomplete) { $0.has("check-ssl") ? "yes" : nil } ?? check["tls"]
    }
    if check["tls"] != nil, let plain = checked.first(where: { !$0.options.has("ssl") }) {
      if checked.allSatisfy({ $0.options["verify"] ?? global.take("ssl-server-verify")?[1] == "none" }),
        !plain.options.has("crt")
      {
        check["tls"] = .of(["verify": "no"])
      } else {
        check = Self.withHello(insteadOf: check, plain.line)
      }
    }
    // A stricter check than a connection to its own port may take an unchecked server down for good.
    _ = servers.shared("check", check == Self.dialogue([]) ? .changed : .incomplete) { $0.has("check") ? "yes" : nil }
    for server in checked
    where check["port"] == nil && server.line.words.contains(where: { $0.hasPrefix("send-proxy") }) {
      _ = server.options.has("check-send-proxy")
    }
    let every = checked.shared("inter") { $0.duration("inter") } ?? "2s"
    check["every"] = every
    for (key, name) in [("fast", "fastinter"), ("down", "downinter")] {
      check[key] = checked.shared(name) { $0.duration(name) } ?? every
    }
    check["timeout"] = timeout(every: every, onlyConnects: check["tcp"] == "yes")
    for key in ["rise", "fall"] { check[key] = checked.shared(key) { $0.number(key, 1...100) } }
    return .map(check)
  }

  private func noteTracking(hasCheck: Bool) {
    for option in servers.compactMap({ $0.options.all("track").last }) {
      option.line.note(
        .incomplete,
        "track: this server no longer follows the other one into DOWN, DRAIN or MAINT, so drain and maintain it in both pools. "
          + (hasCheck
            ? "It now gets its own pool's check."
            : "Its check now only connects: copy the other pool's `check` to this pool."))
    }
  }

  /// With `timeout check`, HAProxy connects within `inter` and `timeout connect`, and then waits that long. Afloat has one limit.
  private func timeout(every: YAML, onlyConnects: Bool) -> YAML {
    guard let reading = backend.timeout("check", hours: 1) else { return every }
    let connecting = [every, backend.timeout("connect")].compactMap { $0?.milliseconds }.min() ?? 0
    if onlyConnects { return .word(connecting.asDuration) }
    if reading.milliseconds != connecting {
      backend.all("timeout", "check").last?
        .note(
          .changed,
          "`timeout check` becomes `check.timeout`, which also includes the time to connect. "
            + "Marking an unreachable server down may therefore take more or less time than in HAProxy.")
    }
    return reading
  }

  private func kind() -> Mapping {
    guard let option = backend.option(among: Self.kinds) else { return Self.dialogue([]) }
    switch option[1] {
    case "httpchk": return http(option)
    case "tcp-check": return tcp()
    case "redis-check": return Mapping(["redis": "yes"])
    case "smtpchk":
      let greeting = option.words.count == 4 ? "\(option[2]) \(option[3])" : "HELO localhost"
      return Self.dialogue([("expect", .text("220")), ("send", .text(greeting + "\r\n")), ("expect", .text("250"))])
    case "pgsql-check": return Mapping(["postgresql": Self.account(option)])
    case "ldap-check":
      // An anonymous bind, answered by success.
      return Self.dialogue([("send", Self.hex("300c020101600702010304008000")), ("expect", Self.hex("0a0100"))])
    case "mysql-check": return Mapping(["mysql": Self.account(option)])
    case "ssl-hello-chk": return Self.hello
    default: return external(option)
    }
  }

  /// A ClientHello of TLS 1.2. As in HAProxy any record is a good answer, also an alert, and each holds the version 3.
  private static var hello: Mapping {
    let random = String(repeating: "00", count: 32)
    return dialogue([("send", hex("160301002f 0100002b 0303 \(random) 00 0004c02bc02f 0100")), ("expect", hex("03"))])
  }

  /// When only the check speaks TLS, it has no CA or client certificate of its own, so a full handshake might fail.
  private static func withHello(insteadOf check: Mapping, _ line: Directive) -> Mapping {
    line.note(
      check["tcp"] == "yes" ? .changed : .incomplete,
      "The health check now only tests that the server responds to a TLS ClientHello. For a full check, "
        + "set `check: {tls: yes}` if this host trusts the server's certificate, or else `check: {tls: {verify: no}}`."
    )
    var result = hello
    result["port"] = check["port"]
    return result
  }

  private static func hex(_ digits: String) -> YAML { .map(Mapping(["hex": .text(digits)])) }

  private static func dialogue(_ steps: [(String, YAML)]) -> Mapping {
    Mapping(["tcp": steps.isEmpty ? "yes" : .list(steps.map { .map(Mapping([$0: $1])) })])
  }

  private static func account(_ option: Directive) -> YAML {
    .of(["user": option.words.value(after: "user").map(YAML.text)]) ?? "yes"
  }

  private func external(_ option: Directive) -> Mapping {
    guard let command = backend.take("external-check", "command") else {
      option.note(.missing, "There is no external-check command, so the check only opens a TCP connection.")
      return Self.dialogue([])
    }
    command.note(
      .changed,
      "This check becomes `check.script`: a generated script runs the command as the user `afloat`, "
        + "and passes it the server's name, address and port.")
    let path = backend.take("external-check", "path").map { ["export PATH=" + $0[2].quotedForShell] } ?? []
    let lines = [
      #"export HAPROXY_PROXY_NAME="$AFLOAT_POOL" HAPROXY_SERVER_NAME="$AFLOAT_SERVER""#,
      #"export HAPROXY_SERVER_ADDR="$AFLOAT_ADDRESS" HAPROXY_SERVER_PORT="$AFLOAT_PORT""#,
      #"exec \#(command[2].quotedForShell) NOT_USED NOT_USED "$AFLOAT_ADDRESS" "$AFLOAT_PORT""#,
    ]
    return Mapping(["script": draft.script("check-\(backend.name)", path + lines, isPrivate: false)])
  }

  /// The steps on the first connection. A backend's own steps replace those of its defaults.
  private func steps(_ keyword: String, into check: inout Mapping) -> [Directive] {
    let own = backend.head.children.all(keyword)
    var steps = (own.isEmpty ? backend.inherited.all(keyword) : own).filter { $0[1] != "comment" }[...]
    if let first = steps.first, first[1] == "connect" {
      steps.removeFirst()
      check["port"] = first.take().words.value(after: "port").flatMap { first.number($0, 1...65_535) }
      if first.words.contains("ssl") { check["tls"] = "yes" }
      if first.words.contains(where: { $0.isOne(of: "addr sni alpn proto send-proxy") }) {
        first.note(.incomplete, "Only the `port` and `ssl` options of this line are imported. \(Self.byScript)")
      }
    }
    for step in steps.drop(while: { $0[1] != "connect" }) {
      step.note(
        .incomplete, "An Afloat health check opens only one connection, so this step is skipped. \(Self.byScript)")
    }
    return Array(steps.prefix { $0[1] != "connect" })
  }

  private func tcp() -> Mapping {
    var check = Mapping(["tcp": ""])
    var dialogue: [(String, YAML)] = []
    for step in steps("tcp-check", into: &check) {
      switch (step[1], step[2]) {
      case ("send", let text) where text.allSatisfy(\.isASCII): dialogue.append(("send", .text(text)))
      case ("send-binary", let digits): dialogue.append(("send", Self.hex(digits)))
      case ("expect", "string"): dialogue.append(("expect", .text(step[3])))
      case ("expect", "rstring") where step[3] == step[3].escapedForPattern: dialogue.append(("expect", .text(step[3])))
      case ("expect", "binary"): dialogue.append(("expect", Self.hex(step[3])))
      default:
        step.note(
          .incomplete, "Check steps can only send and expect fixed bytes, so this step is skipped. \(Self.byScript)")
      }
      step.take()
    }
    check.merge(Self.dialogue(dialogue))
    return check
  }

  private func http(_ option: Directive) -> Mapping {
    var check = Mapping(["http": "", "method": ""])
    var method = option.words.count > 3 ? option[2] : "OPTIONS"
    var path = option.words[at: 3] ?? option.words[at: 2] ?? "/"
    var headers = option.words(from: 4).joined(separator: " ").lines.dropFirst().filter { !$0.isEmpty }.map {
      (name: $0.parts(":")[0], value: $0.drop { $0 != ":" }.dropFirst().trimmed, line: option)
    }
    var expect = Mapping()
    for step in steps("http-check", into: &check) {
      if step[1] == "expect" { expectation(step.take(), into: &expect) }
      if step[1] == "disable-on-404" {
        step.note(
          .incomplete,
          "A 404 response to the health check now marks the server down instead of draining it. "
            + "To drain it, use `afloat server`.")
      }
      guard step[1] == "send" else { continue }
      method = step.take().words.value(after: "meth") ?? method
      path = step.words.value(after: "uri") ?? path
      headers += step.words.indices.filter { step[$0] == "hdr" }.map { (step[$0 + 1], step[$0 + 2], step) }
      if step.words.contains(where: { $0.isOne(of: "body body-lf uri-lf") }) {
        step.note(
          .incomplete,
          "Afloat's HTTP checks cannot send a body or a variable path, so that part of the line is ignored. \(Self.byScript)"
        )
      }
    }
    var fields = Mapping()
    for (name, value, line) in headers {
      let obstacle =
        name.lowercased() == "host"
        ? "`check.host` takes only a fixed name with an optional port."
        : fields[name] != nil
          ? "an earlier value has that name." : ActionReader.obstacle(toHeader: name, isOfResponse: false)
      if name.lowercased() == "host", value.isMade(of: ".-_:") {
        check["host"] = .text(value)
      } else if obstacle == nil, let text = ActionReader.fieldValue(value) {
        fields[name] = .text(text)
      } else if "\(name) \(value)".lowercased() != "connection close" {
        line.note(
          name.lowercased() == "connection" ? .changed : .incomplete,
          "The health check no longer sends this \(name) header: "
            + (obstacle ?? "`check.headers` takes only fixed values of printable ASCII, up to 1 KiB.")
            + " To send a raw request, use `check: {tcp: {send, expect}}`."
        )
      }
    }
    if !path.hasPrefix("/") || path.contains(" ") || !method.isToken {
      option.note(.incomplete, "The import cannot use this method or path, so the check sends OPTIONS /.")
      (method, path) = ("OPTIONS", "/")
    }
    if check["host"] == nil {
      option.note(
        .changed,
        "The health check now always uses HTTP/1.1, and sends the server's address in a Host header. "
          + "Set `check.host` to change that header.")
    }
    check.merge(
      Mapping([
        "http": .text(path), "method": .text(method.uppercased()), "headers": fields.value, "expect": expect.value,
      ]))
    return check
  }

  private func expectation(_ line: Directive, into expect: inout Mapping) {
    let isNegated = line[2].hasPrefix("!")
    let words = line.words(from: line[2] == "!" ? 3 : 2) + ["", ""]
    let (kind, value) = (words[0].after("!") ?? words[0], words[1])
    if kind.isOne(of: "string rstring"), expect["body_regex"] == nil, expect["body_contains"] == nil {
      let pattern = kind == "string" ? value.escapedForPattern : Self.allowingFinalLineFeed(value)
      let key = kind == "string" && !isNegated ? "body_contains" : "body_regex"
      expect[key] = .text(isNegated ? "(?s)^(?!.*(?:\(pattern)))" : kind == "string" ? value : pattern)
      expect["status"] = expect["status"] ?? "200-599"
    } else if let fits = Self.statusTest(kind, value), let ranges = Self.ranges({ fits($0) != isNegated }) {
      expect["status"] = ranges
    } else {
      line.note(
        .incomplete,
        "A check can only expect status codes and one body pattern, so this line is skipped. \(Self.byScript)")
    }
  }

  /// HAProxy's `$` also holds before a final line feed, and Afloat's does not.
  private static func allowingFinalLineFeed(_ pattern: String) -> String {
    if pattern.contains("(?m") { return pattern }
    var (result, isEscaped, isInClass) = ("", false, false)
    for character in pattern {
      result += character == "$" && !isEscaped && !isInClass ? #"\Z"# : String(character)
      if !isEscaped, character == "[" || character == "]" { isInClass = character == "[" }
      isEscaped = character == "\\" && !isEscaped
    }
    return result
  }

  private static func statusTest(_ kind: String, _ value: String) -> ((Int) -> Bool)? {
    if kind == "rstatus", value.count <= 64, value.isMade(of: #"^$()[]|-.\{}"#), !value.contains("){"),
      let pattern = try? Regex(value)
    {
      return { "\($0)".contains(pattern) }
    }
    let ranges = value.parts(",").map(Bind.ports)
    guard kind == "status", !ranges.contains(nil) else { return nil }
    return { status in ranges.contains { $0?.contains(status) == true } }
  }

  private static func ranges(_ fits: (Int) -> Bool) -> YAML? {
    let runs = Array(200...599).split { !fits($0) }
    return .oneOrList(runs.map { [$0.first, $0.last].compactMap { $0?.description }.distinct.joined(separator: "-") })
  }
}
