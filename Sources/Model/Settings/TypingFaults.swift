// Characters that keyboards, word processors and web pages put in the place of those that YAML wants: tabs, non-breaking spaces,
// typographic quotes, Markdown fences. Text may contain them, so they are looked for only in a file that has errors, and are
// blamed only if the file gets better without them.

internal import Primitives

/// A line with such a character, and the line as it should be.
struct TypingFault {
  var position: Position
  /// `a tab`.
  var what: String
  /// The line is never right as it is, wherever it stands.
  var isCertain: Bool
  /// Empty: the line does not belong there.
  var right: String
}

enum TypingFaults {
  struct Outcome {
    var problems: [Problem]
    /// The text is no YAML, so that nothing else of it is known.
    var isSyntax: Bool
  }

  /// The problems of `text`, explained by its typing faults where these are their cause. `read` gives the problems of another text.
  static func explain(_ outcome: Outcome, of text: String, _ read: (String) -> Outcome) -> [Problem] {
    var scan = TypingScan()
    let repaired = lines(of: text).enumerated().map { index, line in scan.repair(line, number: index + 1) }
    guard !scan.faults.isEmpty, !outcome.problems.isEmpty else { return outcome.problems }
    var view = String.UnicodeScalarView()
    view.append(contentsOf: repaired.joined(separator: ["\n" as Unicode.Scalar]))
    let next = read(String(view))
    if next.isSyntax {
      let gotFurther = outcome.isSyntax && next.problems[0].position > outcome.problems[0].position
      let faults = gotFurther ? scan.faults : scan.faults.filter(\.isCertain)
      return faults.isEmpty ? outcome.problems : words(faults)
    }
    guard outcome.isSyntax || next.problems.count < outcome.problems.count else { return outcome.problems }
    return words(scan.faults) + next.problems
  }

  /// One problem for each kind of character, at its first place.
  private static func words(_ faults: [TypingFault]) -> [Problem] {
    var kinds: [(first: TypingFault, lineCount: Int)] = []
    for fault in faults {
      if let index = kinds.firstIndex(where: { $0.first.what == fault.what }) {
        kinds[index].lineCount += 1
      } else {
        kinds.append((fault, 1))
      }
    }
    return kinds.map { fault, lineCount in
      let more = lineCount - 1
      let others = more == 0 ? "" : ", and \(more) more \(more == 1 ? "line has" : "lines have") the same error"
      return Problem(
        fault.position, "there is \(fault.what) here\(others)",
        fault.right.isEmpty ? "remove this line" : "write `\(fault.right.shortened)`")
    }
  }

  /// As YAML breaks lines.
  private static func lines(of text: String) -> [[Unicode.Scalar]] {
    var lines: [[Unicode.Scalar]] = [[]]
    var previous: Unicode.Scalar?
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\n" where previous == "\r": break
      case "\n", "\r", "\u{85}", "\u{2028}", "\u{2029}": lines.append([])
      default: lines[lines.count - 1].append(scalar)
      }
      previous = scalar
    }
    return lines
  }
}

extension String {
  /// With its indentation, at most 100 characters.
  fileprivate var shortened: String { count <= 100 ? self : prefix(97) + "..." }
}

/// Goes through the lines of a file, follows quotes, brackets and blocks of text, and writes down each line as it should be.
private struct TypingScan {
  private(set) var faults: [TypingFault] = []
  private var quote: Unicode.Scalar?
  private var brackets: [Unicode.Scalar] = []
  /// Indentation of the line whose block of text (`|`, `>`) goes on.
  private var blockIndentation: Int?

  /// The line in work, as far as it is repaired, and its first fault.
  private var right: [Unicode.Scalar] = []
  private var found: (column: Int, what: String, isCertain: Bool)?
  private var isInTypographicQuotes = false
  /// Nothing but spaces stands in the line so far, or nothing but spaces and the dashes of a list.
  private var isBlank = true
  private var hasOnlyDashes = true
  /// Where the line's comment begins.
  private var commentStart: Int?

