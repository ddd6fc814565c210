// Other ways in which servers read a path. Access rules and rate limits hold for their paths in each of them.

internal import HTTP1

package enum PathReading: UInt8, CaseIterable, Sendable {
  /// Express, ASP.NET and Windows ignore case.
  case caseless
  /// Besides, the path is decoded twice, "\" is "/", and a segment ends at ";", "?", "#", or at trailing dots and blanks.
  case lenient
  /// The same, after parameters have been dropped from the undecoded path, as Java's servlets do.
  case servlet
  /// As `lenient`, but decoded once, and "%2F" is a part of a name.
  case encodedSlashes

  /// Whether the readings can differ by more than case.
  package static func isUnusual(_ sent: Text) -> Bool {
    var previous: UInt8 = 0
    for byte in sent {
      if Text("%;\\").contains(byte) || previous == 46 && byte == 47 { return true }
      previous = byte
    }
    return previous == 46
  }

  /// Returns the path in one case, or nil if it has a ".." segment. `sent` starts with "/", and `area` has room for as many bytes.
  package func read(_ sent: Text, into area: UnsafeMutablePointer<UInt8>) -> Text? {
    var (count, isParameter) = (0, false)
    for byte in sent {
      isParameter = self == .servlet && (byte == UInt8(ascii: ";") || isParameter && byte != 47)
      if !isParameter { (area[count], count) = (byte, count + 1) }
    }
    for _ in 0..<(self == .lenient || self == .servlet ? 2 : 1) {
      // Decoding only shortens, so it can work in place.
      let decoded = PercentDecoded(Text(start: area, count: count), keepsSlashes: self == .encodedSlashes)
      count = 0
      for byte in decoded {
        (area[count], count) = (byte == UInt8(ascii: "\\") && self != .caseless ? 47 : lowercase(byte), count + 1)
      }
    }
    return joinSegments(area, UnicodeCase.fold(area, count: count))
  }

  /// The shorter path whose page many servers give for this one: a PHP script without the rest, or a path without its last "/".
  package static func stem(of path: Text) -> Text? {
    let script = Text(".php/")
    if let start = path.indices.first(where: { path[$0] == 46 && path[$0...].starts(with: script) }) {
      return Text(rebasing: path[..<(start + script.count - 1)])
    }
    return path.count > 1 && path.last == 47 ? Text(rebasing: path.dropLast()) : nil
  }

  private func joinSegments(_ area: UnsafeMutablePointer<UInt8>, _ count: Int) -> Text? {
    var (rest, written) = (Text(start: area, count: count)[...], 0)
    while rest.popFirst() != nil {
      var segment = rest.prefix { $0 != 47 }
      rest = rest.dropFirst(segment.count)
      if self != .caseless {
        segment = segment.prefix { !Text(";?#\0").contains($0) }.drop { $0 <= 32 }
        while let last = segment.last, last <= 32 { segment = segment.dropLast() }
      }
      if segment.elementsEqual(Text("..")) { return nil }
      while let last = segment.last, self == .caseless ? segment.count == 1 && last == 46 : last == 46 || last <= 32 {
        segment = segment.dropLast()
      }
      if segment.isEmpty && !rest.isEmpty { continue }
      area[written] = 47
      (area + (written + 1)).update(from: area + segment.startIndex, count: segment.count)
      written += 1 + segment.count
    }
    return Text(start: area, count: written)
  }
}
