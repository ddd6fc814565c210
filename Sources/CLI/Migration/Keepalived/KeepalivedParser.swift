// keepalived.conf as a tree of directives: braces, quotes, includes, `$NAME=` definitions and `@host` lines.

struct KeepalivedParser {
  /// Limits of nested blocks, of included files and of a line with its definitions expanded. More is refused.
  private static let maximumDepth = 16
  private static let maximumIncludes = 256
  private static let longestLine = 65_536

  private typealias Line = (offset: Int, element: String)

  private let draft: Draft
  private let host: String?
  private var top: [Directive] = []
  private var open: [Directive] = []
  private var definitions: [String: String] = [:]
  private var includeCount = 0
  /// By path, since a file may be included often.
  private var included: [String: (byteCount: Int, lines: [Line])] = [:]

  init(_ draft: Draft, host: String?) {
    self.draft = draft
    self.host = host
    definitions["_INSTANCE"] = host
  }

  mutating func parse(_ file: Translation.File) throws(TranslationFault) -> [Directive] {
    try read(Self.lines(of: file.text), of: file.path)
    open.last?.note(.incomplete, "This block is not closed, so it ends with the file. Check its braces.")
    return top
  }

  /// Without the comments, unless one shows that the file is a template.
  private static func lines(of text: String) -> [Line] {
    text.lines.enumerated().filter { _, line in
      line.utf8.first { $0 > 32 } != UInt8(ascii: "#") || line.utf8.contains(UInt8(ascii: "{"))
    }
  }

  private mutating func read(_ lines: [Line], of path: String) throws(TranslationFault) {
    for (index, written) in lines {
      let place = "\(path):\(index + 1)"
      func directive(_ words: [String]) -> Directive {
        Directive(.keepalived, file: path, line: index + 1, words: words)
      }
      var line = written.trimmed
      if let name = line.fields.first?.after("@") {
        guard let host else {
          throw TranslationFault(place, "this line depends on the host's name", "add --member NAME=ADDRESS")
        }
        line = line.dropFirst(name.count + 1).trimmed
        if name.after("^").map({ $0 == host }) ?? (name != host) {
          let skipped = directive(written.fields)
          skipped.note(
            .needless,
            "This line is ignored, because it does not apply to \(host). "
              + "To import the other members' lines, pass the file once per member.")
          try draft.register(skipped)
          continue
        }
      }
      if line.contains("="), let name = line.parts("=")[0].after("$"), name.isMade(of: "_"), !line.hasSuffix("\\") {
        definitions[name] = try expanded(line.dropFirst(name.count + 2).trimmed, place)
        continue
      }
      let tokens = Self.tokens(try expanded(line, place))
      if let first = tokens.first, first.hasPrefix("~") || first.hasPrefix("$") || line.contains("{{") {
        throw TranslationFault(
          place, "this is a template, a loop or a multi-line definition", "replace it with the lines that it expands to"
        )
      }
      if tokens.count == 2, tokens[0].hasPrefix("include") {
        try include(tokens[1].hasPrefix("/") ? tokens[1] : path.folder + tokens[1], place)
      } else {
        try add(tokens, place, directive)
      }
    }
  }

  private mutating func add(_ tokens: [String], _ place: String, _ make: ([String]) -> Directive)
    throws(TranslationFault)
  {
    var rest = tokens[...]
    while !rest.isEmpty {
      let words = Array(rest.prefix { $0 != "{" && $0 != "}" })
      rest = rest.dropFirst(words.count)
      if !words.isEmpty {
        let directive = make(words)
        try draft.register(directive)
        if let parent = open.last { parent.children.append(directive) } else { top.append(directive) }
      }
      guard let brace = rest.popFirst() else { return }
      if brace == "{", open.count < Self.maximumDepth, let owner = (open.last?.children ?? top).last {
        open.append(owner)
      } else if brace == "{" || open.popLast() == nil {
        throw TranslationFault(place, "this \(brace) belongs to no block", "check the braces above it")
      }
    }
  }

  private mutating func include(_ pattern: String, _ place: String) throws(TranslationFault) {
    var paths = [pattern]
    let ends = pattern.fileName.parts("*")
    if ends.count == 2, let names = draft.surroundings.names(pattern.folder.isEmpty ? "." : pattern.folder) {
      paths = names.filter { !$0.hasPrefix(".") && $0.after(ends[0])?.hasSuffix(ends[1]) == true }.sorted().map {
        pattern.folder + $0
      }
    }
    for path in paths {
      includeCount += 1
      guard includeCount <= Self.maximumIncludes else {
        throw TranslationFault(
          place, "more than \(Self.maximumIncludes) files are included", "does a file include itself?")
      }
      if let known = included[path] {
        try draft.register(byteCount: known.byteCount, at: place)
      } else if let text = draft.surroundings.read(path) {
        try draft.admit(Translation.File(path: path, text: text))
        included[path] = (text.utf8.count, Self.lines(of: text))
      } else {
        throw TranslationFault(
          place, "cannot read \(path)",
          "run the import on the host that has this file; an include pattern may contain only one *")
      }
      try read(included[path]?.lines ?? [], of: path)
    }
  }

  private func expanded(_ line: String, _ place: String) throws(TranslationFault) -> String {
    let pieces = line.parts("$")
    var result = pieces[0]
    for piece in pieces.dropFirst() {
      let name = String(piece.drop { $0 == "{" }.prefix { String($0).isMade(of: "_") })
      if let value = definitions[name], let rest = piece.after("{\(name)}") ?? piece.after(name) {
        try draft.register(byteCount: value.utf8.count, at: place)
        result += value + rest
      } else {
        result += "$" + piece
      }
      guard result.utf8.count <= Self.longestLine else {
        throw TranslationFault(place, "the line is longer than 64 KiB", "shorten it")
      }
    }
    return result
  }

  private static func tokens(_ line: String) -> [String] {
    var tokens: [String] = []
    var rest = line.drop(while: \.isWhitespace)
    while let first = rest.popFirst(), first != "#", first != "!" {
      var token = ""
      if first == "\"" || first == "'" {
        while let next = rest.popFirst(), next != first {
          token.append(next == "\\" && rest.first == first ? rest.removeFirst() : next)
        }
      } else {
        let tail = "{}".contains(first) ? "" : rest.prefix { !$0.isWhitespace && !"{}#".contains($0) }
        token = String(first) + tail
        rest = rest.dropFirst(tail.count)
      }
      tokens.append(token)
      rest = rest.drop(while: \.isWhitespace)
    }
    return tokens
  }
}
