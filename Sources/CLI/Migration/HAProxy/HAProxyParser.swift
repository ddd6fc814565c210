// haproxy.cfg as sections of words: quotes, escapes, variables, conditional blocks and inherited defaults.

struct HAProxyParser {
  private static let sectionKeywords =
    "global defaults frontend backend listen userlist peers resolvers mailers cache program http-errors ring "
    + "log-forward log-profile fcgi-app crt-store traces acme"
  /// Of a word with its variables expanded; a longer one is refused.
  private static let longestWord = 65_536

  private enum Branch { case taken, waiting, over }

  private let draft: Draft
  private(set) var sections: [Section] = []
  private var lastDefaults: Section?
  private var namedDefaults: [String: Section] = [:]
  private var variables: [String: String] = [:]
  private var branches: [Branch] = []
  private var place = ""

  init(_ draft: Draft) { self.draft = draft }

  mutating func parse(_ file: Translation.File) throws(TranslationFault) {
    var current: Directive?
    for (index, line) in file.text.lines.enumerated() {
      place = "\(file.path):\(index + 1)"
      let written = try words(of: line, expands: false)
      guard let keyword = written.first else { continue }
      if keyword.isOne(of: ".if .elif .else .endif") {
        try branch(keyword, line)
        continue
      }
      let isActive = branches.allSatisfy { $0 == .taken } && !keyword.hasPrefix(".")
      let words = isActive && line.contains("$") ? try words(of: line, expands: true) : written
      let directive = Directive(.haproxy, file: file.path, line: index + 1, words: words, written: written)
      try draft.register(directive)
      if !isActive {
        directive.note(
          directive.mayGuard
            ? .open : keyword.isOne(of: "server server-template bind default_backend") ? .incomplete : .missing,
          "This line is ignored, because it is in an inactive .if branch. "
            + "If it should apply, import again with HAProxy's environment variables set."
        )
      } else if keyword.isOne(of: Self.sectionKeywords) {
        current = directive
        let section: Section = Section(head: directive, inherited: try defaults(of: directive))
        try draft.register(inherited: section.inherited.count, at: place)
        sections.append(section)
        if keyword == "defaults" { (lastDefaults, namedDefaults[section.name]) = (section, section) }
      } else if let current {
        current.children.append(directive)
        if keyword == "setenv" || keyword == "presetenv" && variable(directive[1]) == nil {
          variables[directive[1]] = directive.take()[2]
        }
      } else {
        throw TranslationFault(
          place, "this line is outside any HAProxy or keepalived section", "is this a haproxy.cfg or a keepalived.conf?"
        )
      }
    }
    if !branches.isEmpty { throw TranslationFault(place, "an .if is not closed", "add .endif") }
  }

  private func defaults(of head: Directive) throws(TranslationFault) -> [Directive] {
    guard let name = head.words.value(after: "from") else {
      return head[0].isOne(of: "frontend backend listen") ? lastDefaults?.lines ?? [] : []
    }
    guard let named = namedDefaults[name] else {
      throw TranslationFault(
        place, "there is no defaults section \"\(name)\"", "pass the file that defines it before this file")
    }
    return named.lines
  }

  private func variable(_ name: String) -> String? { variables[name] ?? draft.surroundings.variable(name) }

  // MARK: Conditional blocks

  private mutating func branch(_ keyword: String, _ line: String) throws(TranslationFault) {
    if keyword == ".if" { branches.append(branches.allSatisfy { $0 == .taken } ? .waiting : .over) }
    guard let state = branches.popLast() else { throw TranslationFault(place, "\(keyword) has no .if", "remove it") }
    if keyword == ".endif" { return }
    guard state == .waiting else { return branches.append(.over) }
    let condition = keyword == ".else" ? "1" : try words(of: line, expands: true).dropFirst().joined()
    guard let holds = holds(condition.after("!") ?? condition) else {
      throw TranslationFault(
        place, "only HAProxy can evaluate this condition", "import a copy of the file that has only the active branch")
    }
    branches.append(holds != condition.hasPrefix("!") ? .taken : .waiting)
  }

