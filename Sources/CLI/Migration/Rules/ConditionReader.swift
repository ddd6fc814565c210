// Reads the `if` or `unless` of a rule into bounds, for one bind and for a request as earlier rules have left it.

import Primitives

struct ConditionReader {
  private static let predefined = [
    "TRUE": "always_true", "FALSE": "always_false", "LOCALHOST": "src 127.0.0.0/8 ::1", "METH_GET": "method GET HEAD",
    "HTTP": "proto_http", "HTTP_URL_SLASH": "path_beg /", "WAIT_END": "wait_end",
  ]

  let rule: Rule
  let bind: Bind
  let isHTTP: Bool
  let treatment: Treatment
  let book: RuleBook
  /// The value that every counter of a stick table is taken to have.
  var counterValue = 0
  private(set) var counters: [Comparison] = []

  mutating func read() -> Bounds {
    guard let keyword = rule.condition.first else { return Bounds(true) }
    var rest = rule.condition.dropFirst()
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
      let bounds = inside.map { test($0, rule.line) } ?? named(name)
      term = term.and(isNegated ? bounds.negated : bounds)
      isNegated = false
    }
    return keyword == "unless" ? whole.or(term).negated : whole.or(term)
  }

  private mutating func named(_ name: String) -> Bounds {
    let lines = rule.proxy.lines.all("acl", name)
    guard lines.isEmpty else { return lines.reduce(Bounds(false)) { $0.or(test($1.take().words(from: 2), $1)) } }
    let text = Self.predefined[name] ?? name.after("METH_").map { "method \($0)" }
    return text.map { test($0.fields, rule.line) } ?? Bounds(unknown: name)
  }

  private mutating func test(_ words: [String], _ line: Directive) -> Bounds {
    let comparison = Comparison(words) { [book] in book.list($0, for: line) }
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
      ofConnection(comparison, line) ?? (isHTTP && rule.phase != .response ? ofRequest(comparison, line) : nil)
    return found ?? Bounds(unknown: line[0] == "acl" ? "\(line[2]) in line \(line.line)" : words.first ?? "{ }")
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
    case "ssl_c_used" where isBare && bind.tls?["client_auth"] != "optional":
      return Bounds(bind.tls?["client_auth"] != nil)
    case "ssl_c_verify" where bind.tls != nil: return comparison.holds(for: 0).map(Bounds.init)
    case "dst_port" where !bind.acceptsProxy:
      let results = bind.ports.map(comparison.holds).distinct
      return results.count == 1 ? results[0].map(Bounds.init) : nil
    case "dst" where areNetworks && !bind.acceptsProxy:
      guard let address = IPAddress(bind.host), !address.isUnspecified else { return nil }
      return Bounds(networks.contains { $0.contains(address) })
    case "src" where areNetworks:
      // Rules on the connection see the proxy, and Afloat's routes see the client that it names.
      if treatment.altered.contains(.source) || bind.acceptsProxy && rule.phase == .connection { return nil }
      return networks.contains(where: \.address.isMapped) ? nil : Bounds(.source, networks.map { .network($0) })
    case "ssl_sni" where !isHTTP && bind.tls == nil, "ssl_fc_sni" where !isHTTP && bind.tls != nil:
      return serverNames(comparison)
    case "ssl_fc_sni" where isHTTP:
      line.note(
        .changed,
        "`ssl_fc_sni` becomes a condition on the host: in mode http, "
          + "Afloat matches the Host header instead of the SNI name.")
      return bind.tls == nil ? Bounds(false) : host(comparison)
    default: return nil
    }
  }

  private func ofRequest(_ comparison: Comparison, _ line: Directive) -> Bounds? {
    let name = comparison.sample.argument.lowercased()
    switch comparison.sample.name {
    case "method" where comparison.method == "str" && comparison.values.allSatisfy(\.isToken):
      return Bounds(.method, comparison.values.map { $0.uppercased() }.filter { $0 != "CONNECT" }.map { .exact($0) })
    case "path": return path(comparison)
    case "url" where comparison.method == "beg" && comparison.values.allSatisfy { $0.hasPrefix("/") }:
      return path(comparison)
    case "url":
      return path(comparison)?.or(
        Bounds(unknown: "the query string of `url` (line \(line.line); use `path` if the query does not matter)"))
    case "hdr", "fhdr":
      guard canSee(name) else { return nil }
      if name == "host" { return host(comparison) }
      // `hdr` compares each part of a list.
      let patterns =
        comparison.sample.name == "hdr"
        ? comparison.patterns(start: #"(?:^|,\s*)"#, end: #"\s*(?:,|$)"#) : comparison.patterns()
      return patterns.map { Bounds(.header(name), $0) }
    case "hdr_cnt", "fhdr_cnt":
      // Afloat refuses a request with two of these fields.
      let counts =
        name.isOne(of: "host content-length")
        ? [1] : [1, .max] + comparison.values.compactMap { Int($0) }.filter { $0 > 0 }
      let results = counts.map(comparison.holds).distinct
      guard canSee(name), results.count == 1, let withField = results[0],
        !comparison.values.joined().contains(":")
      else { return nil }
      if withField == comparison.holds(for: 0) { return Bounds(withField) }
      let present = Bounds(.header(name), [.pattern("^")])
      return withField ? present : present.negated
    case "cook" where comparison.method.isOne(of: "str beg found") && name.isToken && canSee("cookie"):
      let start = #"(?:^|[;,])\s*"# + comparison.sample.argument.escapedForPattern + #"\s*=\s*"#
      return comparison.patterns(start: start, end: #"\s*(?:[;,]|$)"#).map { Bounds(.header("cookie"), $0) }
    default: return nil
    }
  }

  /// Routes see a field as the client sent it, and only if servers get it.
  private func canSee(_ name: String) -> Bool {
    guard name.isToken, !name.contains("_"), !name.hasPrefix("proxy-"), !treatment.altered.contains(.header(name))
    else {
      return false
    }
    return !HeaderEdit.isForwarded(name) || !book.translator.forwarding.isAfloats
  }

  private static func plainName(_ value: String, method: String) -> Criterion.Value? {
    guard value.isMade(of: ".-_"), !value.hasSuffix("."), !value.hasPrefix("..") else { return nil }
    if value.hasPrefix(".") { return method == "end" ? .suffix(value.lowercased()) : nil }
    return method == "str" ? .exact(value.lowercased()) : nil
  }

  private func serverNames(_ comparison: Comparison) -> Bounds? {
    guard comparison.method.isOne(of: "str end dom sub") else { return nil }
    let plain = comparison.values.compactMap { Self.plainName($0, method: comparison.method) }
    if plain.count == comparison.values.count { return Bounds(.sni, plain) }
    let below = comparison.values.flatMap {
      [Self.plainName($0, method: "str"), Self.plainName("." + $0, method: "end")]
    }
    return Bounds(.sni, plain + (comparison.method == "str" ? [] : below.compactMap { $0 }))
      .or(Bounds(unknown: "partial SNI names, only whole names and domains"))
  }

  /// `host` ignores case, port and a final dot. Patterns do so too, or a spelling could pass a refusal and fit a later route.
  private func host(_ comparison: Comparison) -> Bounds? {
    var others = comparison
    others.ignoresCase = true
    let plain = comparison.values.compactMap { Self.plainName($0, method: comparison.method) }
    others.values.removeAll { Self.plainName($0.parts(":")[0], method: comparison.method).map(plain.contains) ?? false }
    return others.patterns(end: #"\.?(?::\d*)?$"#).map { Bounds(.host, plain).or(Bounds(.header("host"), $0)) }
  }

  private func path(_ comparison: Comparison) -> Bounds? {
    // Afloat compares decoded paths without empty and dot segments, where such values could never fit.
    let marks =
      ["%", "//"]
      + (comparison.method == "reg" ? [#"\.\."#, #"\?"#, #"/\./"#, "/{2", #"\/\/"#] : ["..", "./", "?", "#"])
    var usable = comparison
    usable.values.removeAll { value in marks.contains { value.contains($0) } }
    let isPlain =
      usable.method.isOne(of: "str beg") && usable.values.allSatisfy { $0.hasPrefix("/") && !$0.hasSuffix("/.") }
      && !(usable.ignoresCase && usable.values.joined().contains(where: \.isLetter))
    var values = isPlain ? usable.values.map { usable.method == "str" ? .exact($0) : .prefix($0) } : usable.patterns()
    if let rewrite = treatment.rewrite { values = isPlain ? values?.flatMap(rewrite.originals) : nil }
    guard let values else { return nil }
    let bounds = Bounds(.path, values)
    return usable.values == comparison.values
      ? bounds
      : bounds.or(
        Bounds(unknown: "path patterns that contain percent-encoding, double slashes, dot segments or a query"))
  }
}
