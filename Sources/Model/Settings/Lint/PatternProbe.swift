// Searches texts of a configuration by regular expressions. Each expression is compiled once, and freed with the probe.

import Patterns

final class PatternProbe {
  private let matcher = PatternMatcher()
  private var compiled: [String: Pattern] = [:]

  deinit {
    for pattern in compiled.values { pattern.deallocate() }
    matcher.deallocate()
  }

  func finds(_ expression: String, in text: String) -> Bool {
    guard let pattern = pattern(expression) else { return false }
    var text = text
    return text.withUTF8 { matcher.search(pattern, in: $0) } == .found
  }

  /// The first group of the first match, and the text on both sides. Nil also if that group is empty.
  func split(_ text: String, at expression: String) -> (before: String, group: String, after: String)? {
    guard let pattern = pattern(expression) else { return nil }
    return Array(text.utf8).withUnsafeBufferPointer { bytes in
      guard let group = matcher.group(1, of: pattern, in: bytes), !group.isEmpty, let first = group.baseAddress,
        let base = bytes.baseAddress
      else { return nil }
      let start = first - base
      return (
        String(decoding: bytes[..<start], as: UTF8.self), String(decoding: group, as: UTF8.self),
        String(decoding: bytes[(start + group.count)...], as: UTF8.self)
      )
    }
  }

  func group(_ expression: String, in text: String) -> String? { split(text, at: expression)?.group }

  /// Whether the expression has a "|" outside all groups and classes.
  func hasAlternatives(_ expression: String) -> Bool {
    finds(#"^(?:(\\.|\[\^?\]?(?:\\.|[^\]])*+\]|\((?:(?1)|[^)])*+\))|[^|])*+\|"#, in: expression)
  }

  private func pattern(_ expression: String) -> Pattern? {
    if let known = compiled[expression] { return known }
    compiled[expression] = try? Pattern(expression, captures: true, dotMatchesAll: true)
    return compiled[expression]
  }
}
