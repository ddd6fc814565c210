// Reads the `if` or `unless` of a rule into bounds, for one bind and for a request as earlier rules have left it.

import Primitives

struct ConditionReader {
  private static let predefined = [
    "TRUE": "always_true", "FALSE": "always_false", "LOCALHOST": "src 127.0.0.0/8 ::1", "METH_GET": "method GET HEAD",
    "HTTP": "proto_http", "HTTP_URL_SLASH": "path_beg /", "WAIT_END": "wait_end",
  ]
  /// A random number from a larger range counts as a condition that Afloat cannot test.
  private static let largestRandomRange = 10_000

  let rule: Rule
  let bind: Bind
  let isHTTP: Bool
  let book: RuleBook
  var view = MessageView()
  var variables: [String: Variable] = [:]
  /// The outcome to assume for a password in `http-request auth`, or for a random number in `use_backend`.
  var guess: Bool?
  /// Whether the bounds may have criteria on the response.
  var testsResponse = false
  private(set) var users: Set<UserSet> = []
  private(set) var chances: [Double] = []
  /// The value that every counter of a stick table is taken to have.
  var counterValue = 0
  private(set) var counters: [Comparison] = []
  /// Whether a match of the current test speaks for refusing the request.
  private(set) var refusesMatch = false

  var bounds: Bounds {
    var reader = self
    return reader.read()
  }

  mutating func read() -> Bounds {
    guard let keyword = rule.condition.first else { return Bounds(true) }
    var rest = rule.condition.dropFirst()
    // HAProxy accepts a bare `if`, and never runs the rule.
    if rest.isEmpty { return Bounds(keyword == "unless") }
    var (whole, term, isNegated) = (Bounds(false), Bounds(true), false)
    while let word = rest.popFirst() {
      if word == "||" || word.lowercased() == "or" {
        (whole, term) = (whole.or(term), Bounds(true))
        continue
      }
      let name = String(word.drop { $0 == "!" })
      if !(word.count - name.count).isMultiple(of: 2) { isNegated.toggle() }
      if name.isEmpty { continue }
      let inside = name == "{" ? Array(rest.prefix { $0 != "}" }) : nil
      rest = rest.dropFirst(inside.map { $0.count + 1 } ?? 0)
      if case .deny = rule.action { refusesMatch = isNegated == (keyword == "unless") }
      let bounds = inside.map { test($0, rule.line) } ?? named(name)
      term = term.and(isNegated ? bounds.negated : bounds)
      isNegated = false
    }
    return keyword == "unless" ? whole.or(term).negated : whole.or(term)
  }

  private mutating func named(_ name: String) -> Bounds {
    let lines = rule.proxy.all("acl", name)
    guard lines.isEmpty else { return Bounds(anyOf: lines.map { test($0.take().words(from: 2), $0) }[...]) }
    let text = Self.predefined[name] ?? name.after("METH_").map { "method \($0)" }
    return text.map { test($0.fields, rule.line) } ?? Bounds(unknown: name)
  }

  mutating func test(_ words: [String], _ line: Directive) -> Bounds {
    if let variable = variables[Sample(words.first ?? "").fetch] { return test(variable, words, line) }
    let comparison = Comparison(
      words, list: { [book] in book.list($0, for: line) }, addressList: { [book] in book.addressList($0, for: line) })
    if let fault = comparison.fault { return Bounds(unknown: fault) }
    let name = comparison.sample.name
    if ["sc_", "sc0_", "sc1_", "sc2_", "src_"].contains(where: name.hasPrefix),
      !name.isOne(of: "src_port src_is_local"),
      let holds = comparison.holds(for: counterValue)
    {
      counters.append(comparison)
      return Bounds(holds)
    }
    let found =
      guessed(comparison) ?? ofResponse(comparison) ?? ofConnection(comparison, line)
      ?? (isHTTP && !view.isResponse ? ofRequest(comparison, line) : nil)
    let subject: String = line[0] == "acl" ? "\(line[2]) in line \(line.line)" : words.first ?? "{ }"
    return found ?? Bounds(unknown: isHTTP ? subject : "\(subject) in mode tcp")
  }

