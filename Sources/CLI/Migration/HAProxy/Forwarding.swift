// The fields that tell servers of the client. HAProxy passes on all that a client sends and adds only what the file says, so a
// listener trusts everybody and leaves the rest to its routes. Routes write fixed values only; a file that needs more gets
// Afloat's own X-Forwarded-* fields instead.

struct Forwarding {
  /// Whether Afloat writes all its fields, and drops those of clients. Backends are shared, so this holds for the whole file.
  let isAfloats: Bool

  init(_ sections: [Section]) {
    isAfloats = sections.flatMap(\.head.children).contains {
      $0.words.starts(with: ["option", "forwarded"]) || Self.writes("host", $0) && Self.isOwnValue($0[3], of: $0[2])
    }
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
    let line = proxy.lines.take("option", "forwardfor")
    return line?.words.value(after: "header")?.lowercased() ?? "x-forwarded-for" == "x-forwarded-for" ? line : nil
  }

  /// The listener's `forwarded`.
  func keys(frontend: Section, backends: [Section]) -> YAML? {
    let proxies = [frontend] + backends
    let options = proxies.compactMap(Self.option)
    for line in options where line.words.contains(where: { $0.isOne(of: "except if-none") }) {
      line.note(
        .changed,
        "`except` and `if-none` no longer suppress X-Forwarded-For: "
          + "Afloat appends the client's address on every request."
      )
    }
    var keys = isAfloats ? own(proxies, options) : passing(frontend, backends)
    keys["via"] = "no"
    let restriction = proxies.compactMap { $0.lines.take("option", "http-restrict-req-hdr-names") }.last {
      $0[2] != "preserve"
    }
    restriction?.note(
      .changed,
      "Afloat removes headers with _ in their names, and forwards all other valid names. "
        + "It never rejects a request because of such a header.")
    keys["underscores"] = restriction == nil ? "yes" : nil
    return keys.value
  }

  private func passing(_ frontend: Section, _ backends: [Section]) -> Mapping {
    func addsClient(_ proxy: Section) -> Bool {
      Self.option(of: proxy) != nil
        || proxy.lines.contains { Self.writes("for", $0) && Self.isOwnValue($0[3], of: $0[2]) }
    }
    let adding = addsClient(frontend) ? [true] : backends.map(addsClient).distinct
    if adding.count > 1 {
      frontend.head.note(.changed, "X-Forwarded-For is now sent to all backends of this frontend, not just some.")
    }
    return Mapping([
      "style": adding.contains(true) ? "x-forwarded-for" : "none", "trust": .list([.text("0.0.0.0/0"), .text("::/0")]),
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
        + "it drops incoming values of these headers and of Forwarded. "
        + "To keep the values from a proxy in front of Afloat, add its address to the listener's `forwarded.trust`."
    )
    let trusted = options.compactMap { $0.words.value(after: "except")?.addressPrefix }.map { "\($0)" }.distinct
    return Mapping([
      "style": proxies.compactMap { $0.lines.take("option", "forwarded") }.isEmpty ? nil : "both",
      "port": lines.contains { Self.writes("port", $0) } ? "yes" : nil,
      "trust": trusted.isEmpty ? nil : .list(trusted.map(YAML.text)),
    ])
  }

  /// Notes an edit that Afloat's own fields do not fulfil. Routes cannot make it.
  static func noteUnwritten(_ edit: HeaderEdit, on bind: Bind, _ line: Directive) {
    let own = ["x-forwarded-proto": BindValue.scheme, "x-forwarded-port": .port][edit.name.lowercased()]
    guard let value = edit.value, own == nil || edit.bindValue != own, value != own?.text(for: bind) else { return }
    line.note(
      .incomplete,
      "Servers do not get this value, because Afloat manages the forwarding headers itself. "
        + "To set the header in a route, change the listener's `forwarded.style` to x-forwarded-for or none."
    )
  }
}
