// Reads the action of a rule. An action on requests that is not known to be harmless closes the way.

struct ActionReader {
  private static let harmless = [
    "set-var", "unset-var", "track-sc", "sc-", "capture", "cache-", "set-log-level", "set-nice", "set-tos", "set-mark",
    "set-priority", "set-timeout", "wait-for-", "early-hint", "disable-l7-retry", "strict-mode", "inspect-delay",
  ]
  private static let ofOneHop =
    "connection content-length expect keep-alive max-forwards proxy-authenticate proxy-authorization proxy-connection te "
    + "trailer transfer-encoding upgrade via date"
  /// Afloat's limits for the body of `respond` and for a header's value.
  private static let largestBody = 16 * 1024
  private static let largestValue = 1024

  let line: Directive
  let proxy: Section
  var isOfResponse = false
  let translator: HAProxyTranslator

  /// Nil for a rule without an effect on routes; it has a note then.
  func action(_ words: [String]) -> Rule.Action? {
    let rest = Array(words.dropFirst())
    switch line[0] {
    case "use_backend":
      return line[1].contains("%")
        ? .close(
          "Matching requests are now refused, because dynamic backend names are not supported. "
            + "Write one use_backend line per backend.") : .backend(line[1])
    case "use-server":
      return .close(
        "Matching requests are now refused: a route can select a pool, but not a single server. "
          + "Give this server a backend of its own.")
    case "monitor-uri": return .answer(Self.respond(200))
    case "stats":
      line.note(.missing, Advice.statistics)
      return .answer(Self.respond(404))
    case "option": return edit(words.value(after: "header") ?? "", "%[src]", replaces: false)
    case "block": return .deny(errorPage(403))
    case "redirect": return redirect(rest)
    case "tcp-request", "tcp-response": return modern(line[1] == "inspect-delay" ? rest : Array(rest.dropFirst()))
    default: return line[0].hasPrefix("http-") ? modern(rest) : old()
    }
  }

  private func modern(_ words: [String]) -> Rule.Action? {
    let (verb, first, second) = (words.first ?? "", words[at: 1] ?? "", words[at: 2] ?? "")
    if line[0] == "http-after-response" {
      line.note(.changed, "This rule now applies only to responses from servers, not to those that Afloat generates.")
    }
    switch verb {
    case "allow", "accept": return .allow
    case "set-header", "add-header": return edit(first, second, replaces: verb == "set-header")
    case "del-header" where words.count == 2: return edit(first, nil)
    case "del-header":
      return skip(
        .open,
        "These headers are no longer removed, because Afloat cannot match header names by pattern. "
          + "Use one del-header rule per name, and import again.")
    case "replace-header", "replace-value":
      line.note(
        isOfResponse ? .incomplete : .open,
        "This rule is left out, so the header is not rewritten. A route can only set, add and remove headers."
      )
      return isOfResponse ? nil : .alter(.header(first.lowercased()))
    case _ where Self.harmless.contains(where: verb.hasPrefix):
      return skip(Advice.on(option: verb).kind, Advice.on(option: verb).text)
    case _ where isOfResponse:
      return skip(
        .open,
        "This rule is left out: Afloat does not support its action on responses. "
          + "Move this logic to the backend servers.")
    case "deny": return .deny(reply(words, usual: 403) ?? errorPage(403))
    case "reject", "silent-drop", "tarpit":
      if proxy.isHTTP {
        line.note(
          .changed,
          "Afloat responds to such requests immediately with an error status, instead of dropping or delaying them.")
      }
      return .deny(reply(words, usual: verb == "tarpit" ? 500 : 403) ?? errorPage(403))
    case "return":
      return reply(words, usual: 200).map { .answer($0) }
        ?? .close(
          "This response cannot be imported, so matching requests are now refused. "
            + "In a route, use `respond` for fixed text of up to 16 KiB, or `static` for files."
        )
    case "redirect": return redirect(Array(words.dropFirst()))
    case "replace-path", "replace-uri", "replace-pathq":
      return rewrite(PrefixRewrite(pattern: first, replacement: second))
    case "set-path", "set-uri", "set-pathq": return rewrite(verb == "set-path" ? PrefixRewrite(format: first) : nil)
    case "set-src":
      line.note(
        .incomplete,
        "This rule is left out: set-src is not supported. "
          + "The client address now comes from the connection or from a PROXY header (set `proxy_protocol` on the bind)."
      )
      return .alter(.source)
    case "auth":
      return .close(
        "Clients now get 403 instead of a password prompt: Afloat has no password authentication. "
          + "Require client certificates (`tls.client_ca`), or check passwords on the backend servers.")
    case "use-service" where first == "prometheus-exporter":
      line.note(.incomplete, Advice.statistics)
      return .answer(Self.respond(404))
    default:
      return .close(
        "Matching requests are now refused, because Afloat does not support the action \(verb). "
          + "Move this logic to the backend servers, remove the line, and import again."
      )
    }
  }

