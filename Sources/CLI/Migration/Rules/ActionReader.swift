// Reads the action of a rule. An action on requests that is not known to be harmless closes the way.

struct ActionReader {
  private static let harmless = [
    "set-var", "unset-var", "track-sc", "sc-", "capture", "cache-", "set-log-level", "set-nice", "set-tos", "set-mark",
    "set-priority", "set-timeout", "wait-for-", "early-hint", "disable-l7-retry", "strict-mode", "inspect-delay",
  ]
  static let ofOneHop =
    "connection content-length expect keep-alive max-forwards proxy-authenticate proxy-authorization proxy-connection te "
    + "trailer transfer-encoding upgrade via date"
  /// Afloat's limit for the body of `respond`.
  private static let largestBody = 16 * 1024
  /// A rewrite may confine clients to a part of a server, so the request does not pass without it.
  static let rewriteAdvice =
    "This rewrite cannot be imported, so the requests that it might apply to are now refused. "
    + "A route's `rewrite` can replace a path's prefix, or build a path from placeholders and groups of `path_regex`."
  static let headerRewriteAdvice =
    "This rule is left out, so the header is not rewritten. A route can set, add and remove headers, "
    + "and its `rewrite.location` can replace a prefix of Location."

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
    case "monitor-uri": return .answer(errorPage(200))
    case "stats": return modern(Array(rest.dropFirst()))
    case "block": return .deny(errorPage(403))
    case "redirect": return redirect(rest)
    case "tcp-request", "tcp-response": return modern(line[1] == "inspect-delay" ? rest : Array(rest.dropFirst()))
    default: return line[0].hasPrefix("http-") ? modern(rest) : old()
    }
  }

  private func modern(_ words: [String]) -> Rule.Action? {
    let (verb, first, second) = (words.first ?? "", words[at: 1] ?? "", words[at: 2] ?? "")
    if line[0] == "http-after-response" {
      line.note(
        .changed,
        verb.isOne(of: "set-header add-header del-header")
          ? "This rule no longer applies to the responses of `deny`, `return` and `redirect`. "
            + "It applies to Afloat's errors only in routes with `headers.always`."
          : "This rule now applies only to responses from servers, not to those that Afloat generates.")
    }
    switch verb {
    case "allow", "accept": return .allow
    case "set-header", "add-header": return edit(first, second, replaces: verb == "set-header")
    case "del-header" where words.count == 2 || words.dropFirst(2) == ["-m", "str"]: return edit(first, nil)
    case "del-header":
      return skip(
        .open,
        "These headers are no longer removed, because Afloat cannot match header names by pattern. "
          + "Use one del-header rule per name, and import again.")
    case "replace-header", "replace-value":
      if isOfResponse, first.lowercased() == "location", let action = location(second, words[at: 3] ?? "") {
        return action
      }
      line.note(isOfResponse ? .incomplete : .open, Self.headerRewriteAdvice)
      return isOfResponse ? nil : .alter(.header(first.lowercased()))
    case "capture" where Captures(proxy).request.contains { $0.line === line && $0.expression != nil }:
      line.take()
      return nil
    case "set-log-level" where line[0].hasPrefix("http-"):
      if first != "silent" {
        line.note(.missing, "Afloat's access log has no levels, so these requests are logged like all others.")
      }
      return .log(isSilent: first == "silent")
    case _ where translator.variables.contains(verb.after("set-") ?? ""):
      return .setVariable(String(verb.dropFirst(4)), expression: first)
    case _ where translator.variables.contains(verb.after("unset-") ?? ""):
      return .unsetVariable(String(verb.dropFirst(6)))
    case _ where Self.harmless.contains(where: verb.hasPrefix):
      let advice: Advice = Advice.on(option: verb, of: line)
      return skip(advice.kind, advice.text)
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
      let prefixes = PrefixRewrite.list(pattern: first, replacement: second)
      // Only a pattern that ends in a group for the whole rest treats the query as a route does.
      if prefixes.isEmpty, verb != "replace-path" { return .close(Self.rewriteAdvice) }
      return rewrite(
        prefixes, isAnchored: first.hasPrefix("^") || prefixes.first?.from == "",
        otherwise: .setPath(to: second, pattern: first))
    case "set-path": return rewrite(PrefixRewrite.list(format: first), otherwise: .setPath(to: first, pattern: nil))
    case "set-uri", "set-pathq": return .close(Self.rewriteAdvice)
    case "set-src": return .setSource
    case "auth":
      let realm = first == "realm" ? second : proxy.name
      let usable = realm.filter { String($0).isPlainASCII && !"\"\\".contains($0) }.prefix(128).trimmed
      if usable != realm {
        line.note(.changed, "The realm now has at most 128 ASCII characters, without quotes or backslashes.")
      }
      return .challenge(realm: usable)
    case "use-service" where first == "prometheus-exporter": return .answer(Self.respond(404))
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
      guard let (pattern, replacement) = pathRewrite else { return .close(Self.rewriteAdvice) }
      if line[0] == "reqirep" {
        line.note(.incomplete, "This rewrite is now case-sensitive. Add a route for each other spelling.")
      }
      return rewrite(
        PrefixRewrite.list(pattern: pattern, replacement: replacement, groups: 1), otherwise: .close(Self.rewriteAdvice)
      )
    default:
      return .close(
        "Afloat cannot match raw request lines, so it refuses every request that this rule might match. "
          + "Rewrite this rule as `http-request deny` or `use_backend` with an ACL.")
    }
  }

  /// The arguments of `reqrep` without the method's group, which may include the path's first slash.
  private var pathRewrite: (pattern: String, replacement: String)? {
    for method in ["^([^ :]*", "^([^ ]*", "^([^ ]+"] {
      if let from: String = line[1].after(method + ") "), let to: String = line[2].after("\\1 ") { return (from, to) }
      if let from: String = line[1].after(method + " /)"), let to: String = line[2].after("\\1") {
        return ("/" + from, "/" + to)
      }
    }
    return nil
  }

  private func skip(_ kind: Note.Kind, _ advice: String) -> Rule.Action? {
    line.note(kind, advice)
    return nil
  }

  /// Prefixes are preferred to the `general` action, because later conditions can still test their result.
  private func rewrite(_ prefixes: [PrefixRewrite], isAnchored: Bool = true, otherwise general: Rule.Action) -> Rule
    .Action?
  {
    if prefixes.isEmpty { return general }
    let idle = prefixes.count { $0.from == $0.to }
    if idle == prefixes.count, isAnchored {
      return skip(.needless, "This rule is left out, because it does not change the path.")
    }
    return idle > 0 ? general : .firstOf(prefixes.map(Rule.Action.rewrite) + (isAnchored ? [] : [general]))
  }

  /// Recognises `^PREFIX(.*) OTHER\1`.
  private func location(_ pattern: String, _ replacement: String) -> Rule.Action? {
    let whole = pattern.before("$") ?? pattern
    let slash = whole.hasSuffix("(/.*)") ? "/" : ""
    guard let start = whole.before("(\(slash).*)"), let to = replacement.before("\\1") else { return nil }
    let from = (start.after("^") ?? start).replacing("\\.", with: ".").replacing("\\/", with: "/") + slash
    guard from.isMade(of: ":/._-~"), start.hasPrefix("^") || from.hasPrefix("http") else { return nil }
    if !start.hasPrefix("^") { line.note(.changed, "This rule now applies only if Location starts with \(from).") }
    if !from.hasSuffix("/") || !(to + slash).hasSuffix("/") {
      line.note(
        from.parts(":").last?.port == nil ? .incomplete : .changed,
        "`rewrite.location` replaces only a whole host with its port, or whole path segments. "
          + "Write both prefixes up to a slash, and import again.")
    }
    return .location(from: from, to: to + slash)
  }

  /// The text of a log format without placeholders.
  private static func literal(_ format: String) -> String? {
    format.replacing("%%", with: "").contains("%") ? nil : format.replacing("%%", with: "%")
  }

  static func fieldValue(_ format: String) -> String? {
    literal(format.trimmed).flatMap { $0.isPlainASCII && (1...Template.largestValue).contains($0.count) ? $0 : nil }
  }

  /// The reason why Afloat cannot set a header of this name.
  static func obstacle(toHeader name: String, isOfResponse: Bool) -> String? {
    if let bare = name.before(":"), bare.isToken {
      return "a header's name has no colon. Write \(bare), and import again."
    }
    guard name.isToken else {
      return "a header's name has at most 64 letters, digits and signs such as -. Correct it, and import again."
    }
    let lower = name.lowercased()
    return lower.isOne(of: ofOneHop) && (isOfResponse || lower != "date") ? "Afloat manages \(name) itself." : nil
  }

  private func edit(_ name: String, _ format: String?, replaces: Bool = true) -> Rule.Action? {
    let lower = name.lowercased()
    if !isOfResponse, lower == "host" {
      if line.fixedHost == nil || !proxy.isBackend || !proxy.all("server-template").isEmpty {
        return .close(
          "Matching requests are now refused, because Afloat can set the Host header only to a fixed "
            + "value per server. Use a fixed value without a condition, in a backend that has no server-template, "
            + "and import again."
        )
      }
    } else if format == nil,
      lower.isOne(of: "keep-alive proxy-authenticate")
        || !isOfResponse && lower.isOne(of: "proxy-authorization proxy-connection")
    {
      line.note(.needless, "This rule is not needed: Afloat always removes \(name).")
    } else if let obstacle = Self.obstacle(toHeader: name, isOfResponse: isOfResponse) {
      line.note(
        lower.isOne(of: "connection keep-alive proxy-connection upgrade") ? .changed : .incomplete,
        "This rule is left out: \(obstacle)")
    } else {
      return .edit(HeaderEdit(isOfResponse: isOfResponse, name: name, format: format, replaces: replaces))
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
    guard let file = translator.errorFiles(proxy).last(where: { $0[1] == "\(status)" }), !file.isTCPOnly else {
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
          line.note(
            .incomplete,
            "\(value): a fixed response has only fixed headers. Set this one in the route's `headers.response`.")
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
    return words.contains("default-errorfiles") || text.isEmpty && headers.isEmpty && usual != 200
      ? errorPage(status) : Self.respond(status, body: text, headers: headers)
  }

  private static func keepingQuery(_ target: String) -> String {
    let start = String(target.prefix { $0 != "#" })
    return start + (start.contains("?") ? "&" : "?") + "%[query]" + target.dropFirst(start.count)
  }

  private func redirect(_ words: [String]) -> Rule.Action {
    let tail = words.contains("drop-query") ? "%[path]" : "%[pathq]"
    // The directive `redirect` has plain text where the rule has a log format.
    func format(after key: String) -> String? {
      words.value(after: key).map { line[0] == "redirect" && !$0.contains("%[") ? $0.replacing("%", with: "%%") : $0 }
    }
    let start =
      format(after: "prefix").map { $0 == "/" ? "" : $0 } ?? format(after: "scheme").map { $0 + "://%[hdr(host)]" }
    let location = format(after: "location").map { words.contains("keep-query") ? Self.keepingQuery($0) : $0 }
    guard let target = location ?? start.map({ $0 + tail }),
      let status = Int(words.value(after: "code") ?? "302")
    else {
      return .close("Matching requests are now refused, because this redirect needs a target and a numeric code.")
    }
    let cookie =
      words.value(after: "set-cookie").map { $0 + "; path=/;" }
      ?? words.value(after: "clear-cookie").map { $0 + "; path=/; Max-Age=0;" }
    let addsSlash = start != nil && words.contains("append-slash")
    return .redirect(.init(target: target, status: status, cookie: cookie, addsSlash: addsSlash))
  }
}
