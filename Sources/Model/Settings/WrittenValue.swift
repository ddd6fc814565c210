// A configuration file as the user wrote it, after `defaults`, and its values in a form that may be shown.

internal import Primitives

enum WrittenValue: Hashable {
  struct Entry: Hashable {
    var key: String
    var value: WrittenValue
  }

  case text(String)
  case list([WrittenValue])
  /// In the order of the file. A key without a value has an empty map.
  case map([Entry])

  /// `bytes` are those of an accepted configuration.
  init(file bytes: [UInt8]) {
    guard let text = try? FileText.decode(bytes), let root = Document.parse(text).root else {
      self = .map([])
      return
    }
    let reader = Reader(problems: [], file: "", networks: { _ in [] })
    var merged = reader.defaults(in: root)?.applied(to: root).root ?? root
    merged.pairs.removeAll { $0.key == "defaults" }
    self.init(merged)
  }

  private init(_ value: YAMLValue) {
    switch value.content {
    case .empty: self = .map([])
    case .scalar(let text, _): self = .text(text)
    case .sequence(let items): self = .list(items.map { WrittenValue($0) })
    case .mapping(let pairs): self = .map(pairs.map { Entry(key: $0.key, value: WrittenValue($0.value)) })
    }
  }

  var text: String? { if case .text(let text) = self { text } else { nil } }
  var entries: [Entry] { if case .map(let entries) = self { entries } else { [] } }
  /// A single value stands for a list of one.
  var items: [WrittenValue] { if case .list(let items) = self { items } else { [self] } }

  subscript(key: String) -> WrittenValue? { entries.first { $0.key == key }?.value }
}

// MARK: Showing

extension WrittenValue {
  /// Longer values are not shown.
  private static let longestShown: Int = 100
  /// These keys may hold credentials, at any depth below the first. All other secrets are in files.
  private static let secretKeys: [String: Set<String>] = [
    "match": ["header", "header_regex", "cookie", "query"], "headers": ["set", "add"], "respond": ["headers", "body"],
    "check": ["headers", "body_contains", "body_regex"], "tcp": ["send", "expect"], "udp": ["send", "expect"],
    "requires": ["args"], "alerts": ["webhook"], "postgresql": ["settings", "hba", "hba_last"],
  ]

  /// The value on one line, with "…" in place of its secret parts. Nil if all of it is secret, or if it is too long.
  /// `keys` lead to it from the top of the file.
  func shown(under keys: [String]) -> String? {
    let line = flow(under: keys)
    return Self.isSecret(keys) || line.count > Self.longestShown ? nil : line
  }

  private func flow(under keys: [String]) -> String {
    if Self.isSecret(keys) { return "…" }
    switch self {
    case .text(let text): return text.isEmpty ? "\"\"" : Self.withoutCredentials(text).abbreviated
    case .list(let items): return "[" + items.map { $0.flow(under: keys) }.joined(separator: ", ") + "]"
    case .map(let entries):
      let pairs: [String] = entries.map { "\($0.key.abbreviated): \($0.value.flow(under: keys + [$0.key]))" }
      return "{" + pairs.joined(separator: ", ") + "}"
    }
  }

  static func isSecret(_ keys: [String]) -> Bool {
    keys.indices.contains { secretKeys[keys[$0]]?.isDisjoint(with: keys[($0 + 1)...]) == false }
  }

  /// Any text may be a URL, a path or their template. So it loses its query, and a URL's user and password.
  static func withoutCredentials(_ text: String) -> String {
    let start = text.prefix { $0 != "?" }
    let query = start.endIndex == text.endIndex ? "" : "?…"
    guard let scheme = start.firstRange(of: "//"), let at = start[scheme.upperBound...].lastIndex(of: "@") else {
      return "\(start)\(query)"
    }
    return "\(start[..<scheme.upperBound])…\(start[at...])\(query)"
  }
}
