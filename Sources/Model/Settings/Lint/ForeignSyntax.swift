// Recognises the pattern syntax of Caddy, nginx, Traefik and HAProxy in values that Afloat compares literally or as plain PCRE2.
// Each test needs strong evidence, because a false finding on an access rule degrades the status.

import Primitives

struct ForeignSyntax {
  /// Text that hardly occurs outside regular expressions. Brackets and "$" alone do occur in the paths of Next.js and OData.
  private static let regexSigns = #"\.[*+]|\\[.dsw/]|\[\^|[\])][*+]|\([^()]*\|[^()]*\)|\(\?[i:]|^\^"#
  /// The operators of nginx and the flags and match methods of HAProxy, in front of a pattern.
  private static let operators = #"^((?:!?~\* ?|!?~ |!?~(?=[\^\\(/])|\^~ |= |! |-i |-m \w+ )+)"#
  /// The kinds of `expect` in HAProxy's checks.
  private static let expectations = #"^(?:! )?(r?string|r?binary) "#
  /// A matcher of Traefik's rules, such as PathPrefix(`/a`). The group is its last argument.
  private static let traefikMatcher = #"^!?[A-Z][A-Za-z]+\((?:`[^`]*`, *)*`([^`]*)`\)"#
  /// Traefik's wildcard for one segment, such as {id} or {id:[0-9]+}.
  private static let segmentVariable = #"(\{[A-Za-z_][\w.]*(?::(?:[^{}]|\{[^{}]*\})*)?\})"#
  /// The parameter of Express or Rails, such as :id.
  private static let segmentParameter = #"(?<=/):[a-z]\w*(?=/|$)"#
  /// A class of characters that is no name in brackets.
  private static let characterClass = #"\[(?:\d+|(?:\d-\d|a-z|A-Z)+|[A-Z][a-z])\]"#

  let probe: PatternProbe

  // MARK: Paths