  mutating func repair(_ line: [Unicode.Scalar], number: Int) -> [Unicode.Scalar] {
    let indentation = line.prefix { $0 == " " }.count
    if let block = blockIndentation {
      if indentation > block || line.allSatisfy(\.isSpace) { return line }
      blockIndentation = nil
    }
    (right, found, isInTypographicQuotes, commentStart) = ([], nil, false, nil)
    (isBlank, hasOnlyDashes) = (true, true)
    var index = quote == nil ? indent(line) : 0
    if quote == nil, let fence = fence(line[index...]) {
      found = (index, "a Markdown fence (\(fence))", true)
      right = []
    } else {
      while index < line.count {
        index = step(line, index)
        guard let last = right.last, !last.isSpace else { continue }
        isBlank = false
        if last != "-" { hasOnlyDashes = false }
      }
      while found != nil, right.last?.isSpace == true { right.removeLast() }
      noteBlock()
    }
    if let found {
      var view = String.UnicodeScalarView()
      view.append(contentsOf: right)
      faults.append(
        TypingFault(
          position: Position(line: number, column: found.column + 1), what: found.what, isCertain: found.isCertain,
          right: String(view)))
    }
    return right
  }

  private mutating func note(_ column: Int, _ what: String, isCertain: Bool = false) {
    if found == nil { found = (column, what, isCertain) }
  }

  /// Takes the indentation; returns where the line's own text begins.
  private mutating func indent(_ line: [Unicode.Scalar]) -> Int {
    var index = 0
    while index < line.count, line[index].isSpace || line[index].isInvisible {
      let scalar = line[index]
      // Between brackets tabs are as good as spaces.
      if scalar != " ", scalar != "\t" || brackets.isEmpty { note(index, scalar.words, isCertain: true) }
      if !scalar.isInvisible { right += scalar == "\t" ? [" ", " "] : [" "] }
      index += 1
    }
    return index
  }

  private func fence(_ text: ArraySlice<Unicode.Scalar>) -> String? {
    ["```", "~~~"].first { text.starts(with: $0.unicodeScalars) }
  }

  /// Takes one character, or a few; returns where the next one is.
  private mutating func step(_ line: [Unicode.Scalar], _ index: Int) -> Int {
    let scalar = line[index]
    let next = index + 1 < line.count ? line[index + 1] : nil
    if scalar.isControl {
      note(index, scalar.words, isCertain: true)
      return index + 1
    }
    if let open = quote {
      right.append(scalar)
      if scalar == open { quote = nil }
      guard open == "\"", scalar == "\\", let next else { return index + 1 }
      right.append(next)
      return index + 2
    }
    let beginsToken = right.last.map { $0.isSpace || "[{,".unicodeScalars.contains($0) } ?? true
    if isInTypographicQuotes {
      closeQuotes(scalar, before: next)
    } else if scalar == "#", right.last?.isSpace ?? true {
      commentStart = right.count
      right += line[index...]
      return line.count
    } else if let plain = replacement(for: scalar, at: index, beginsToken: beginsToken, before: next) {
      right += plain.unicodeScalars
    } else {
      right.append(scalar)
      follow(scalar, beginsToken: beginsToken)
      if scalar == ":", let next, lacksSpace(before: next, line[index...]) {
        note(index, "no space after a colon")
        right.append(" ")
      }
    }
    return index + 1
  }

  private mutating func follow(_ scalar: Unicode.Scalar, beginsToken: Bool) {
    switch scalar {
    case "\"", "'": if beginsToken { quote = scalar }
    case "[", "{": if beginsToken { brackets.append(scalar) }
    case "]", "}": _ = brackets.popLast()
    default: break
    }
  }

