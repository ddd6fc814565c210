// Bytes and numbers as hexadecimal digits: for serials, keys, invitations and percent-encoding.

package enum Hexadecimal {
  package static func text(_ bytes: some Sequence<UInt8>) -> String {
    var digits: [UInt8] = []
    for byte in bytes {
      for half in [byte >> 4, byte & 15] { digits.append(half < 10 ? half + 48 : half + 87) }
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
    let halves = text.utf8.compactMap { (48...57).contains($0) ? $0 - 48 : (97...102).contains($0) ? $0 - 87 : nil }
    guard halves.count == text.utf8.count, halves.count.isMultiple(of: 2) else { return nil }
    return stride(from: 0, to: halves.count, by: 2).map { halves[$0] << 4 | halves[$0 + 1] }
  }
}