  private mutating func test(_ variable: Variable, _ words: [String], _ line: Directive) -> Bounds {
    guard case .sample(let expression, let earlier) = variable else { return Bounds(false) }
    var inner = ConditionReader(rule: rule, bind: bind, isHTTP: isHTTP, book: book, view: earlier)
    (inner.testsResponse, inner.refusesMatch) = (testsResponse, refusesMatch)
    let bounds = inner.test([expression + Sample(words[0]).converters] + words.dropFirst(), line)
    let (sample, method) = (Sample(expression), words.value(after: "-m"))
    let unknown = Bounds(unknown: "\(words[0]) in line \(line.line)")
    // HAProxy compares a capture after cutting it to its length.
    if words[0].hasPrefix("capture.req.hdr"), method != "found" { return unknown }
    if sample.constant != nil || sample.isHost
      || sample.name.isOne(of: "path url method src dst_port ssl_fc_sni ssl_c_s_dn status")
    {
      return bounds
    }
    guard sample.name.isOne(of: "hdr fhdr cook cookie urlp url_param res.hdr res.fhdr shdr") else { return unknown }
    // The variable holds one occurrence, whereas a route matches any.
    return method == "found" ? bounds : bounds.and(unknown)
  }

  private mutating func guessed(_ comparison: Comparison) -> Bounds? {
    if !view.isResponse, view.shows(header: "authorization"),
      let set = book.users(comparison)
    {
      if view.signIn?.isSubset(of: set) == true { return Bounds(true) }
      guard case .challenge = rule.action else { return nil }
      users.insert(set)
      return guess.map(Bounds.init)
    }
    guard let guess, case .backend = rule.action, comparison.sample.name == "rand",
      let range = Int(comparison.sample.argument),
      (1...Self.largestRandomRange).contains(range), comparison.holds(for: 0) != nil
    else { return nil }
    chances.append(Double((0..<range).count { comparison.holds(for: $0) == true }) / Double(range))
    return Bounds(guess)
  }

  /// For the subjects that routes compare only with whole values.
  private func exact(_ subject: Criterion.Subject, _ comparison: Comparison) -> Bounds? {
    if comparison.method == "found" { return Bounds(subject, [.prefix("")]) }
    guard comparison.method == "str", comparison.values.allSatisfy({ $0.isMade(of: " .,-_~@/:") }),
      !(comparison.ignoresCase && comparison.values.joined().contains(where: \.isLetter))
    else { return nil }
    return Bounds(subject, comparison.values.map { .exact($0) })
  }

  private func parameter(_ comparison: Comparison) -> Bounds? {
    let name = comparison.sample.argument
    guard name.isMade(of: "-_."), let bounds = exact(.parameter(name), comparison) else { return nil }
    let kind: Note.Kind =
      switch rule.action {
      case .allow, .deny, .close, .challenge, .answer, .redirect, .setVariable, .unsetVariable: .open
      case .backend(let name) where book.guards(name): .open
      default: .changed
      }
    rule.line.note(
      kind,
      "This condition becomes `match.query`. Afloat decodes parameters and does not split them at `;`. "
        + "If a parameter is repeated, later rules may see only the value that an earlier rule matched.")
    return bounds
  }

  private func ofConnection(_ comparison: Comparison, _ line: Directive) -> Bounds? {
    let networks = comparison.values.compactMap { $0.addressPrefix?.network }
    let areNetworks = networks.count == comparison.values.count && comparison.method.isOne(of: "str ip")
    let isBare = comparison.values.isEmpty
    switch comparison.sample.name {
    case "always_true", "wait_end": return Bounds(true)
    case "always_false": return Bounds(false)
    case "proto_http" where isHTTP: return Bounds(true)
    case "ssl_fc" where isBare: return Bounds(bind.tls != nil)
    case "str", "int", "bool": return comparison.sample.constant.flatMap(comparison.holds(forText:)).map(Bounds.init)
    case "res.hdr" where comparison.method == "found" && comparison.sample.argument.lowercased() == "location":
      if case .location = rule.action { return Bounds(true) } else { return nil }
    case "ssl_c_used" where isBare && comparison.method.isOne(of: "str bool"):
      guard let demand = bind.tls?["client_auth"] else { return Bounds(false) }
      if demand == "required", bind.tls?["client_names"] == nil { return Bounds(true) }
      return isHTTP ? Bounds(.certificate, [.prefix("")]) : nil
    case "ssl_c_s_dn" where isHTTP && comparison.sample.argument.lowercased() == "cn" && comparison.method == "str":
      // A bare `on` would mean any certificate.
      if comparison.values.contains(where: { $0.lowercased() == "on" }) { return nil }
      return bind.tls?["client_auth"] == nil ? Bounds(false) : exact(.certificate, comparison)
    case "ssl_c_verify" where bind.tls != nil: return comparison.holds(for: 0).map(Bounds.init)
    case "dst_port" where !bind.acceptsProxy:
      let results = bind.ports.map(comparison.holds).distinct
      return results.count == 1 ? results[0].map(Bounds.init) : nil
    case "dst" where areNetworks && !bind.acceptsProxy:
      guard let address = IPAddress(bind.host), !address.isUnspecified else { return nil }
      return Bounds(networks.contains { $0.contains(address) })
    case "src" where areNetworks:
      // Rules on the connection see the proxy, and Afloat's routes see the client that it names.
      if view.altered.contains(.source) || bind.acceptsProxy && rule.phase == .connection {
        return nil
      }
      return networks.contains(where: \.address.isMapped)
        ? nil
        : Bounds(
          view.seesPeer ? .peer : .source, networks.map { .network($0) } + comparison.addressLists.map { .list($0) })
    case "ssl_sni" where !isHTTP && bind.tls == nil, "ssl_fc_sni" where !isHTTP && bind.tls != nil:
      return serverNames(comparison)
    case "ssl_fc_sni" where isHTTP:
      // Browsers send the same name in both places, but a proxy in front may not.
      line.note(
        rule.proxy.all("http-request", "set-src").isEmpty ? .changed : .incomplete,
        "`ssl_fc_sni` becomes a condition on the host: in mode http, "
          + "Afloat matches the Host header instead of the SNI name.")
      return bind.tls == nil ? Bounds(false) : host(comparison, line)
    default: return nil
    }
  }

