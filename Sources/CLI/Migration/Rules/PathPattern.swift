// HAProxy matches a path as it was sent, which has no whitespace, control bytes, "?" or "#". Afloat matches the decoded path,
// which may have them all. This translates a pattern's classes, and finds the parts that still tell the two paths apart.

struct PathPattern {
  /// The ways in which decoding may change the result of a translated pattern.
  enum Drift {
    case matchesMore, matchesLess
    /// `[^/]` matched "%2F".
    case missesSlash
  }

  private enum Token: Equatable {
    /// A character, an escape, a quantifier, or the start of a group.
    case text(String)
    case set([String], isNegated: Bool)
  }

  private static let neverSent: Set<String> = [
    " ", "\t", "\r", "\n", "?", "#", "\\ ", "\\?", "\\#", "\\s", "\\t", "\\r", "\\n", "\\f", "\\x20", "[:space:]",
    "[:blank:]",
    "[:cntrl:]",
  ]
  private static let both: Set<Drift> = [.matchesMore, .matchesLess]

  private var tokens: [Token] = []

  init(_ pattern: String) {
    var rest = pattern[...]
    while !rest.isEmpty { tokens.append(Self.token(&rest)) }
  }

  /// The translation. Its dots need `(?s)`, while Afloat's `$` already means the very end.
  var text: String {
    tokens.map { token -> String in
      switch token {
      case .text(let text): text
      case .set(let members, let isNegated): "[\(isNegated ? "^" : "")\(members.joined())]"
      }
    }.joined()
  }

  var drift: Set<Drift> { Set(tokens.indices.flatMap { drift(at: $0) }) }

  /// Whether a slash follows a wildcard, where it may match the "%2F" of a name. An unanchored start counts as a wildcard.
  var hasSlashAfterWildcard: Bool {
    var isFloating = true
    var groups: [(atStart: Bool, inAnyBranch: Bool)] = []
    for token in tokens {
      switch token {
      case .text("^"), .text("\\A"): isFloating = false
      case .text("/"), .text("\\/"): if isFloating { return true }
      case .text("|"):
        if isFloating, !groups.isEmpty { groups[groups.count - 1].inAnyBranch = true }
        isFloating = groups.last?.atStart ?? true
      case .text(")"): if groups.popLast()?.inAnyBranch == true { isFloating = true }
      case .text(let text):
        if text.hasPrefix("("), !text.hasSuffix(")") { groups.append((isFloating, false)) }
        if text.isOne(of: ". \\w \\W \\d \\D") { isFloating = true }
      case .set(let members, let isNegated):
        if isFloating, !isNegated, members.joined().contains("/") { return true }
        if Self.separator(token) == nil { isFloating = true }
      }
    }
    return false
  }

  /// Whether a slash follows `.*` or `.+`, which stand for arbitrary names, such as the keys of an object store.
  var hasSlashAfterAnyName: Bool {
    zip(tokens, tokens.dropFirst()).drop { $0 != .text(".") || $1 != .text("*") && $1 != .text("+") }
      .contains { Self.separator($1) == "/" }
  }

  // MARK: Translation

  private static func take(_ count: Int, _ rest: inout Substring) -> String {
    defer { rest = rest.dropFirst(count) }
    return String(rest.prefix(count))
  }

  private static func take(through ends: String, _ rest: inout Substring) -> String {
    take(rest.prefix { !ends.contains($0) }.count + 1, &rest)
  }

  private static func character(_ rest: inout Substring) -> String {
    // Quoted text has another syntax, so the rest stays as it is.
    if rest.hasPrefix("\\Q") { return take(rest.count, &rest) }
    return take(rest.hasPrefix("\\x20") ? 4 : rest.first == "\\" ? 2 : 1, &rest)
  }

  private static func token(_ rest: inout Substring) -> Token {
    if rest.hasPrefix("(?") { return .text(take(through: ":=!>)", &rest)) }
    if rest.first == "{" { return .text(take(through: "}", &rest)) }
    if rest.first == "[" { return characterClass(&rest) }
    let text = character(&rest)
    return .text(text.isOne(of: "\\S \\N") ? "." : text == "\\Z" ? "$" : text)
  }

