// One line of a source file, with the block that it opens. A line that no translator takes ends in the report, so a
// directive that this room has never heard of cannot vanish.

final class Directive {
  enum Dialect { case haproxy, keepalived }

  let dialect: Dialect
  let file: String
  let line: Int
  let words: [String]
  /// The words before variables were expanded, since those may hold secrets.
  private let written: [String]
  var children: [Directive] = []
  /// Every proxy that has this line is in mode tcp, so its notes must advise no HTTP feature.
  var isTCPOnly: Bool = false
  private(set) var isTaken = false
  private(set) var notes: [Note] = []

  init(_ dialect: Dialect, file: String, line: Int, words: [String], written: [String]? = nil) {
    self.dialect = dialect
    self.file = file
    self.line = line
    self.words = words
    self.written = written ?? words
  }

  /// Empty beyond the last word.
  subscript(index: Int) -> String { words[at: index] ?? "" }
  func words(from index: Int) -> [String] { Array(words.dropFirst(index)) }
  var origin: String { "\(file.fileName):\(line): \(shown)" }

  /// The words of the line and of its block.
  var content: [String] { words + children.flatMap(\.content) }

  /// Whether the line looks like a part of an access rule.
  var mayGuard: Bool {
    words.contains { $0.isOne(of: "acl deny reject block tarpit silent-drop auth if unless http-request") }
  }

  private var shown: String {
    let beforeSecrets = ["auth_pass", "password", "insecure-password", "setenv", "presetenv", "cluster-secret"]
    let mark = written.firstIndex {
      beforeSecrets.contains($0) || $0.hasSuffix("-key") || $0.lowercased().contains("authorization")
        || $0.hasPrefix("http_auth_pass") || self[0] == "tcp-check" && $0.lowercased().hasPrefix("auth ")
        || $0 == "auth" && self[0] == "stats" || self[0] == "user" && $0 == written[at: 1] && written.count > 2
    }
    let visible =
      mark.map { written[..<$0] + [String(written[$0].prefix { $0 != ":" && $0 != " " }), "…"] } ?? written[...]
    let text = visible.joined(separator: " ").printable
    return text.count > 140 ? text.prefix(140) + "…" : text
  }

  @discardableResult func take() -> Directive {
    isTaken = true
    return self
  }

  func note(_ kind: Note.Kind, _ advice: String) {
    isTaken = true
    let note = Note(kind: kind, file: file.printable, line: line, directive: shown, advice: advice.printable)
    if !notes.contains(note) { notes.append(note) }
  }

  /// One note stands for the line and its whole block.
  func noteBlock(_ kind: Note.Kind, _ advice: String) {
    note(kind, advice)
    takeBlock()
  }

  func takeBlock() {
    isTaken = true
    for child in children { child.takeBlock() }
  }

  /// A number in Afloat's range, with a note if it had to be moved there. The note has the kind `beyond`.
  func number(_ text: String, _ range: ClosedRange<Int>, beyond: Note.Kind = .changed) -> YAML? {
    fitted(Int(text), text, range, beyond) { "\($0)" }.map(YAML.word)
  }

  /// The same for a time; `range` is in milliseconds.
  func duration(_ text: String, _ range: ClosedRange<Int> = 10...3_600_000) -> YAML? {
    fitted(text.milliseconds(bare: dialect == .haproxy ? 1 : 1000), text, range, .changed, \.asDuration).map(YAML.word)
  }

  private func fitted(
    _ value: Int?, _ text: String, _ range: ClosedRange<Int>, _ kind: Note.Kind, _ show: (Int) -> String
  ) -> String? {
    guard let value else {
      note(.incomplete, "\"\(text)\" is not a number, so the default applies. Correct it, and import again.")
      return nil
    }
    let fitted = min(max(value, range.lowerBound), range.upperBound)
    if fitted != value {
      note(kind, "\(text) is outside the range that Afloat accepts, so \(show(fitted)) is used instead.")
    }
    return show(fitted)
  }
}

extension [Directive] {
  func all(_ start: String...) -> [Directive] { filter { $0.words.starts(with: start) } }

  /// Takes every line that starts so, and returns the one in force: the last, unless `no` cancels it.
  @discardableResult func take(_ start: String...) -> Directive? { take(starting: start) }

  func take(starting start: [String]) -> Directive? {
    let last = filter { $0.words.drop { $0 == "no" }.starts(with: start) }.map { $0.take() }.last
    return last?[0] == "no" ? nil : last
  }

  /// Takes the blocks of that name and returns their lines, which are not taken yet.
  func inside(_ keyword: String) -> [Directive] { all(keyword).flatMap { $0.take().children } }
}
