// Small operations on text and lists that the translators share.

import Primitives

extension StringProtocol {
  /// A plain loop, because this module is not optimised, and a file may have millions of characters.
  var lines: [String] {
    var text: String = String(self)
    return text.withUTF8 { buffer in
      guard let bytes = buffer.baseAddress else { return [""] }
      var (lines, start, place, count): ([String], Int, Int, Int) = ([], 0, 0, buffer.count)
      while place <= count {
        let byte: UInt8 = place < count ? bytes[place] : 10
        if byte == 10 || byte == 13 {
          lines.append(String(decoding: UnsafeBufferPointer(start: bytes + start, count: place - start), as: UTF8.self))
          if byte == 13, place + 1 < count, bytes[place + 1] == 10 { place += 1 }
          start = place + 1
        }
        place += 1
      }
      return lines
    }
  }
  var fields: [String] { split(whereSeparator: \.isWhitespace).map { String($0) } }
  var trimmed: String { String(trimmingEnds(while: \.isWhitespace)) }
  func parts(_ separator: Character) -> [String] {
    split(separator: separator, omittingEmptySubsequences: false).map { String($0) }
  }
}

extension String {
  var fileName: String { parts("/").last ?? self }
  var folder: String { lastIndex(of: "/").map { String(self[...$0]) } ?? "" }
  func after(_ start: String) -> String? { hasPrefix(start) ? String(dropFirst(start.count)) : nil }
  func before(_ end: String) -> String? { hasSuffix(end) ? String(dropLast(end.count)) : nil }
  func isOne(of words: String) -> Bool { words.utf8.split(separator: 32).contains { $0.elementsEqual(utf8) } }

  /// Letters and digits of ASCII, and `others`; not empty.
  func isMade(of others: String) -> Bool {
    !isEmpty && allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber) || others.contains($0) }
  }
  var isToken: Bool { utf8.count <= 64 && isMade(of: "!#$%&'*+-.^_`|~") }
  var suggestsSecret: Bool {
    "auth cook token key secret pass session login".fields.contains { lowercased().contains($0) }
  }
  /// By the sandbox of afloat.service.
  var isReadOnlyForAgent: Bool {
    ["/etc/", "/usr/", "/boot/", "/home/", "/root/"].contains(where: hasPrefix) && !hasPrefix("/etc/afloat/")
  }
  var isPlainASCII: Bool { utf8.allSatisfy { (32...126).contains($0) } }

  /// Safe for a terminal and for a comment of YAML, which also ends at Unicode's line breaks.
  var printable: String {
    String(map { $0.isLetter || $0 == "…" || String($0).isPlainASCII ? $0 : "?" })
  }
  var escapedForPattern: String { map { #"\^$.|?*+()[]{}"#.contains($0) ? "\\\($0)" : "\($0)" }.joined() }
  var quotedForShell: String { isMade(of: "/._-") ? self : "'" + replacing("'", with: #"'\''"#) + "'" }

  /// `bare`: the milliseconds of a number without a unit.
  func milliseconds(bare: Double = 1) -> Int? {
    let digits = prefix { $0.isNumber || $0 == "." }
    let units: [String: Double] = [
      "": bare, "us": 0.001, "ms": 1, "s": 1e3, "m": 6e4, "min": 6e4, "h": 36e5, "d": 864e5,
    ]
    guard let count = Double(digits), count < 1e10, let unit = units[String(dropFirst(digits.count))] else {
      return nil
    }
    return Int((count * unit).rounded(.up))
  }

  /// An address, alone or with a prefix length or a dotted mask.
  var addressPrefix: AddressPrefix? {
    let parts = parts("/")
    guard parts.count <= 2, let address = IPAddress(parts[0]) else { return nil }
    guard parts.count == 2 else { return AddressPrefix(address: address, length: address.bitCount) }
    guard let mask = IPAddress(parts[1])?.v4Value else { return AddressPrefix(self) }
    let length = mask.nonzeroBitCount
    return length + mask.trailingZeroBitCount == 32 ? AddressPrefix(address: address, length: length) : nil
  }

  var port: Int? { Endpoint.parsePort(self).map(Int.init) }
  func withPort(_ port: some CustomStringConvertible) -> String {
    contains(":") ? "[\(self)]:\(port)" : "\(self):\(port)"
  }
}

extension Int {
  /// Milliseconds in the largest unit that fits.
  var asDuration: String {
    for (size, unit) in [(3_600_000, "h"), (60_000, "m"), (1000, "s")] where self >= size && isMultiple(of: size) {
      return "\(self / size)\(unit)"
    }
    return "\(self)ms"
  }
}

extension Array {
  subscript(at index: Int) -> Element? { indices.contains(index) ? self[index] : nil }

  func chunks(of size: Int) -> [[Element]] {
    stride(from: 0, to: count, by: size).map { Array(self[$0..<Swift.min($0 + size, count)]) }
  }
}

extension Array where Element: Hashable {
  var distinct: [Element] {
    var seen: Set<Element> = []
    return filter { seen.insert($0).inserted }
  }

  func value(after key: Element) -> Element? { firstIndex(of: key).flatMap { self[at: $0 + 1] } }
}
