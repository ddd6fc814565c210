// `check:` of a pool – how the balancer finds out whether a server works.

import Control
import Patterns
import Primitives

extension Reader {
  private static let timing = ["every", "timeout", "rise", "fall", "fast", "down", "port"]
  private static let shortest = TimeSpan.milliseconds(10)
  /// Between two runs of a script.
  private static let shortestOfScripts = TimeSpan.milliseconds(100)
  private static let kinds = ["http", "tcp", "script", "grpc", "mysql", "postgresql", "redis", "udp", "dns", "galera"]
  private static let ofHTTP = ["method", "host", "expect", "headers"]
  private static let checkShape = "{http: /healthz}, {script: PATH}, tcp or none"
  private static let udpShape = "{udp: {send: PING, expect: PONG}}"
  /// Longer than the 3 s after which the kernel reports a neighbour as unreachable.
  private static let timeoutWithoutResponse = TimeSpan.seconds(4)
  private static let scriptExample = "/usr/local/bin/app-works"

  func check(_ field: Field) -> HealthCheckConfiguration? {
    guard case .mapping(let pairs) = field.value.content else { return wordCheck(field) }
    let named = Self.kinds.filter { kind in pairs.contains { $0.key == kind } }
    // Keys of the other kinds are found below, with a better message than "unknown".
    let own = named.first == "http" ? ["http"] + Self.ofHTTP : named.isEmpty ? ["tcp"] : [named[0]]
    let others = (Self.kinds + Self.ofHTTP).filter { !own.contains($0) }
    guard
      let fields = self.fields(field, Keys(own + Self.timing + others + ["tls"]), shape: Self.checkShape)
    else { return nil }
    refuseKeysOfOtherKinds(fields, named, in: field)
    // With `tls` alone, the check is the connection and its handshake.
    guard let name = named.first ?? fields["tls"].map({ _ in "tcp" }) else {
      let isExplained = Self.ofHTTP.contains { fields[$0] != nil }
      if !isExplained { add(field.position, "\(field.path) does not say what to check", "write \(Self.checkShape)") }
      return nil
    }
    var laterSteps: [HealthCheckConfiguration.Step] = []
    let kind =
      switch name {
      case "http": httpCheck(fields)
      case "grpc": fields["grpc"].flatMap { grpcCheck($0) }
      case "script": fields["script"].flatMap { scriptCheck($0) }
      case "tcp": tcpCheck(fields["tcp"], &laterSteps)
      case "udp": fields["udp"].flatMap(udpCheck)
      case "dns": fields["dns"].flatMap(dnsCheck)
      case "galera": galeraCheck(fields["galera"])
      default: fields[name].flatMap(databaseCheck)
      }
    guard let kind else { return nil }
    var check = HealthCheckConfiguration(kind: kind)
    check.laterSteps = laterSteps
    check.headers = fields["headers"].map(checkHeaders) ?? []
    if let tls = fields["tls"], case .mapping = tls.value.content {
      check.usesTLS = true
      if flag(self.fields(tls, Keys(["verify"]), shape: "{verify: no}")?["verify"]) == false { check.verifies = false }
    } else {
      check.usesTLS = flag(fields["tls"])
    }
    if check.login?.needsLibrary == true, check.usesTLS == true, let tls = fields["tls"] {
      add(
        tls.keyPosition, "\"tls\" has no meaning in a \(name) login",
        "remove it; the login uses TLS if the server offers it")
    }
    if case .udp(_, nil) = kind {
      // A host's ports share one ICMP error a second. Quick retries would use them up, and a closed port would pass.
      (check.timeout, check.fast, check.fall) = (Self.timeoutWithoutResponse, .seconds(2), 2)
    }
    readTiming(fields, name == "script" ? Self.shortestOfScripts : Self.shortest, into: &check)
    if case .udp(_, nil) = kind, check.timeout < Self.timeoutWithoutResponse, let timeout = fields["timeout"] {
      add(timeout.position, "\(timeout.path) is so short that a dead host passes", "use 4s or more, or add udp.expect")
    }
    return check
  }