  /// The `req…` and `rsp…` rules of versions before 2.1.
  private func old() -> Rule.Action? {
    let verb = String(line[0].dropFirst(3).drop { $0 == "i" })
    let name = String(line[1].drop { $0 == "^" }.prefix { $0 != ":" && $0 != "." })
    let value = line[1].drop { $0 != ":" }.dropFirst().trimmed
    switch verb {
    case "add": return edit(name, value.replacing("%", with: "%%"), replaces: false)
    case "del" where name.isMade(of: "-_") && ["", ".*", ".*$"].contains(value): return edit(name, nil)
    case "allow", "pass":
      return skip(.incomplete, "This legacy rule is left out. Rewrite it as `http-request allow`, and import again.")
    case _ where isOfResponse || verb == "del":
      return skip(
        verb == "rep" ? .incomplete : .open,
        "This rule is left out, so it no longer changes or blocks anything. A route can only set, add and remove headers."
      )
    case "rep":
      let pattern = ["^([^ :]*) ", "^([^ ]*) ", "^([^ ]+) "].compactMap(line[1].after).first
      guard let pattern, let replacement = line[2].after("\\1 ") else { return rewrite(nil) }
      return rewrite(PrefixRewrite(pattern: pattern, replacement: replacement, groups: 1))
    default:
      return .close(
        "Afloat cannot match raw request lines, so it refuses every request that this rule might match. "
          + "Rewrite this rule as `http-request deny` or `use_backend` with an ACL.")
    }
  }

  private func skip(_ kind: Note.Kind, _ advice: String) -> Rule.Action? {
    line.note(kind, advice)
    return nil
  }

  /// A rewrite may confine clients to a part of a server, so the request does not pass without it.
  private func rewrite(_ rewrite: PrefixRewrite?) -> Rule.Action? {
    guard let rewrite else {
      return .close(
        "This rewrite cannot be imported, so the requests that it might apply to are now refused. "
          + "Afloat can only replace a path prefix, with a route's `rewrite: {prefix: {from, to}}`.")
    }
    if rewrite.from == rewrite.to {
      return skip(.needless, "This rule is left out, because it does not change the path.")
    }
    if !rewrite.from.isEmpty {
      line.note(
        .changed,
        "This rule becomes a route's `rewrite`, "
          + "which replaces \(rewrite.from) only where it forms whole segments at the start of a path.")
    }
    return .rewrite(rewrite)
  }

  /// The text of a log format without placeholders.
  private static func literal(_ format: String) -> String? {
    format.replacing("%%", with: "").contains("%") ? nil : format.replacing("%%", with: "%")
  }

  private static func fieldValue(_ format: String) -> String? {
    literal(format.trimmed).flatMap { $0.isPlainASCII && (1...largestValue).contains($0.count) ? $0 : nil }
  }

  private func edit(_ name: String, _ format: String?, replaces: Bool = true) -> Rule.Action? {
    let lower = name.lowercased()
    if !isOfResponse, lower == "host" {
      if line.fixedHost == nil || !proxy.isBackend || !proxy.lines.all("server-template").isEmpty {
        return .close(
          "Matching requests are now refused, because Afloat can set the Host header only to a fixed "
            + "value per server. Use a fixed value without a condition, in a backend that has no server-template, "
            + "and import again."
        )
      }
    } else if !isOfResponse, let format, Forwarding.isOwnValue(format, of: name) {
      // The listener adds the value behind the routes' edits.
      if line.words.contains(where: { $0.isOne(of: "if unless") }) {
        line.note(.changed, "The condition is ignored: Afloat adds this header value to every request.")
      }
      if replaces { return .edit(HeaderEdit(isOfResponse: false, name: name)) }
    } else if !name.isToken || lower.isOne(of: Self.ofOneHop) {
      line.note(
        lower.isOne(of: "connection keep-alive proxy-connection upgrade") ? .missing : .incomplete,
        "This rule is left out, because routes cannot change this header. Afloat writes hop-by-hop headers itself.")
    } else if let source = format.flatMap(BindValue.init) {
      return .edit(
        HeaderEdit(isOfResponse: isOfResponse, name: name, value: format, replaces: replaces, bindValue: source))
    } else {
      let value = format.flatMap(Self.fieldValue)
      if format != nil, value == nil {
        if isOfResponse {
          return skip(
            .incomplete,
            "This rule is left out, because routes can set only fixed header values. Let the servers send this header.")
        }
        line.note(
          .incomplete,
          "Routes can set only fixed header values, so \(name) is removed to prevent spoofing. Let the servers read "
            + (format == "%[src]" || format == "%ci" ? "the last X-Forwarded-For" : "X-Forwarded-* or Client-Cert")
            + " instead. The listener's `forwarded.style` selects the forwarding headers that Afloat adds."
        )
      }
      return .edit(HeaderEdit(isOfResponse: isOfResponse, name: name, value: value, replaces: replaces || value == nil))
    }
    return isOfResponse ? nil : .alter(.header(lower))
  }

  // MARK: Answers

  static func respond(_ status: Int, body: String = "", headers: Mapping = Mapping()) -> Mapping {
    Mapping([
      "respond": .of(["status": .number(status), "body": body.isEmpty ? nil : .text(body), "headers": headers.value])
    ])
  }