  private func holds(_ condition: String) -> Bool? {
    if let number = Int(condition) { return number != 0 }
    guard let call = condition.before(")")?.parts("("), call.count == 2 else { return nil }
    let arguments = call[1].parts(",")
    switch (call[0], arguments.count) {
    case ("defined", 1): return variable(arguments[0]) != nil
    case ("feature", 1): return ["QUIC": false, "OPENSSL": true][arguments[0]]
    case ("streq", 2): return arguments[0] == arguments[1]
    case ("strneq", 2): return arguments[0] != arguments[1]
    default: return nil
    }
  }

  // MARK: Words

  private func words(of line: String, expands: Bool) throws(TranslationFault) -> [String] {
    var words: [String] = []
    var word: String?
    var quote: Character?
    var rest = line[...]
    while let character = rest.popFirst(), character != "#" || quote != nil {
      var pieces = [""]
      if character == quote {
        quote = nil
      } else if quote == nil, character.isWhitespace {
        if let word { words.append(word) }
        word = nil
        continue
      } else if quote == nil, character == "\"" || character == "'" {
        quote = character
      } else if character == "\\", quote != "'" {
        pieces = [Self.escape(&rest, isQuoted: quote != nil)]
      } else if character == "$", quote == "\"", expands {
        pieces = try expansion(&rest)
      } else {
        pieces = [String(character)]
      }
      for (index, piece) in pieces.enumerated() {
        if index > 0 { words.append(word ?? "") }
        if index > 0 || word == nil { word = piece } else { word? += piece }
      }
      if word?.utf8.count ?? 0 > Self.longestWord {
        throw TranslationFault(place, "a word is longer than 64 KiB", "shorten it")
      }
    }
    if quote != nil { throw TranslationFault(place, "a quote is not closed", "close it, or write \\ before it") }
    if words.contains(where: { $0.isOne(of: "{% <% <%=") || $0.hasPrefix("{{") }) || word?.hasPrefix("{{") == true {
      throw TranslationFault(place, "this line contains template syntax", "import the rendered file")
    }
    return words + (word.map { [$0] } ?? [])
  }

  /// An unknown escape keeps its backslash, as patterns need it.
  private static func escape(_ rest: inout Substring, isQuoted: Bool) -> String {
    guard let next = rest.first else { return "\\" }
    if next == "x", rest.count >= 3, let byte = UInt8(rest.dropFirst().prefix(2), radix: 16) {
      rest = rest.dropFirst(3)
      return String(Unicode.Scalar(byte))
    }
    let controls: [Character: String] = ["r": "\r", "n": "\n", "t": "\t"]
    guard " #\\'\"rnt".contains(next) || next == "$" && isQuoted else { return "\\" }
    rest.removeFirst()
    return controls[next] ?? String(next)
  }

  /// An unset variable is refused: as an empty word it could empty a list of denied sources.
  private func expansion(_ rest: inout Substring) throws(TranslationFault) -> [String] {
    let isBraced = rest.first == "{"
    let inside = String(isBraced ? rest.dropFirst().prefix { $0 != "}" } : rest.prefix { String($0).isMade(of: "_") })
    if inside.isEmpty { return ["$"] }
    rest = rest.dropFirst(inside.count + (isBraced ? 2 : 0))
    let name = String(inside.prefix { $0 != "-" && $0 != "[" })
    // HAProxy defines its log formats itself.
    if name.hasPrefix("HAPROXY_"), name.hasSuffix("_FMT") { return [name] }
    guard let value = variable(name) ?? inside.after(name + "-") else {
      throw TranslationFault(place, "the variable \(name) is not set", "run \(name)=VALUE afloat import …")
    }
    try draft.register(byteCount: value.utf8.count, at: place)
    return inside.hasSuffix("[*]") ? value.fields : [value]
  }
}