  /// As in `check: tcp`.
  private func wordCheck(_ field: Field) -> HealthCheckConfiguration? {
    let kinds: KeyValuePairs<String, HealthCheckConfiguration.Kind> = [
      "tcp": .tcp(send: [], expect: []), "none": .none,
    ]
    if let text = field.text, ["http", "script"].contains(text) {
      let example = text == "http" ? "/healthz" : Self.scriptExample
      add(field.position, "\(field.path): \(text) needs a path", "for instance {\(text): \(example)}")
      return nil
    }
    if field.text == "udp" {
      add(field.position, "\(field.path): udp needs a datagram to send", "for instance \(Self.udpShape)")
      return nil
    }
    if field.text == "galera" { return galeraCheck(nil).map(HealthCheckConfiguration.init) }
    if field.text == "dns" { return HealthCheckConfiguration(kind: .dns(name: nil)) }
    if field.text == "grpc" { return HealthCheckConfiguration(kind: .grpc(service: "")) }
    if let database = field.text.flatMap(HealthCheckConfiguration.Database.init) {
      return HealthCheckConfiguration(kind: .database(database, user: nil))
    }
    if field.text == "tls" {
      var check = HealthCheckConfiguration(kind: .tcp(send: [], expect: []))
      check.usesTLS = true
      return check
    }
    return choice(field, kinds, besides: ["{http: /healthz}", "{script: PATH}"]).map {
      HealthCheckConfiguration(kind: $0)
    }
  }

  /// `named` has the kinds of checks that the mapping names.
  private func refuseKeysOfOtherKinds(_ fields: Fields, _ named: [String], in field: Field) {
    if named.count > 1, let other = fields[named[1]] {
      add(other.keyPosition, "\(field.path) is both \(named[0]) and \(named[1])", "keep one")
    }
    if named.first != "http" {
      for key in Self.ofHTTP {
        guard let option = fields[key] else { continue }
        let remedy =
          named.isEmpty
          ? "add http: /healthz"
          : ["tcp", "udp"].contains(named[0])
            ? "remove it; a \(named[0]) check is written as `\(named[0]): {send: TEXT, expect: TEXT}`" : "remove it"
        add(option.keyPosition, "\"\(key)\" is valid only in an http check", remedy)
      }
    }
    if let name = named.first, ["script", "udp", "dns"].contains(name), let tls = fields["tls"] {
      add(tls.keyPosition, "\"tls\" has no meaning in a \(name) check", "remove it")
    }
  }

  private func checkHeaders(_ field: Field) -> [FieldText] {
    guard let host = field.value.pairs.first(where: { $0.key.lowercased() == "host" }) else {
      return headerFields(field, isRequest: true, mayForward: true)
    }
    add(host.keyPosition, "\(field.path) cannot set Host", "use the check's key `host`")
    return []
  }

  private func dnsCheck(_ field: Field) -> HealthCheckConfiguration.Kind? {
    if field.turnsOn { return .dns(name: nil) }
    let labels: [Substring] = field.text?.split(separator: ".") ?? []
    guard let name: String = field.text, name.utf8.count <= 253, !labels.isEmpty, !name.hasPrefix("."),
      name.split(separator: ".", omittingEmptySubsequences: false).dropLast().allSatisfy({ !$0.isEmpty }),
      labels.allSatisfy({
        $0.utf8.count <= 63 && $0.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
      })
    else {
      wrongType(field, "yes or a DNS name", example: "www.example.org")
      return nil
    }
    return .dns(name: name)
  }

  private func scriptCheck(_ field: Field) -> HealthCheckConfiguration.Kind? {
    absolutePath(field, example: Self.scriptExample).map { .script(path: $0) }
  }

  private func grpcCheck(_ field: Field) -> HealthCheckConfiguration.Kind? {
    if field.turnsOn { return .grpc(service: "") }
    guard let name = field.text, name.isEmpty || HTTPWords.isVisible(name), name.utf8.count <= 255 else {
      wrongType(field, "the name of a gRPC service, or \"\" for the whole server", example: "shop.Orders")
      return nil
    }
    return .grpc(service: name)
  }