  private static func characterClass(_ rest: inout Substring) -> Token {
    let (whole, isNegated) = (rest, rest.hasPrefix("[^"))
    rest = rest.dropFirst(isNegated ? 2 : 1)
    var members: [String] = []
    while !rest.isEmpty, rest.first != "]" || members.isEmpty {
      var member = rest.hasPrefix("[:") ? take(through: "]", &rest) : character(&rest)
      if rest.first == "-", !rest.hasPrefix("-]") { member += take(1, &rest) + character(&rest) }
      members.append(member)
    }
    guard rest.popFirst() != nil else { return .text(String(whole)) }
    let sent = members.filter { !neverSent.contains($0) }
    if isNegated ? sent.isEmpty : sent.contains("\\S") { return .text(".") }
    if sent.isEmpty || sent == members { return .set(members, isNegated: isNegated) }
    // These characters have a meaning at some places of a class.
    return .set(sent.map { "^-:.=".contains($0.first ?? " ") ? "\\" + $0 : $0 }, isNegated: isNegated)
  }

  // MARK: Drift

  /// Whether a character, an escape or a range stands only for bytes that need no encoding.
  private static func isPlain(_ text: String) -> Bool {
    if text.isOne(of: "\\d \\w [:alpha:] [:digit:] [:alnum:] [:lower:] [:upper:] [:xdigit:]") { return true }
    let (characters, marks) = (Array(text), "/-._~!$&'()*+,;=:@")
    if characters.count == 2, characters[0] == "\\" { return marks.contains(characters[1]) }
    guard characters.count == 3, characters[1] == "-" else { return characters.count == 1 && text.isMade(of: marks) }
    let ranges: [ClosedRange<Character>] = ["a"..."z", "A"..."Z", "0"..."9"]
    return ranges.contains { $0.contains(characters[0]) && $0.contains(characters[2]) }
  }

  /// Whether the token matches the "%" of an escape.
  private static func isWide(_ token: Token?) -> Bool {
    if case .set(_, let isNegated) = token { isNegated } else { token == .text(".") }
  }

  /// The slash or dot that the token stands for. Normalising removes runs of these.
  private static func separator(_ token: Token?) -> Character? {
    switch token {
    case .text(let text) where text.isOne(of: "/ \\/ \\."): text.last
    case .set(let members, false) where members.joined().isOne(of: "/ \\/ . \\."): members[0].last
    default: nil
    }
  }

  private func drift(at place: Int) -> Set<Drift> {
    let (token, following) = (tokens[place], tokens.dropFirst(place + 1).first)
    let next: String = if case .text(let text) = following { text } else { "" }
    let (isRepeated, isCounted) = (next.isOne(of: "* +"), next.hasPrefix("{"))
    if let mark = Self.separator(token) { return isCounted || Self.separator(following) == mark ? [.matchesLess] : [] }
    switch token {
    case .text("."):
      // An escape has three bytes, so counting differs. The dot of `index.php` is meant literally.
      return isRepeated || next.first?.isLetter == true && !Self.isWide(tokens[..<place].last) ? [] : Self.both
    case .set(let members, true):
      let hasDigits = members.joined().contains { $0.isLetter || $0.isNumber }
      let slash: Set<Drift> = members.contains { $0.isOne(of: "/ \\/") } ? [.missesSlash] : []
      if hasDigits || !members.allSatisfy(Self.isPlain) || !isRepeated { return slash.union(Self.both) }
      return slash.count == members.count ? slash : slash.union([.matchesLess])
    case .set(let members, false):
      guard members.allSatisfy(Self.isPlain) else { return Self.both }
      return members.joined().contains { $0.isLetter || $0.isNumber } ? digitDrift(at: place) : []
    case .text("\\d"), .text("\\w"): return digitDrift(at: place)
    case .text(")"): return isCounted && tokens.contains { Self.isWide($0) } ? Self.both : []
    case .text(let text):
      if Self.isPlain(text) || text.isOne(of: "^ | ? \\A \\z (?: (?= (?i) (?i: (?s)") { return [] }
      if text.hasPrefix("{"), text.isMade(of: "{,}") { return [] }
      let isLiteral = text.count == 1 || text.count == 2 && !text.isMade(of: "\\")
      return isLiteral || text.isOne(of: "\\s \\b \\\\") ? [.matchesMore] : Self.both
    }
  }

  /// A class may have matched the digits of an escape, unless a fixed character precedes it.
  private func digitDrift(at place: Int) -> Set<Drift> {
    let before = tokens[..<place].last { token in
      if case .text(let text) = token { !"()*+?{".contains(text.first ?? " ") } else { true }
    }
    return before == nil || before == .text("|") || Self.isWide(before) ? [.matchesLess] : []
  }
}
