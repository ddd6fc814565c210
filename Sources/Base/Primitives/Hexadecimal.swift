// Bytes as lower-case hexadecimal digits, for serials, keys and invitations.

package enum Hexadecimal {
  package static func text(_ bytes: some Sequence<UInt8>) -> String {
    var digits: [UInt8] = []
    for byte in bytes {
      for half in [byte >> 4, byte & 15] { digits.append(half < 10 ? half + 48 : half + 87) }
    }
    return String(decoding: digits, as: UTF8.self)
  }

  package static func bytes(_ text: some StringProtocol) -> [UInt8]? {
    let halves = text.utf8.compactMap { (48...57).contains($0) ? $0 - 48 : (97...102).contains($0) ? $0 - 87 : nil }
    guard halves.count == text.utf8.count, halves.count.isMultiple(of: 2) else { return nil }
    return stride(from: 0, to: halves.count, by: 2).map { halves[$0] << 4 | halves[$0 + 1] }
  }
}
