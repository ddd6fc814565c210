// Bytes and numbers as hexadecimal digits: for serials, keys, invitations and percent-encoding.
// Files of megabytes pass here too. So the loops run over arrays, because a generic loop stays unspecialised and is many times slower.

package enum Hexadecimal {
  package static func text(_ bytes: some Sequence<UInt8>) -> String {
    let bytes: [UInt8] = Array(bytes)
    var digits: [UInt8] = [UInt8](repeating: 0, count: 2 * bytes.count)
    for place in digits.indices {
      let half: UInt8 = place.isMultiple(of: 2) ? bytes[place / 2] >> 4 : bytes[place / 2] & 15
      digits[place] = half < 10 ? half + 48 : half + 87
    }
    return String(decoding: digits, as: UTF8.self)
  }

  /// With leading zeros, if the number has fewer digits.
  package static func text(_ value: UInt64, digits: Int, uppercase: Bool = false) -> String {
    let text = String(value, radix: 16, uppercase: uppercase)
    return String(repeating: "0", count: max(0, digits - text.utf8.count)) + text
  }

  /// Writes `%XX` for each byte that is no visible ASCII character, or that `keeps` refuses.
  package static func percentEncoded(_ bytes: some Sequence<UInt8>, keeping keeps: (UInt8) -> Bool) -> String {
    bytes.reduce(into: "") { result, byte in
      if (33...126).contains(byte), keeps(byte) { return result.unicodeScalars.append(Unicode.Scalar(byte)) }
      result += "%" + text(UInt64(byte), digits: 2, uppercase: true)
    }
  }

  package static func bytes(_ text: some StringProtocol) -> [UInt8]? {
    let digits: [UInt8] = Array(String(text).utf8)
    guard digits.count.isMultiple(of: 2) else { return nil }
    var bytes: [UInt8] = [UInt8](repeating: 0, count: digits.count / 2)
    for place in digits.indices {
      let digit: UInt8 = digits[place]
      guard (48...57).contains(digit) || (97...102).contains(digit) else { return nil }
      bytes[place / 2] = bytes[place / 2] << 4 | (digit - (digit < 97 ? 48 : 87))
    }
    return bytes
  }
}
