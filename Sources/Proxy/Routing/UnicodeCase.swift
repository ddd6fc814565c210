// Gives all cases of a letter beyond ASCII one spelling, as servers do that compare paths without case.

package enum UnicodeCase {
  /// ASCII stays as it is, so the text may be a regular expression.
  package static func folding(_ text: String) -> String {
    var bytes = Array(text.utf8)
    let count = fold(&bytes, count: text.utf8.count)
    return String(decoding: bytes.prefix(count), as: UTF8.self)
  }

  /// Works in place, and returns the new length, which is never greater. Bytes that are not UTF-8 stay.
  static func fold(_ area: UnsafeMutablePointer<UInt8>, count: Int) -> Int {
    var (read, written) = (0, 0)
    while read < count {
      var (rest, decoder) = (Text(start: area + read, count: count - read).makeIterator(), UTF8())
      guard area[read] >= 0x80, case .scalarValue(let scalar) = decoder.decode(&rest) else {
        (area[written], written, read) = (area[read], written + 1, read + 1)
        continue
      }
      for byte in folded(scalar).utf8 { (area[written], written) = (byte, written + 1) }
      read += UTF8.width(scalar)
    }
    return written
  }

  /// The way through upper case also joins letters with two lower forms, such as "ſ" and "s".
  private static func folded(_ scalar: Unicode.Scalar) -> Unicode.Scalar {
    guard scalar.properties.changesWhenCaseMapped else { return scalar }
    let capitals = scalar.properties.uppercaseMapping.unicodeScalars
    let upper = (capitals.count == 1 ? capitals.first : nil) ?? scalar
    let lower = upper.properties.lowercaseMapping.unicodeScalars.first ?? upper
    let shorter = UTF8.width(lower) <= UTF8.width(upper) ? lower : upper
    return UTF8.width(shorter) <= UTF8.width(scalar) ? shorter : scalar
  }
}