  /// The proxy's error file for a status, or the bare status.
  func errorPage(_ status: Int) -> Mapping {
    guard let file = translator.errorFiles(proxy).last(where: { $0[1] == "\(status)" }) else {
      return Self.respond(status)
    }
    if let page = rawAnswer(file.take()[2]) { return page }
    file.note(
      .missing,
      "This error page is left out: it must be a readable file with an HTTP response of at most 16 KiB. "
        + "Routes respond with an empty \(status) instead.")
    return Self.respond(status)
  }

  private func body(of path: String) -> String? {
    translator.draft.read(path, for: line).flatMap {
      $0.utf8.count <= Self.largestBody && !$0.contains("\u{fffd}") ? $0 : nil
    }
  }

  private func rawAnswer(_ path: String) -> Mapping? {
    guard let lines = body(of: path)?.lines, let status = Int(lines[0].fields[at: 1] ?? ""),
      (200...599).contains(status)
    else { return nil }
    let head = lines.prefix { !$0.isEmpty }
    var headers = Mapping()
    for field in head.dropFirst() {
      let name = field.parts(":")[0]
      if !name.lowercased().isOne(of: Self.ofOneHop) { headers[name] = .text(field.dropFirst(name.count + 1).trimmed) }
    }
    return Self.respond(status, body: lines.dropFirst(head.count + 1).joined(separator: "\n"), headers: headers)
  }

  private func reply(_ words: [String], usual: Int) -> Mapping? {
    var (status, text, headers) = (usual, String?.some(""), Mapping())
    var rest = words.dropFirst()
    while let key = rest.popFirst() {
      if key == "default-errorfiles" { continue }
      let value = rest.popFirst() ?? ""
      switch key {
      case "status", "deny_status": status = Int(value) ?? 0
      case "content-type": headers["Content-Type"] = .text(value)
      case "string": text = value
      case "lf-string": text = Self.literal(value)
      case "file": text = body(of: value)
      case "lf-file": text = body(of: value).flatMap(Self.literal)
      case "errorfile": return rawAnswer(value)
      case "hdr":
        let content = rest.popFirst().flatMap(Self.fieldValue)
        if content == nil {
          line.note(.incomplete, "\(value): routes can set only fixed header values, so this header is left out.")
        }
        if !value.lowercased().isOne(of: Self.ofOneHop) { headers[value] = content.map(YAML.text) }
      default: text = nil
      }
    }
    guard let text, (200...599).contains(status) else {
      line.note(
        .missing,
        "This rule's custom response is left out. "
          + "Only fixed text or a readable text file of up to 16 KiB can be imported, with a status from 200 to 599.")
      return nil
    }
    return text.isEmpty && headers.isEmpty && usual != 200
      ? errorPage(status) : Self.respond(status, body: text, headers: headers)
  }

  private func redirect(_ words: [String]) -> Rule.Action {
    let addsSlash = words.contains("append-slash")
    let tail = addsSlash ? "{path}/" : words.contains("drop-query") ? "{path}" : "{uri}"
    if words.contains("keep-query") {
      line.note(
        .incomplete, "The redirect now drops the query string. To keep it, add {query} to the route's `redirect.to`.")
    }
    if addsSlash {
      line.note(
        .changed, "The redirect now appends a slash even if the path already ends in one, and drops the query string.")
    }
    var target =
      words.value(after: "location") ?? words.value(after: "prefix").map { ($0 == "/" ? "" : $0) + tail }
      ?? words.value(after: "scheme").map { $0 + "://{host}" + tail } ?? ""
    let placeholders = [
      ("{host}", "hdr(host) hdr(Host) req.hdr(host) req.hdr(Host)"), ("{uri}", "capture.req.uri url pathq"),
      ("{path}", "path"), ("{query}", "query"),
    ]
    for (ours, samples) in placeholders {
      for sample in samples.fields { target = target.replacing("%[\(sample)]", with: ours) }
    }
    guard let to = line[0] == "redirect" && !target.contains("%[") ? target : Self.literal(target), !to.hasPrefix("//"),
      ["/", "http://", "https://", "{uri}", "{path}"].contains(where: to.hasPrefix),
      let status = Int(words.value(after: "code") ?? "302")
    else {
      return .close(
        "Matching requests are now refused instead of redirected. "
          + "A redirect target must be a path or a URL, with {host}, {uri}, {path} and {query} as its only variables.")
    }
    if to.contains("{host}") {
      line.note(.changed, "The host in the redirect target is now lower-cased, and loses its port.")
    }
    var route = Mapping(["redirect": .of(["to": .text(to), "status": .number(status)])])
    let cookie =
      words.value(after: "set-cookie").map { $0 + "; path=/;" }
      ?? words.value(after: "clear-cookie").map { $0 + "; path=/; Max-Age=0;" }
    route["headers"] = .of(["response": .of(["add": .of(["Set-Cookie": cookie.map(YAML.text)])])])
    return .answer(route)
  }
}