  private func readTiming(_ fields: Fields, _ shortest: TimeSpan, into check: inout HealthCheckConfiguration) {
    let range = shortest ... .seconds(3600)
    if let span = duration(fields["every"], range, example: "2s") { check.every = span }
    if let span = duration(fields["timeout"], Self.shortest ... .seconds(3600), example: "1s") { check.timeout = span }
    if let count = integer(fields["rise"], 1...100) { check.rise = count }
    if let count = integer(fields["fall"], 1...100) { check.fall = count }
    if fields["fast"] == nil {
      // "While changing" is never slower than the ordinary rhythm, unless asked for.
      check.fast = min(check.fast, check.every)
    } else if let span = duration(fields["fast"], range, example: "500ms") {
      check.fast = span
    }
    if let port = integer(fields["port"], 1...65_535) { check.port = UInt16(port) }
    // A replica fails for a moment before its promotion, and the pool has no server until its next check.
    if check.login?.role == .primary { check.down = min(check.down, check.every) }
    if let span = duration(fields["down"], range, example: "5s") { check.down = span }
  }

  /// Each step of the result but the last expects something.
  private func steps(_ field: Field) -> [HealthCheckConfiguration.Step] {
    let shape = "{send: TEXT} or {expect: TEXT}"
    let items = list(field, item: shape) ?? []
    if !(1...32).contains(items.count) {
      add(field.position, "\(field.path) has \(items.count) steps", "list from 1 to 32")
    }
    var steps = [HealthCheckConfiguration.Step()]
    for item in items {
      guard let fields = self.fields(item, Keys(["send", "expect"]), shape: shape) else { continue }
      if !steps[steps.count - 1].expect.isEmpty { steps.append(.init()) }
      steps[steps.count - 1].send += bytes(fields["send"])
      steps[steps.count - 1].expect = bytes(fields["expect"])
    }
    return steps
  }

  private func tcpCheck(_ field: Field?, _ laterSteps: inout [HealthCheckConfiguration.Step])
    -> HealthCheckConfiguration.Kind?
  {
    guard let field else { return .tcp(send: [], expect: []) }
    if case .sequence = field.value.content {
      let steps = steps(field)
      laterSteps = Array(steps.dropFirst())
      return .tcp(send: steps[0].send, expect: steps[0].expect)
    }
    if let word = field.word?.lowercased(), ["yes", "true", "on"].contains(word) { return .tcp(send: [], expect: []) }
    guard
      let fields = self.fields(
        field, Keys(["send", "expect"]),
        shape: "{tcp: {send: PING, expect: PONG}}, or `check: tcp` to test only the connection")
    else {
      return nil
    }
    return .tcp(send: bytes(fields["send"]), expect: bytes(fields["expect"]))
  }

  private func udpCheck(_ field: Field) -> HealthCheckConfiguration.Kind? {
    func payload(_ field: Field) -> [UInt8] { field.text == "" ? [] : bytes(field) }
    guard let fields = self.fields(field, Keys(["send", "expect"]), shape: Self.udpShape) else { return nil }
    let expect = fields["expect"].map(payload)
    guard let send = required(fields, "send", "for instance PING", { payload($0) }) else { return nil }
    return .udp(send: send, expect: expect)
  }

  /// Text, or `{hex: "00d2ff"}`.
  private func bytes(_ field: Field?) -> [UInt8] {
    guard let field else { return [] }
    var bytes: [UInt8] = []
    if case .mapping = field.value.content {
      guard let fields = self.fields(field, Keys(["hex"]), shape: "{hex: \"0000 0008\"}"),
        let hex = required(fields, "hex", "for instance \"0000 0008\"", { text($0, "bytes", example: "\"0000 0008\"") })
      else { return [] }
      let digits = hex.filter { $0 != " " }
      let values = digits.compactMap { $0.isASCII ? $0.hexDigitValue : nil }
      if values.count != digits.count || values.count % 2 == 1 {
        add(field.position, "\(field.path).hex must be pairs of hexadecimal digits", "for instance \"0000 0008\"")
        return []
      }
      bytes = stride(from: 0, to: values.count, by: 2).map { UInt8(values[$0] << 4 | values[$0 + 1]) }
    } else if let text = self.text(field, "text", example: "\"PING\\r\\n\"") {
      if !text.utf8.allSatisfy({ $0 < 128 }) {
        add(
          field.position,
          "\(field.path) has non-ASCII characters, whose encoding is ambiguous",
          "write bytes as {hex: \"00d2 ff\"}")
      }
      bytes = Array(text.utf8)
    }
    if bytes.count > 4096 {
      add(field.position, "\(field.path) has \(bytes.count) bytes", "at most 4096 are supported")
    }
    return bytes
  }

