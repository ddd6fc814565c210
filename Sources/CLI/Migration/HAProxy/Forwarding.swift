// The fields that tell servers of the client. HAProxy passes on all that a client sends and adds only what the file says, so a
// listener trusts everybody and leaves the rest to its routes. A file with `option forwarded` gets Afloat's own fields instead.

struct Forwarding {
  let frontend: Section
  let backends: [Section]
  /// Whether Afloat writes all its fields, and drops those of clients. Backends are shared, so this holds for the whole file.
  let isAfloats: Bool
  let client: ClientSource?

  /// Whether routes write X-Forwarded-For, because the listener would append the peer's address to every request.
  let isByRoutes: Bool

  /// `except` doubles the routes. With more backends it is reported instead, so that the routes stay within their limit.
  private static let maximumBackendsForExcept = 32

  init(frontend: Section, backends: [Section], isAfloats: Bool, client: ClientSource?) {
    (self.frontend, self.backends, self.isAfloats, self.client) = (frontend, backends, isAfloats, client)
    let proxies = [frontend] + backends
    let hasOptions = proxies.compactMap { $0.take("option", "forwardfor") }.contains {
      $0.words.contains("if-none") || !Self.hasUsualName($0)
        || $0.words.contains("except") && backends.count <= Self.maximumBackendsForExcept
    }
    let hasCondition = proxies.flatMap(\.lines).contains { Self.writes("for", $0) && $0.words.count > 4 }
    let isForSome = !Self.addsClient(frontend) && backends.map(Self.addsClient).distinct.count > 1
    // The listener adds the address once, whereas a rule and the option each add it.
    let addsTwice =
      proxies.contains { Self.option(of: $0) != nil }
      && proxies.flatMap(\.lines).contains { Self.writes("for", $0) && Self.isOwnValue($0[3], of: $0[2]) }
    isByRoutes = !isAfloats && (client != nil || addsTwice || hasOptions || hasCondition || isForSome)
  }

  /// `option forwardfor` as a rule, unless the listener fulfils it. HAProxy adds one header, under the backend's name for it.
  func rules(for backend: Section) -> [Rule] {
    let options = [frontend, backend].compactMap { $0.take("option", "forwardfor") }
    guard let line = options.last, !Self.hasUsualName(line) || isByRoutes else { return [] }
    let name = line.words.value(after: "header") ?? "X-Forwarded-For"
    var tests = options.compactMap { $0.words.value(after: "except") }.flatMap { ["!{", "src", $0, "}"] }
    if options.allSatisfy({ $0.words.contains("if-none") }) { tests += ["!{", "hdr(\(name))", "-m", "found", "}"] }
    let edit = HeaderEdit(isOfResponse: false, name: name, format: "%[src]", replaces: false)
    return [
      Rule(
        line: line, proxy: backend, phase: .fallback, condition: tests.isEmpty ? [] : ["if"] + tests,
        action: .edit(edit))
    ]
  }

  private static func hasUsualName(_ option: Directive) -> Bool {
    option.words.value(after: "header")?.lowercased() ?? "x-forwarded-for" == "x-forwarded-for"
  }

  /// Whether Afloat's own field of that name has the value of this log format.
  static func isOwnValue(_ format: String, of name: String) -> Bool {
    switch name.lowercased() {
    case "x-forwarded-for": format.isOne(of: "%[src] %ci")
    case "x-forwarded-host": format.lowercased().isOne(of: "%[hdr(host)] %[req.hdr(host)] %[req.fhdr(host)]")
    default: false
    }
  }

  private static func writes(_ ending: String, _ line: Directive) -> Bool {
    let name = "x-forwarded-" + ending
    return line[0] == "http-request" && line[1].isOne(of: "set-header add-header") && line[2].lowercased() == name
      || line[0] == "reqadd" && line[1].lowercased().hasPrefix(name + ":")
  }

  /// `option forwardfor`, unless it names another field.
  private static func option(of proxy: Section) -> Directive? {
    proxy.take("option", "forwardfor").flatMap { hasUsualName($0) ? $0 : nil }
  }

  /// The listener's `forwarded`.
  func keys() -> YAML? {
    let proxies = [frontend] + backends
    let options = proxies.compactMap(Self.option)
    for line in options where !isByRoutes && line.words.contains(where: { $0.isOne(of: "except if-none") }) {
      line.note(
        .incomplete,
        "`except` and `if-none` no longer suppress X-Forwarded-For: "
          + "Afloat appends the client's address on every request. Make sure that the servers skip your proxies in it."
      )
    }
    var keys = isAfloats ? own(proxies, options) : passing()
    keys.merge(client?.keys ?? Mapping())
    keys["via"] = "no"
    let restriction = proxies.compactMap { $0.take("option", "http-restrict-req-hdr-names") }.last {
      $0[2] != "preserve"
    }
    restriction?.note(
      .changed,
      "Afloat removes headers with _ in their names, and forwards all other valid names. "
        + "It never rejects a request because of such a header.")
    keys["underscores"] = restriction == nil ? "yes" : nil
    return keys.value
  }

  private static func addsClient(_ proxy: Section) -> Bool {
    option(of: proxy) != nil || proxy.lines.contains { writes("for", $0) && isOwnValue($0[3], of: $0[2]) }
  }

  private func passing() -> Mapping {
    let adds = !isByRoutes && ([frontend] + backends).contains(where: Self.addsClient)
    return Mapping([
      "style": adds ? "x-forwarded-for" : "none", "trust": .list([.text("0.0.0.0/0"), .text("::/0")]),
    ])
  }

  private func own(_ proxies: [Section], _ options: [Directive]) -> Mapping {
    let lines = proxies.flatMap(\.lines)
    // A file that overwrites the scheme, always or in both cases, relies on no proxy before it.
    let setters = lines.filter { Self.writes("proto", $0) && $0[1] == "set-header" }
    let isEdge = setters.contains { $0.words.count == 4 } || setters.map { $0[3] }.distinct.count > 1
    proxies[0].head.note(
      isEdge ? .changed : .incomplete,
      "Afloat now manages X-Forwarded-For, -Proto, -Host and -Port itself. Unlike HAProxy, "
        + "it drops incoming values of these headers, X-Real-IP and Forwarded. "
        + "To keep the values from a proxy in front of Afloat, add its address to the listener's `forwarded.trust`."
    )
    let trusted = options.compactMap { $0.words.value(after: "except")?.addressPrefix }.map { "\($0)" }.distinct
    return Mapping([
      "style": proxies.compactMap { $0.take("option", "forwarded") }.isEmpty ? nil : "both",
      "port": lines.contains { Self.writes("port", $0) } ? "yes" : nil,
      "trust": trusted.isEmpty ? nil : .list(trusted.map(YAML.text)),
      "client": trusted.isEmpty ? nil : "none", "keep": trusted.isEmpty ? nil : "all",
    ])
  }

  /// Notes an edit that Afloat's own fields do not fulfil. Routes cannot make it.
  static func noteUnwritten(_ edit: HeaderEdit, _ reader: FormatReader) {
    let own = ["x-forwarded-proto": "%[ssl_fc,iif(https,http)]", "x-forwarded-port": "%fp"][edit.name.lowercased()]
    guard let format = edit.format, own == nil || reader.template(format) != own.flatMap(reader.template) else {
      return
    }
    reader.line.note(
      .incomplete,
      "Servers do not get this value, because Afloat manages the forwarding headers itself. "
        + "To set the header in a route, change the listener's `forwarded.style` to x-forwarded-for or none."
    )
  }
}
