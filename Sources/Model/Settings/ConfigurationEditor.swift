// Changes single entries in the text of a configuration, and keeps its comments and layout. It follows the usual ways to write
// YAML, so the caller parses the result and compares it with what was meant.

package struct ConfigurationEditor: Sendable {
  /// `afloat init --postgresql` puts this before the lines that need three voters.
  package static let waitingMark = "#+ "

  private struct Entry {
    var key: Int
    /// From behind the colon to the last character of the value.
    var value: Range<Int>
    var indent: Int
    var isInFlow: Bool
  }

  private var text: [Unicode.Scalar]

  package init(_ bytes: [UInt8]) { text = Array(FileText.shown(bytes).unicodeScalars) }

  package var bytes: [UInt8] { Array(string(text.indices).utf8) }

  /// The text of a value as it stands behind its colon.
  package func value(of key: String, in parent: [String]) -> String? {
    entries(in: parent)[key].map { string($0.value) }
  }

  package mutating func replace(_ key: String, in parent: [String], by value: String) {
    if let entry = entries(in: parent)[key] { text.replaceSubrange(entry.value, with: value.unicodeScalars) }
  }

  package mutating func append(_ key: String, _ value: String, to parent: [String]) {
    guard let last = entries(in: parent).values.max(by: { $0.key < $1.key }) else { return }
    let newline = text.contains("\r") ? "\r\n" : "\n"
    let before = last.isInFlow ? ", " : newline + String(repeating: " ", count: last.indent)
    let place = last.isInFlow ? last.value.upperBound : lineEnd(last.value.upperBound)
    text.insert(contentsOf: "\(before)\(key): \(value)".unicodeScalars, at: place)
  }

  package mutating func remove(_ key: String, from parent: [String]) {
    let all = entries(in: parent)
    guard let entry = all[key] else { return }
    if !entry.isInFlow {
      let end = text[entry.value.upperBound...].firstIndex(of: "\n").map { $0 + 1 } ?? text.count
      text.removeSubrange(entry.key - entry.indent..<end)
    } else if let next = all.values.map(\.key).filter({ $0 > entry.key }).min() {
      text.removeSubrange(entry.key..<next)
    } else if let previous = all.values.filter({ $0.key < entry.key }).map(\.value.upperBound).max() {
      text.removeSubrange(previous..<entry.value.upperBound)
    }
  }

  package mutating func activateWaitingLines() {
    let mark = Array(("\n" + Self.waitingMark).unicodeScalars)
    for index in text.indices.reversed() where text[index...].starts(with: mark) {
      text.removeSubrange(index + 1..<index + mark.count)
    }
  }

  // MARK: Finding

  private func entries(in parent: [String]) -> [String: Entry] {
    guard let source = try? FileText.decode(bytes), var value = Document.parse(source).root else { return [:] }
    for key in parent {
      guard let pair = value.pairs.first(where: { $0.key == key }) else { return [:] }
      value = pair.value
    }
    let lineStarts = [0] + text.indices.filter { text[$0] == "\n" }.map { $0 + 1 }
    func offset(_ position: Position) -> Int {
      min(text.count, (lineStarts.dropFirst(position.line - 1).first ?? text.count) + position.column - 1)
    }
    let isInFlow = text.dropFirst(offset(value.position)).first == "{"
    return value.pairs.reduce(into: [:]) { all, pair in
      let (key, indent) = (offset(pair.keyPosition), pair.keyPosition.column - 1)
      guard key >= indent, let colon = text[key...].firstIndex(of: ":") else { return }
      let end = end(ofValueAt: colon + 1, indent: isInFlow ? nil : indent)
      all[pair.key] = Entry(key: key, value: colon + 1..<end, indent: indent, isInFlow: isInFlow)
    }
  }

  /// Without `indent` the value stands between braces.
  private func end(ofValueAt start: Int, indent: Int?) -> Int {
    var (index, end, depth, lineStart) = (start, start, 0, Int?.none)
    while index < text.count {
      let scalar = text[index]
      if scalar == "#", text[index - 1].properties.isWhitespace {
        index = lineEnd(index)
        continue
      }
      if scalar == "\n" { lineStart = index + 1 }
      if !scalar.properties.isWhitespace {
        if depth == 0, let indent, let column = lineStart.map({ index - $0 }),
          column < (scalar == "-" ? indent : indent + 1)
        {
          break
        }
        if depth == 0, indent == nil, scalar == "," || scalar == "}" { break }
        if scalar == "\"" || scalar == "'", ":,[{-".unicodeScalars.contains(text[end - 1]) {
          index = text[(index + 1)...].firstIndex(of: scalar) ?? text.count - 1
        }
        depth += "[{".unicodeScalars.contains(scalar) ? 1 : "]}".unicodeScalars.contains(scalar) ? -1 : 0
        (end, lineStart) = (index + 1, nil)
      }
      index += 1
    }
    return end
  }

  private func lineEnd(_ index: Int) -> Int { text[index...].firstIndex { $0 == "\n" || $0 == "\r" } ?? text.count }

  private func string(_ range: Range<Int>) -> String { String(String.UnicodeScalarView(text[range])) }
}