  private func ofResponse(_ comparison: Comparison) -> Bounds? {
    guard testsResponse, view.isResponse else { return nil }
    let name = comparison.sample.argument.lowercased()
    switch comparison.sample.name {
    case "status" where comparison.method.isOne(of: "str int") && comparison.holds(for: 0) != nil:
      return Bounds(statuses: ResponseMatch.allStatuses.filter { comparison.holds(for: $0) == true })
    case "res.hdr", "res.fhdr", "shdr":
      guard comparison.method == "found", name.isToken, !name.isOne(of: ActionReader.ofOneHop) else { return nil }
      return view.responses(with: name)
    case "res.hdr_cnt", "res.fhdr_cnt", "shdr_cnt":
      guard name.isToken, !name.isOne(of: ActionReader.ofOneHop) else { return nil }
      return count(comparison, present: view.responses(with: name))
    default: return nil
    }
  }

  private func ofRequest(_ comparison: Comparison, _ line: Directive) -> Bounds? {
    let name = comparison.sample.argument.lowercased()
    switch comparison.sample.name {
    case "method" where comparison.method == "str" && comparison.values.allSatisfy(\.isToken):
      if comparison.values.contains(where: { $0.uppercased() == "CONNECT" }), !refusesMatch {
        rule.line.note(
          .incomplete, "Afloat refuses every CONNECT request. To balance forward proxies, use `mode: tcp`.")
      }
      return Bounds(.method, comparison.values.map { $0.uppercased() }.filter { $0 != "CONNECT" }.map { .exact($0) })
    case "urlp", "url_param": return parameter(comparison)
    case "path": return path(comparison)
    case "url"
    where comparison.method == "beg" && comparison.values.allSatisfy { $0.hasPrefix("/") && !$0.contains("?") }:
      return path(comparison)
    case "url":
      return path(comparison)?.or(
        Bounds(unknown: "the query string of `url` (line \(line.line); use `path` if the query does not matter)"))
    case "hdr", "fhdr":
      // `option forwardfor if-none` runs after all edits.
      if rule.phase == .fallback, let isSent = view.isSent[name] { return Bounds(isSent) }
      guard view.shows(header: name) else { return nil }
      if name == "host" { return host(comparison, line) }
      // `hdr` compares each part of a list.
      let patterns =
        comparison.sample.name == "hdr" && comparison.method != "found"
        ? comparison.patterns(start: #"(?:^|,\s*)"#, end: #"\s*(?:,|$)"#) : comparison.patterns()
      return patterns.map { Bounds(.header(name), $0) }
    case "hdr_cnt", "fhdr_cnt":
      guard view.shows(header: name) else { return nil }
      // Afloat refuses a request with two of these fields.
      return count(
        comparison, present: Bounds(.header(name), [.pattern("^")]), isSingle: name.isOne(of: "host content-length"))
    case "cook", "cookie": return name.isToken && view.shows(header: "cookie") ? cookie(comparison) : nil
    default: return nil
    }
  }

  /// Nil unless the comparison of a header's count depends only on whether the header is present.
  private func count(_ comparison: Comparison, present: Bounds, isSingle: Bool = false) -> Bounds? {
    let counts = isSingle ? [1] : [1, .max] + comparison.values.compactMap { Int($0) }.filter { $0 > 0 }
    let results = counts.map(comparison.holds).distinct
    guard results.count == 1, let withField = results[0], !comparison.values.joined().contains(":") else { return nil }
    if withField == comparison.holds(for: 0) { return Bounds(withField) }
    return withField ? present : present.negated
  }

  /// A pattern on the header also finds a cookie behind a comma, as HAProxy does.
  private func cookie(_ comparison: Comparison) -> Bounds? {
    guard comparison.method.isOne(of: "str beg end sub found") else { return nil }
    var anchored = comparison
    anchored.method = ["end": "str", "sub": "beg"][comparison.method] ?? comparison.method
    let gap = anchored.method == comparison.method ? "" : "[^;,]*"
    let start = #"(?:^|[;,])\s*\#(comparison.sample.argument.escapedForPattern)\s*=\s*"# + gap
    return anchored.patterns(start: start, end: #"\s*(?:[;,]|$)"#).map { Bounds(.header("cookie"), $0) }
  }

  static func plainName(_ value: String, method: String) -> Criterion.Value? {
    guard value.isMade(of: ".-_"), !value.hasSuffix("."), !value.hasPrefix("..") else { return nil }
    if value.hasPrefix(".") { return method == "end" ? .suffix(value.lowercased()) : nil }
    return method == "str" ? .exact(value.lowercased()) : nil
  }

  private func serverNames(_ comparison: Comparison) -> Bounds? {
    let plain = comparison.values.compactMap { Self.plainName($0, method: comparison.method) }
    if !plain.isEmpty, plain.count == comparison.values.count { return Bounds(.sni, plain) }
    if comparison.method == "found" { return Bounds(.sni, [.pattern(".")]) }
    var caseless = comparison
    caseless.ignoresCase = true
    return caseless.patterns().map { Bounds(.sni, $0) }
  }

  /// `host` ignores case, port and a final dot. Patterns do so too, or a spelling could pass a refusal and fit a later route.
  private func host(_ comparison: Comparison, _ line: Directive) -> Bounds? {
    var others = comparison
    others.ignoresCase = true
    let plain = comparison.values.compactMap { Self.plainName($0, method: comparison.method) }
    let known: Set<Criterion.Value> = Set(plain)
    others.values.removeAll { Self.plainName($0.parts(":")[0], method: comparison.method).map(known.contains) ?? false }
    for name in others.values.filter({ $0.contains(":") }).map({ $0.parts(":")[0] }) {
      let isShadowed = book.lines(of: rule.proxy, comparingHostWith: name).contains { other in
        !other.words.starts(with: line.words.prefix(2)) && !rule.condition.contains(other[1])
      }
      if isShadowed {
        line.note(
          .incomplete,
          "Afloat ignores a host's port, so the rules for \(name) now match these requests too. Check the order of the routes."
        )
      }
    }
    return others.patterns(end: #"\.?(?::\d*)?$"#).map { Bounds(.host, plain).or(Bounds(.header("host"), $0)) }
  }

  private func path(_ comparison: Comparison) -> Bounds? {
    if let path = view.path { return path.literal.flatMap(comparison.holds(forText:)).map(Bounds.init) }
    guard refusesMatch, view.rewrite == nil else { return normalisedPath(comparison) }
    var others = comparison
    let refused = RefusedPaths(taking: &others, for: rule.line)
    return normalisedPath(others)?.or(Bounds(.path, refused.patterns))
  }

  private func normalisedPath(_ comparison: Comparison) -> Bounds? {
    // Afloat compares decoded paths without empty and dot segments, where such values could never fit.
    let marks =
      ["%", "//"]
      + (comparison.method == "reg" ? [#"\.\."#, #"\?"#, #"/\./"#, "/{2", #"\/\/"#] : ["..", "./", "?", "#"])
    var usable = comparison
    usable.values.removeAll { value in
      let text = comparison.method == "reg" ? PathPattern(value).text : value
      return marks.contains { text.contains($0) }
    }
    let isPlain =
      usable.method.isOne(of: "str beg") && usable.values.allSatisfy { $0.hasPrefix("/") && !$0.hasSuffix("/.") }
      && !(usable.ignoresCase && usable.values.joined().contains(where: \.isLetter))
    var values = isPlain ? usable.values.map { usable.method == "str" ? .exact($0) : .prefix($0) } : usable.patterns()
    if !isPlain { values = values?.map { .pattern(PathPattern($0.text).text) } }
    if let rewrite = view.rewrite { values = isPlain ? values?.flatMap(rewrite.originals) : nil }
    guard let values else { return nil }
    let bounds = Bounds(.path, values)
    return usable.values == comparison.values
      ? bounds
      : bounds.or(
        Bounds(unknown: "path patterns that contain percent-encoding, double slashes, dot segments or a query"))
  }
}