  private func httpCheck(_ fields: Fields) -> HealthCheckConfiguration.Kind? {
    let path = fields["http"].flatMap { checkPath($0) }
    var method = "GET"
    if let field = fields["method"], let text = self.text(field, "a method", example: "GET") {
      if HTTPWords.isToken(text), text == text.uppercased(), text != "CONNECT", text.utf8.count <= 32 {
        method = text
      } else {
        add(
          field.position, "\(field.path): \"\(text.abbreviated)\" is not a valid HTTP method for a check",
          "for instance GET, HEAD or OPTIONS")
      }
    }
    let host = fields["host"].flatMap { hostName($0) }
    let expected = expectation(fields["expect"])
    if method == "HEAD", let body = expected.bodyPosition {
      add(
        body, "\(fields.path): the response to HEAD has no body to check",
        "use method: GET, or remove body_contains and body_regex")
    }
    return path.map {
      .http(path: $0, method: method, host: host, expect: expected.answer)
    }
  }

  /// The value of a Host header.
  func hostName(_ field: Field) -> String? {
    guard let text = self.text(field, "a host name", example: "www.example.org") else { return nil }
    guard HTTPWords.isVisible(text), !text.contains("/"), !text.contains("@"), text.utf8.count <= 255 else {
      add(
        field.position, "\(field.path): \"\(text.abbreviated)\" is not a valid host name",
        "for instance www.example.org")
      return nil
    }
    return text
  }

  func checkPath(_ field: Field) -> String? {
    guard let path = text(field, "a path", example: "/healthz") else { return nil }
    guard path.hasPrefix("/"), HTTPWords.isVisible(path), !path.contains("#"), path.utf8.count <= 2048 else {
      let remedy = "it must start with / and have no spaces, for instance /healthz"
      add(field.position, "\(field.path): \"\(path.abbreviated)\" is not a path", remedy)
      return nil
    }
    return path
  }

  private func expectation(
    _ field: Field?
  ) -> (answer: HealthCheckConfiguration.Expectation, bodyPosition: Position?) {
    var answer = HealthCheckConfiguration.Expectation()
    let keys = Keys(["status", "body_contains", "body_regex"])
    guard let field, let fields = self.fields(field, keys, shape: "{status: 200-399, body_contains: ok}") else {
      return (answer, nil)
    }
    if let field = fields["status"], let items = list(field, orOne: true, item: "200, 300-399") {
      let status = items.compactMap { statusRange($0) }
      if items.isEmpty { add(field.position, "\(field.path) is empty", "for instance 200-399") }
      if !status.isEmpty { answer.status = status }
    }
    answer.bodyContains = text(fields["body_contains"], "text", example: "ok")
    if let body = answer.bodyContains, body.utf8.count > 4096, let field = fields["body_contains"] {
      add(field.position, "\(field.path) has \(body.utf8.count) bytes", "at most 4096 are supported")
    }
    answer.bodyPattern = bodyPattern(fields["body_regex"])
    return (answer, (fields["body_contains"] ?? fields["body_regex"])?.position)
  }

  private func bodyPattern(_ field: Field?) -> String? {
    guard let field, let text = self.text(field, "a regular expression", example: "'\"status\": *\"ok\"'") else {
      return nil
    }
    do throws(PatternFault) {
      try Pattern(text).deallocate()
      return text
    } catch {
      add(
        field.position, "\(field.path): \"\(text.abbreviated)\" is not a regular expression",
        "after \(error.offset) bytes: \(error.message)")
      return nil
    }
  }

  func statusRange(_ field: Field, upTo highest: Int = 599) -> ClosedRange<Int>? {
    let parts = (field.text ?? "").split(separator: "-", omittingEmptySubsequences: false)
    let numbers = parts.compactMap {
      $0.utf8.count == 3 && $0.utf8.allSatisfy { (48...57).contains($0) } ? Int($0) : nil
    }
    guard (1...2).contains(parts.count), numbers.count == parts.count, let first = numbers.first,
      let last = numbers.last,
      first <= last, first >= 100, last <= highest
    else {
      wrongType(field, "an HTTP status code or a range of codes", example: "200-399")
      return nil
    }
    return first...last
  }
}

extension Field {
  /// As in `grpc: yes`, the value only chooses the kind of a check.
  var turnsOn: Bool { isEmpty || ["yes", "true", "on"].contains(word?.lowercased()) }
}
