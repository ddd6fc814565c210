// A tree of YAML with comments, and its text. Libraries write no comments, and this file is meant to be kept and edited.

import Primitives

enum YAML: Hashable, ExpressibleByStringLiteral {
  /// Written as it is: our own words and numbers.
  case word(String)
  /// From a source file; quoted where needed.
  case text(String)
  case list([YAML])
  case map(Mapping)

  private static let longestLine = 120

  init(stringLiteral value: String) { self = .word(value) }

  /// Nil if no value is left.
  static func of(_ pairs: KeyValuePairs<String, YAML?>) -> YAML? { Mapping(pairs).value }
  static func number(_ value: Int) -> YAML { .word("\(value)") }
  static func oneOrList(_ texts: [String]) -> YAML? { oneOrList(values: texts.map(text)) }
  static func oneOrList(values: [YAML]) -> YAML? { values.count > 1 ? .list(values) : values.first }

  /// The values of our own words.
  var integer: Int? { if case .word(let text) = self { Int(text) } else { nil } }
  var milliseconds: Int? { if case .word(let text) = self { text.milliseconds() } else { nil } }

  var string: String? { if case .text(let text) = self { text } else { nil } }
  var items: [YAML] { if case .list(let items) = self { items } else { [] } }
  var mapping: Mapping? { if case .map(let map) = self { map } else { nil } }

  private var inline: String {
    switch self {
    case .word(let word): word
    case .text(let text): Self.quoted(text)
    case .list(let items): "[" + items.map(\.inline).joined(separator: ", ") + "]"
    case .map(let map):
      "{" + map.entries.map { "\(Self.quoted($0.key)): \($0.value.inline)" }.joined(separator: ", ") + "}"
    }
  }

  private var comment: String? { if case .map(let map) = self { map.comment } else { nil } }

  /// `lead` is a key with its colon, or the dash of a list.
  func lines(lead: String, depth: Int) -> [String] {
    let margin = String(repeating: "  ", count: depth)
    let above = comment.map { ["\(margin)# \($0.printable)"] } ?? []
    let children: [(lead: String, value: YAML)] =
      switch self {
      case .word, .text: []
      case .list(let items): items.map { ("-", $0) }
      case .map(let map): map.entries.map { (Self.quoted($0.key) + ":", $0.value) }
      }
    let line = "\(margin)\(lead) \(inline)"
    let fits = depth > 1 && line.count <= Self.longestLine && children.allSatisfy { $0.value.comment == nil }
    if fits || children.isEmpty { return above + [line] }
    let below = children.flatMap { $0.value.lines(lead: $0.lead, depth: depth + 1) }
    guard lead == "-" else { return above + [margin + lead] + below }
    return above + ["\(margin)- \(below[0].trimmed)"] + below.dropFirst()
  }

  private static func quoted(_ text: String) -> String {
    if text.isMade(of: "/._-:"), !"-:.".contains(text.prefix(1)), !text.hasSuffix(":"),
      !text.lowercased().isOne(of: "null yes no true false off none")
    {
      return text
    }
    if text.isPlainASCII, text.contains("\\") || text.contains("\"") {
      return "'" + text.replacing("'", with: "''") + "'"
    }
    let escapes: [Unicode.Scalar: String] = ["\n": "\\n", "\r": "\\r", "\t": "\\t", "\"": "\\\"", "\\": "\\\\"]
    let pieces = text.unicodeScalars.map { scalar -> String in
      if let escape = escapes[scalar] { return escape }
      return (32...126).contains(scalar.value)
        ? String(scalar) : "\\U" + Hexadecimal.text(UInt64(scalar.value), digits: 8)
    }
    return "\"" + pieces.joined() + "\""
  }
}

/// A map that keeps its order.
struct Mapping: Hashable {
  struct Entry: Hashable {
    var key: String
    var value: YAML
  }

  /// A map with more entries has `places`.
  private static let longestSearched = 16

  private(set) var entries: [Entry]
  /// By key. It follows from the entries, so equal maps have equal tables.
  private var places: [String: Int] = [:]
  var comment: String?

  init(_ pairs: KeyValuePairs<String, YAML?> = [:], comment: String? = nil) {
    entries = pairs.compactMap { key, value in value.map { Entry(key: key, value: $0) } }
    self.comment = comment
    index()
  }

  var isEmpty: Bool { entries.isEmpty }
  var value: YAML? { isEmpty ? nil : .map(self) }

  subscript(key: String) -> YAML? {
    get { place(of: key).map { entries[$0].value } }
    set {
      switch (place(of: key), newValue) {
      case (let place?, let value?): entries[place].value = value
      case (let place?, nil):
        entries.remove(at: place)
        index()
      case (nil, let value?):
        entries.append(Entry(key: key, value: value))
        if places.isEmpty { index() } else { places[key] = entries.count - 1 }
      case (nil, nil): break
      }
    }
  }

  private func place(of key: String) -> Int? { places.isEmpty ? entries.firstIndex { $0.key == key } : places[key] }

  private mutating func index() {
    let isLong: Bool = entries.count > Self.longestSearched
    places = isLong ? Dictionary(zip(entries.map(\.key), 0...)) { first, _ in first } : [:]
  }

  mutating func merge(_ other: Mapping) {
    for entry in other.entries { self[entry.key] = entry.value }
  }

  /// Adds a value under the nearest name that Afloat takes and that is free, and returns that name.
  @discardableResult mutating func add(_ wish: String, _ value: YAML) -> String {
    let letters = wish.map { String($0).isMade(of: "._-") ? $0 : "-" }.drop { "._-".contains($0) }.prefix(56)
    let stem = letters.isEmpty ? "unnamed" : String(letters)
    let name = (1...).lazy.map { $0 == 1 ? stem : "\(stem)-\($0)" }.first { place(of: $0) == nil } ?? stem
    self[name] = value
    return name
  }
}
