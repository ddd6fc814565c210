// Writes one response. Names point back into the echoed question, so no compression table is needed.

internal import Primitives

struct ResponseWriter {
  enum Section: Int {
    case answer = 6
    case authority = 8
    case additional = 10
  }

  private static let optByteCount = 11

  private let question: Question
  private let out: UnsafeMutableBufferPointer<UInt8>
  /// Records may fill the buffer up to here.
  private let limit: Int
  private var count: Int
  private var isTruncated = false

  /// `limit` is 512 at least, so header, question and OPT always fit.
  init(_ question: Question, limit: Int, into out: UnsafeMutableBufferPointer<UInt8>) {
    precondition(limit >= 512 && limit <= out.count)
    self.question = question
    self.out = out
    self.limit = limit - (question.edns == nil ? 0 : Self.optByteCount)
    count = question.end
    for index in 0..<count { out[index] = index < 4 || index >= Question.headerByteCount ? question.bytes[index] : 0 }
    if question.nameEnd != 0 { out[5] = 1 }
  }

  mutating func truncate() { isTruncated = true }

  private mutating func put(byte: UInt8) {
    guard count < limit else { return truncate() }
    out[count] = byte
    count += 1
  }

  mutating func put(_ value: UInt64, byteCount: Int) {
    for index in (0..<byteCount).reversed() { put(byte: UInt8(truncatingIfNeeded: value >> UInt64(8 * index))) }
  }

  mutating func put(_ bytes: some Sequence<UInt8>) { for byte in bytes { put(byte: byte) } }
  mutating func point(to offset: Int) { put(UInt64(0xc000 | offset), byteCount: 2) }

  /// The owner has been written. `data` writes the record's data.
  mutating func record(_ section: Section, _ type: RecordType, ttl: UInt32, data: (inout Self) -> Void) {
    put(UInt64(type.rawValue) << 48 | 1 << 32 | UInt64(ttl), byteCount: 8)
    put(0, byteCount: 2)
    let start = count
    data(&self)
    if isTruncated { return }
    (out[start - 2], out[start - 1]) = (UInt8((count - start) >> 8), UInt8((count - start) & 255))
    out[section.rawValue + 1] += 1
  }

  mutating func record(_ section: Section, _ address: IPAddress, ttl: UInt32) {
    record(section, address.family == .v4 ? .a : .aaaa, ttl: ttl) { out in
      if address.family == .v6 { out.put(address.high, byteCount: 8) }
      out.put(address.low, byteCount: address.family == .v4 ? 4 : 8)
    }
  }

  /// Returns the length. A truncated response has no records, since resolvers must ask again anyway.
  mutating func finish(_ code: ResponseCode, isAuthoritative: Bool) -> Int {
    if isTruncated {
      count = question.end
      for index in 6..<Question.headerByteCount { out[index] = 0 }
    }
    // The opcode, RD and CD are copied. All other flags of the query are cleared.
    out[2] = 0x80 | out[2] & 0x79 | (isAuthoritative ? 4 : 0) | (isTruncated ? 2 : 0)
    out[3] = out[3] & 0x10 | code.rawValue & 15
    guard let edns = question.edns else { return count }
    for index in 0..<Self.optByteCount { out[count + index] = 0 }
    out[count + 2] = UInt8(RecordType.opt.rawValue)
    (out[count + 3], out[count + 4]) = (UInt8(Response.largestDatagram >> 8), UInt8(Response.largestDatagram & 255))
    out[count + 5] = code.rawValue >> 4
    out[count + 7] = edns.wantsSignatures ? 0x80 : 0
    out[Section.additional.rawValue + 1] += 1
    return count + Self.optByteCount
  }
}
