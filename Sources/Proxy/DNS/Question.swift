// A query, read in place. Its bytes come from anybody, so every offset is checked against the count.

/// The numbers of RFC 1035 and RFC 6891.
package enum ResponseCode: UInt8, CaseIterable, Sendable {
  case noerror = 0
  case formerr = 1
  case servfail = 2
  case nxdomain = 3
  case notimp = 4
  case refused = 5
  case badvers = 16
}

enum RecordType: UInt16 {
  case a = 1
  case ns = 2
  case cname = 5
  case soa = 6
  case txt = 16
  case aaaa = 28
  case opt = 41
  case tsig = 250
  case ixfr = 251
  case axfr = 252
  case any = 255
}

struct Question {
  static let headerByteCount = 12
  static let longestName = 255

  struct Extension {
    var payloadByteCount: Int
    var version: UInt8
    var wantsSignatures: Bool
  }

  let bytes: UnsafeBufferPointer<UInt8>
  /// The end of the question's name, which starts behind the header. 0: there is no readable question.
  private(set) var nameEnd = 0
  private(set) var type: UInt16 = 0
  private(set) var recordClass: UInt16 = 0
  /// From the OPT record of EDNS.
  private(set) var edns: Extension?
  private(set) var isWellFormed = false
  private(set) var isSigned = false

  var opcode: UInt8 { bytes[2] >> 3 & 15 }
  var end: Int { nameEnd == 0 ? Self.headerByteCount : nameEnd + 4 }

  /// Nil for a response or a fragment. Answering those could start a loop between two servers.
  init?(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard bytes.count >= Self.headerByteCount, bytes[2] & 0x80 == 0 else { return nil }
    self.bytes = bytes
    guard word(4) <= 1, word(4) == 0 || readQuestion() else { return }
    isWellFormed = readRecords() && nameEnd != 0
  }

  private func word(_ offset: Int) -> Int { Int(bytes[offset]) << 8 | Int(bytes[offset + 1]) }

  /// The first name has nothing to point back to, so a pointer in it is a fault.
  private mutating func readQuestion() -> Bool {
    guard let end = skipName(at: Self.headerByteCount, mayPoint: false), end + 4 <= bytes.count else { return false }
    (nameEnd, type, recordClass) = (end, UInt16(word(end)), UInt16(word(end + 2)))
    return true
  }

  private func skipName(at start: Int, mayPoint: Bool) -> Int? {
    var offset = start
    while offset < bytes.count, offset - start < Self.longestName {
      let length = Int(bytes[offset])
      if length == 0 { return offset + 1 }
      if length > 63 { return mayPoint && length >= 0xc0 ? offset + 2 : nil }
      offset += 1 + length
    }
    return nil
  }

  /// Each record takes 11 bytes at least, so the message's length bounds the loop.
  private mutating func readRecords() -> Bool {
    var offset = end
    let before = word(6) + word(8)
    for index in 0..<(before + word(10)) {
      guard let fields = skipName(at: offset, mayPoint: true), fields + 10 <= bytes.count else { return false }
      let next = fields + 10 + word(fields + 8)
      guard next <= bytes.count else { return false }
      if word(fields) == RecordType.opt.rawValue {
        guard edns == nil, index >= before, fields == offset + 1 else { return false }
        edns = Extension(
          payloadByteCount: word(fields + 2), version: bytes[fields + 5], wantsSignatures: bytes[fields + 6] >= 0x80)
        guard bytes[fields + 5] != 0 || optionsFill(from: fields + 10, to: next) else { return false }
      }
      if word(fields) == RecordType.tsig.rawValue { isSigned = true }
      offset = next
    }
    return true
  }

  /// All options are ignored, but their lengths must add up.
  private func optionsFill(from start: Int, to end: Int) -> Bool {
    var offset = start
    while offset + 4 <= end { offset += 4 + word(offset + 2) }
    return offset == end
  }
}