  /// The right text in the place of a character; nil if it may stay.
  private mutating func replacement(
    for scalar: Unicode.Scalar, at index: Int, beginsToken: Bool, before next: Unicode.Scalar?
  ) -> String? {
    var plain: String?
    switch scalar {
    case "\t": if !isBlank, hasOnlyDashes, brackets.isEmpty { plain = " " }
    case "“", "”", "„", "«", "»", "‘", "’", "‚", "‹", "›", "″", "`":
      if beginsToken {
        plain = "\""
        isInTypographicQuotes = true
      }
    case "–", "—", "−", "•", "·": if isBlank, next?.isSpace == true { plain = "-" }
    case "！"..."～":
      // Next to other wide characters they are text.
      guard right.last?.isASCII ?? true, let narrow = Unicode.Scalar(scalar.value - 0xfee0) else { break }
      let needsSpace = (narrow == ":" || narrow == ",") && next?.isSpace == false
      plain = String(Character(narrow)) + (needsSpace ? " " : "")
      if "[]{}".unicodeScalars.contains(narrow) { follow(narrow, beginsToken: true) }
    default:
      // Emoji are joined by some.
      if scalar.isInvisible, right.last?.isASCII ?? true || next?.isASCII ?? true { plain = "" }
      // Within text they may be meant.
      let separates = right.last.map { ":-,[{ ".unicodeScalars.contains($0) } ?? true
      let ends = next.map { $0.isSpace || "#,]}".unicodeScalars.contains($0) } ?? true
      if scalar.isSpace, scalar != " ", separates || ends { plain = " " }
    }
    if plain != nil { note(index, scalar.words) }
    return plain
  }

  private mutating func closeQuotes(_ scalar: Unicode.Scalar, before next: Unicode.Scalar?) {
    let ends = next.map { $0.isSpace || ":,]}".unicodeScalars.contains($0) } ?? true
    let closes = ends && "“”«»‘’‹›″\"`".unicodeScalars.contains(scalar)
    if closes { isInTypographicQuotes = false }
    right.append(closes ? "\"" : scalar)
  }

  /// Whether the colon that was just taken ends a key, and its value follows without a space: `name:zone-a`.
  private func lacksSpace(before next: Unicode.Scalar, _ rest: ArraySlice<Unicode.Scalar>) -> Bool {
    guard !next.isSpace, !",]}".unicodeScalars.contains(next), !rest.starts(with: "://".unicodeScalars) else {
      return false
    }
    let key = right.dropLast().reversed().prefix { scalar in
      scalar.isASCII && (scalar.properties.isAlphabetic || "0123456789_-".unicodeScalars.contains(scalar))
    }
    let before = right.dropLast(key.count + 1).reversed().first { !$0.isSpace }
    guard key.last?.properties.isAlphabetic == true else { return false }
    return brackets.isEmpty ? before == nil : brackets.last == "{" && (before == "{" || before == ",")
  }

  /// Notes whether a block of text begins behind this line.
  private mutating func noteBlock() {
    guard quote == nil, brackets.isEmpty else { return }
    let word = right.prefix(commentStart ?? right.count).split(whereSeparator: \.isSpace).last ?? []
    guard let first = word.first, first == "|" || first == ">", word.count <= 3 else { return }
    blockIndentation = right.prefix { $0 == " " }.count
  }
}

extension Unicode.Scalar {
  fileprivate var isSpace: Bool { self == "\t" || properties.generalCategory == .spaceSeparator }
  fileprivate var isInvisible: Bool { properties.generalCategory == .format }
  /// YAML has none of them.
  fileprivate var isControl: Bool { self != "\t" && (value < 32 || value == 127) }

  /// `a non-breaking space (U+00A0)`.
  fileprivate var words: String {
    let code = "U+" + Hexadecimal.text(UInt64(value), digits: 4, uppercase: true)
    let name =
      switch self {
      case "\t": "a tab"
      case "\u{a0}", "\u{202f}": "a non-breaking space"
      case "\u{3000}": "a full-width space"
      case "！"..."～": "a full-width \(self)"
      case "–", "—", "−": "a typographic dash"
      case "•", "·": "a bullet"
      case "`": "a backtick"
      default:
        isControl
          ? "a control character"
          : isInvisible ? "an invisible character" : isSpace ? "an unusual space" : "a typographic quote"
      }
    return "\(name) (\(code))"
  }
}
