// The bytes of a configuration file as text. Editors, Windows and templates save the same file in several ways: the ones that can
// mean only one thing are taken as the clean file.

internal import FoundationEssentials

package enum FileText {
  /// Throws where the bytes are no text, or too many.
  static func decode(_ bytes: [UInt8]) throws(Problem) -> String {
    guard bytes.count <= Document.maximumByteCount else {
      let what = "the file has \(bytes.count) bytes, more than 1 MiB"
      throw Problem(
        Position(line: 1, column: 1), what, "a configuration is usually a few kilobytes; is this the right file?")
    }
    return withoutLastMarkers(try characters(bytes))
  }

  /// For people: as it was written, in whatever way it was saved.
  package static func shown(_ bytes: [UInt8]) -> String {
    (try? characters(bytes)) ?? String(decoding: bytes, as: UTF8.self)
  }

  private static func characters(_ bytes: [UInt8]) throws(Problem) -> String {
    var text: String
    if let encoding = encodingOfUTF16(bytes) {
      guard let decoded = String(bytes: bytes, encoding: encoding), bytes.count.isMultiple(of: 2) else {
        throw Problem(Position(line: 1, column: 1), "the file looks like UTF-16 and is damaged", "save it as UTF-8")
      }
      text = decoded
    } else {
      guard let decoded = String(validating: bytes, as: UTF8.self) else {
        throw Problem(firstInvalidByte(bytes), "the file is not valid UTF-8 at this position", "save it as UTF-8")
      }
      text = decoded
    }
    if text.unicodeScalars.first == "\u{feff}" { text.unicodeScalars.removeFirst() }
    return text
  }

  /// Nil for other text. Without a byte-order mark the first letter tells, which is ASCII in every configuration.
  private static func encodingOfUTF16(_ bytes: [UInt8]) -> String.Encoding? {
    guard bytes.count >= 4 else { return nil }
    switch (bytes[0], bytes[1], bytes[2], bytes[3]) {
    case (0xff, 0xfe, _, _), (1..., 0, 1..., 0): return .utf16LittleEndian
    case (0xfe, 0xff, _, _), (0, 1..., 0, 1...): return .utf16BigEndian
    default: return nil
    }
  }

  /// Markers of documents (`---`, `...`) behind the only document would begin another one, or mean nothing.
  private static func withoutLastMarkers(_ text: String) -> String {
    let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    var end: String.Index?
    for line in lines.reversed() {
      let words = line.split(whereSeparator: \.isWhitespace)
      if words.isEmpty || words[0].hasPrefix("#") { continue }
      guard words.count == 1, line.hasPrefix("---") || line.hasPrefix("..."), words[0].count == 3 else { break }
      end = line.startIndex
    }
    return end.map { String(text[..<$0]) } ?? text
  }

  private static func firstInvalidByte(_ bytes: [UInt8]) -> Position {
    var position = Position(line: 1, column: 1)
    var decoder = UTF8()
    var iterator = bytes.makeIterator()
    while case .scalarValue(let scalar) = decoder.decode(&iterator) {
      position =
        scalar == "\n"
        ? Position(line: position.line + 1, column: 1)
        : Position(line: position.line, column: position.column + 1)
    }
    return position
  }
}
