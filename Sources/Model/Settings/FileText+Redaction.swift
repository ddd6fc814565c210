// The text of a configuration for the diff of `afloat apply`, which pipelines log. It hides the values that the list of changes hides.

extension FileText {
  /// The characters between two values of YAML. They stay, so that the text keeps its shape.
  private static let punctuation: Set<Unicode.Scalar> = [" ", "\t", "\r", "\n", ",", "-", "[", "]", "{", "}"]

  /// `bytes` are those of an accepted configuration. Each value that may be secret becomes "…", and so do the values in comments.
  package static func redacted(_ bytes: [UInt8]) -> String {
    // The parser counts all of these line ends.
    let text = ((try? decode(bytes)) ?? "").split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
      .joined(separator: "\n")
    guard let root = Document.parse(text).root else { return "" }
    let scalars = Array(text.unicodeScalars)
    let lineStarts = [0] + scalars.indices.filter { scalars[$0] == "\n" }.map { $0 + 1 }
    func offset(_ position: Position) -> Int {
      min(lineStarts[min(position.line, lineStarts.count) - 1] + position.column - 1, scalars.count)
    }
    // An alias has the position of its anchor, so a value that is secret in one place is hidden where it is written.
    var replacements: [Int: String?] = [:]
    for (position, replacement) in pieces(of: root, under: []) where (replacements[offset(position)] ?? nil) != "…" {
      replacements[offset(position)] = replacement
    }
    let starts = replacements.keys.sorted()
    var result = String.UnicodeScalarView(scalars[..<(starts.first ?? scalars.count)])
    for (start, end) in zip(starts, starts.dropFirst() + [scalars.count]) {
      guard let replacement = replacements[start] ?? nil else {
        result += scalars[start..<end]
        continue
      }
      let kept = (scalars[start..<end].lastIndex { !punctuation.contains($0) } ?? start) + 1
      result += replacement.unicodeScalars
      result += scalars[min(kept, end)..<end]
    }
    return String(result).split(separator: "\n", omittingEmptySubsequences: false).map(withoutCommentedValue)
      .joined(separator: "\n")
  }

  /// The start of each key and text, and its replacement if it needs one. A replacement reaches up to the next start.
  private static func pieces(of value: YAMLValue, under keys: [String]) -> [(Position, String?)] {
    switch value.content {
    case .empty: return []
    case .scalar(let text, _):
      let shown = text.contains("//") || text.hasPrefix("/") ? WrittenValue.withoutCredentials(text) : text
      return [(value.position, WrittenValue.isSecret(keys) ? "…" : shown == text ? nil : shown)]
    case .sequence(let items): return items.flatMap { pieces(of: $0, under: keys) }
    case .mapping(let pairs):
      return pairs.flatMap { [($0.keyPosition, nil)] + pieces(of: $0.value, under: keys + [$0.key]) }
    }
  }

  /// A setting that was commented out may be a secret.
  private static func withoutCommentedValue(_ line: Substring) -> String {
    let comment = line.drop(while: \.isWhitespace)
    guard comment.hasPrefix("#") else { return String(line) }
    let content = comment.drop { "#+ ".contains($0) }
    let end = content.hasPrefix("- ") ? content.firstRange(of: "- ") : content.firstRange(of: ": ")
    return end.map { line[..<$0.upperBound] + "…" } ?? String(line)
  }
}