  /// For `path` and `path_prefix`.
  func path(_ text: String, isPrefix: Bool) -> Misreading? {
    var found = literalPath(text, isPrefix: isPrefix)
    found?.directory = probe.group(#"^((?:/[\w.-]+)*/)[^ ,|]*$"#, in: text)
    return found
  }

  private func literalPath(_ text: String, isPrefix: Bool) -> Misreading? {
    if probe.finds(#"(?: |, ?|\|)/"#, in: text), !text.contains("(") {
      let items = text.split { " ,|".contains($0) }.joined(separator: ", ")
      return .missing(text, "is one path, not a list", "write [\(items.abbreviated)]")
    }
    // "/.*" alone is Caddy's spelling for hidden files.
    let hasVariable = probe.finds(Self.segmentVariable + "|" + Self.segmentParameter, in: text)
    if !hasVariable, text != "/.*", !text.contains("/*"),
      probe.finds(#"\$$|"# + Self.regexSigns + "|" + Self.characterClass, in: text)
    {
      return .missing(text, "is not read as a regular expression", "write path_regex: '^\(text.abbreviated)'")
    }
    if text.contains("*") || hasVariable {
      let stem = text.dropLast(text.reversed().prefix { $0 == "*" }.count)
      let isSubtree = !hasVariable && stem.hasSuffix("/") && !stem.contains("*")
      let remedy =
        isSubtree
        ? "path_prefix: \(stem == "/" ? "/" : String(stem.dropLast()).abbreviated)"
        : "path_regex: '\(regex(ofGlob: text, end: isPrefix ? "(/|$)" : "$", isPath: true).abbreviated)'"
      return .missing(text, "has a literal \(hasVariable ? "name" : "*"), not a wildcard", "write \(remedy)")
    }
    if probe.finds(#"\{[^{}]*[$,][^{}]*\}"#, in: text) {
      return .missing(text, "has literal braces, not a variable or a list", "write each path out")
    }
    // `/wp-` and `/.ht` begin a name, but `/-` and `/__debug__` are whole names.
    guard isPrefix, probe.finds(#"/[A-Za-z0-9][^/]*(?<![-_.])[-_.]$|/\.ht$"#, in: text) else { return nil }
    return .missing(text, "matches only whole segments", "write path_regex: '^\(escaped(text).abbreviated)'")
  }

  /// For `path_regex`.
  func pathPattern(_ text: String) -> Misreading? {
    if var general = pattern(text) {
      for (key, start) in [("path_prefix", #"\^~ |-m beg |PathPrefix\(`"#), ("path", #"= |-m str |Path\(`"#)] {
        guard let path = probe.group("^(?:" + start + ")(/[^ `{*]*)(?:`\\))?$", in: text) else { continue }
        general.remedy = "write \(key): \(path.abbreviated)"
      }
      return general
    }
    if let stem = probe.group(#"^(\^[\w./-]*\w)/\*\$$"#, in: text)?.abbreviated {
      let remedy = "write '\(stem)(/|$)' for the paths below it, or '\(stem)/?$' for an optional slash"
      return Misreading.missing(text, "ends with any number of slashes, not a wildcard", remedy).with(.harmless)
    }
    if probe.finds(#"^\^?/(?:[\w./-]|/\*)*$"#, in: text), probe.finds(#"/\*(?:$|[/.])"#, in: text) {
      let isAnchored = text.hasPrefix("^")
      let glob = String(text.dropFirst(isAnchored ? 1 : 0))
      // A leading /* changes nothing in a search, and a final one only shortens the expression.
      let hasInnerStar = glob.dropFirst(isAnchored ? 0 : 2).dropLast().contains("*")
      let effect: Misreading.Effect =
        hasInnerStar ? .matchesTooLittle : isAnchored || glob.hasPrefix("/*") ? .harmless : .matchesTooMuch
      let fact = "\"\(text.abbreviated)\" is a regular expression, where /* means any number of slashes"
      return Misreading(effect, fact, path(glob, isPrefix: false)?.remedy ?? "write /.*")
    }
    if probe.finds(#"(?<![\\pPkgNox])"# + Self.segmentVariable, in: text) {
      return .missing(text, "has literal braces, not a wildcard", "write [^/]+ for one segment")
    }
    // Another alternative may do the work.
    if probe.hasAlternatives(text) { return nil }
    if probe.finds(#"^\^(?:[A-Za-z]\w|\((?:\?:)?(?:[A-Za-z]\w[\w-]*\|?)+\)(?![?*{]))"#, in: text) {
      return .missing(text, "never matches, because a path begins with /", "write ^/, and match a host with `host`")
    }
    if text.contains("|") { return nil }
    if probe.finds(#"(?<!\\)\\\?(?:\w+=|\.[*+])"#, in: text) {
      return .missing(text, "looks for a query, which is no part of the path", "match parameters with `query`")
    }
    guard probe.finds(#"(?i)%(?!2[5ef]|5c|00)[0-9a-f]{2}"#, in: text) else { return nil }
    return .missing(text, "is percent-encoded, but paths are decoded before matching", "write the character itself")
  }

  // MARK: Regular expressions

  /// For every key that takes a regular expression.
  func pattern(_ text: String) -> Misreading? {
    if let (_, prefix, rest) = probe.split(text, at: Self.operators) {
      let remedy =
        prefix.contains("!") ? "remove it; a route negates with `not`" : "write '\(regex(of: rest, after: prefix))'"
      return .missing(text, "begins with an operator, which is read as a part of the expression", remedy)
    }
    if let inner = probe.group(Self.traefikMatcher, in: text) {
      let method = text.contains("Regexp(") ? "~ " : text.contains("Prefix(") ? "^~ " : "= "
      return .missing(
        text, "is a rule of Traefik, not a regular expression", "write '\(regex(of: inner, after: method))'")
    }
    if probe.finds(#"^\^[^\[|]*[^\\(|] \^"#, in: text) {
      return .missing(text, "is one expression, not a list", "write a list, or separate the alternatives with |")
    }
    if let inner = probe.group(#"^/(\^.*|.*\$|[^/]*\|[^/]*(?=/i$))/i?$"#, in: text) {
      let flag = text.hasSuffix("i") ? "(?i)" : ""
      return .missing(
        text, "has delimiters, which are read as literal slashes", "write '\((flag + inner).abbreviated)'")
    }
    if probe.finds(#"^[\w !"'@~]+\^"#, in: text), !probe.hasAlternatives(text) {
      let remedy = "remove the name, quote or operator in front; a route negates with `not`"
      return .missing(text, "never matches, because ^ follows other text", remedy)
    }
    if probe.finds(#"(?<!\\)\\\\(?:\.[a-z(]|[dw][+*{])"#, in: text) {
      return .missing(text, "looks for a literal backslash", "double a backslash only inside double quotes")
    }
    guard text.contains("\u{8}") else { return nil }
    return .missing(text, "has a backspace, which \\b means in double quotes", "put the expression in single quotes")
  }

  /// For `sni_regex`.
  func serverNamePattern(_ text: String) -> Misreading? {
    if let general = pattern(text) { return general }
    if probe.finds(#"(?<![\\pPkgNox])"# + Self.segmentVariable, in: text) {
      return .missing(text, "has literal braces, not a wildcard", "write [^.]+ for one label")
    }
    guard !text.contains("(?"), !text.contains("["), probe.finds(#"(?<!\\)[A-Z]"#, in: text) else { return nil }
    return .missing(text, "has capitals, but names are matched in lower case", "write the name in lower case")
  }

  // MARK: Exact values

  /// For a value that is compared as a whole. `remedy` gets the equivalent regular expression.
  func exactValue(_ text: String, remedy: (String) -> String) -> Misreading? {
    if let (_, prefix, rest) = probe.split(text, at: Self.operators) {
      let method = prefix == "-i " ? "-i -m str " : prefix
      let advice = prefix.contains("!") ? "negate a condition with `not`" : remedy(regex(of: rest, after: method))
      return .missing(text, "begins with an operator, which is compared as text", advice)
    }
    if probe.finds(Self.regexSigns, in: text), !probe.finds(#"^\d+(?:\.\d+)*\.\*$"#, in: text) {
      return .missing(text, "is not read as a regular expression", remedy(text.abbreviated))
    }
    guard probe.finds(#"^\*|\*$|//\*\."#, in: text) else { return nil }
    return .missing(
      text, "has a literal *, not a wildcard", remedy(regex(ofGlob: text, end: "$", isPath: false).abbreviated))
  }

  /// For text that a health check looks for in a response. There, "*" is ordinary, as in IMAP's greeting.
  func expectedText(_ text: String, remedy: String) -> Misreading? {
    if let kind = probe.group(Self.expectations, in: text) {
      let advice = kind == "string" ? "remove that word" : kind == "binary" ? "write {hex: BYTES}" : remedy
      return .missing(text, "begins with the word \(kind), which is searched for as text", advice)
    }
    guard probe.finds(Self.operators, in: text) || probe.finds(Self.regexSigns, in: text) else { return nil }
    return .missing(text, "is not read as a regular expression", remedy)
  }

  /// For `body_regex`.
  func bodyPattern(_ text: String) -> Misreading? {
    probe.finds(Self.expectations, in: text) ? expectedText(text, remedy: "remove that word") : pattern(text)
  }

  /// For the text of a TCP or UDP check, which may hold a password.
  func escapes(in text: String) -> Misreading? {
    guard probe.finds(#"\\r\\n|\\[rn]$|\w\\ \S|\\x[0-9A-Fa-f]{2}"#, in: text) else { return nil }
    return Misreading(
      .harmless, "has a literal backslash, not an escape", "use double quotes for \\r\\n, and write a space as it is")
  }

  // MARK: Names and networks

  func host(_ text: String) -> Misreading? {
    text == "_" ? .missing(text, "is a literal name, not any host", "leave the condition out to match every host") : nil
  }

  func method(_ text: String) -> Misreading? {
    if ["*", "ANY", "ALL"].contains(text) {
      return .missing(text, "is a literal method, not every method", "leave the condition out to match every method")
    }
    guard probe.finds(#"[|!^$~*]|^METH_"#, in: text) else { return nil }
    let names = text.replacing("METH_", with: "").split { "|!^$~*".contains($0) }.joined(separator: ", ")
    return .missing(
      text, "is one literal method", text.hasPrefix("!") ? "write not: {method: [\(names)]}" : "write [\(names)]")
  }

  /// For the name of a header, a cookie or a query parameter.
  func name(_ text: String) -> Misreading? {
    if text.hasPrefix("$"), let placeholder = ForeignVariable.placeholder(forNginx: String(text.dropFirst())) {
      let name = placeholder.split(separator: ".", maxSplits: 1).dropFirst().first
      let remedy = name.map { "write \($0)" } ?? "a name is needed here; the client's address is `source`"
      return .missing(text, "is a literal name, not a variable", remedy)
    }
    if text.hasPrefix("!") {
      return .missing(text, "is a literal name, not a negation", "put the name with the value \"*\" under `not`")
    }
    if text.hasPrefix("^") || text.contains("|") {
      return .missing(text, "is one literal name, not a regular expression", "list each name")
    }
    return text.contains("*") ? .missing(text, "has a literal *, not a wildcard", "list each name") : nil
  }

  func network(_ prefix: AddressPrefix) -> Misreading? {
    let address = prefix.address
    if address.isMapped, prefix.length >= 96 {
      let plain = "\(IPAddress(v4: UInt32(truncatingIfNeeded: address.low)))/\(prefix.length - 96)"
      return .missing("\(prefix)", "never matches, because IPv4 clients have plain addresses", "write \(plain)")
    }
    if address.isUnspecified, prefix.length == address.bitCount {
      return .missing("\(prefix)", "matches no client", "write \(address)/0 for every address")
    }
    guard prefix.length < Lint.lengthOfLargestOwner, prefix != prefix.network else { return nil }
    let matched: String = prefix.length == 0 ? "every address" : "all of \(prefix.network)"
    return Misreading(
      .matchesTooMuch, "\"\(prefix)\" matches \(matched)",
      "write \(address)/\(address.bitCount) for that one")
  }

  // MARK: Translation

  /// The expression that matches the same texts as another proxy's operator with its pattern.
  private func regex(of pattern: String, after operators: String) -> String {
    let flag = operators.contains("~*") || operators.contains("-i") ? "(?i)" : ""
    let start = probe.finds(#"\^~|=|-m (?:beg|str)"#, in: operators) ? "^" : ""
    let end = probe.finds("=|-m (?:end|str)", in: operators) ? "$" : ""
    let isLiteral = !(start + end).isEmpty || operators.contains("-m sub")
    return (flag + start + (isLiteral ? escaped(pattern) : pattern) + end).abbreviated
  }

  /// In a path, a star that is a whole inner segment stands for one segment, as in Caddy.
  private func regex(ofGlob glob: String, end: String, isPath: Bool) -> String {
    var (result, rest) = ("^", glob)
    let wildcard = isPath ? #"(\*+|"# + Self.segmentVariable + "|" + Self.segmentParameter + ")" : #"(\*+)"#
    while let (before, token, after) = probe.split(rest, at: wildcard) {
      let own = probe.group(#"^\{[\w.]+:(.+)\}$"#, in: token)
      let isSegment = !token.hasPrefix("*") || isPath && token == "*" && before.hasSuffix("/") && after.hasPrefix("/")
      result += escaped(before) + (own.map { "(\($0))" } ?? (isSegment ? "[^/]+" : ".*"))
      rest = after
    }
    result += escaped(rest)
    if result.hasPrefix("^.*"), result != "^.*" { result.removeFirst(3) }
    return glob.hasSuffix("*") ? String(result.dropLast(2)) : result + end
  }

  private func escaped(_ text: String) -> String {
    String(text.flatMap { #".+?()[]{}|^$\"#.contains($0) ? ["\\", $0] : [$0] })
  }
}
