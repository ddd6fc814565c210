// The name in a ClientHello (RFC 8446, section 4.1.2; RFC 6066, section 3), read before any TLS state exists. The message may be
// spread over many records. A verdict other than `incomplete` stays when more bytes come.

package enum ClientHello: Equatable, Sendable {
  case incomplete
  /// The name is in lower case and has no dot at its end; it is empty if the client names none.
  case complete(name: String)
  case notTLS
  /// Also a message that is too long.
  case malformed

  /// With the headers of its records.
  package static let largestByteCount = 16 * 1024 + 5
  /// Each new segment has all records read again.
  private static let largestRecordCount = 1024
  private static let handshakeRecord: UInt8 = 22

  package init(_ arrived: UnsafeBufferPointer<UInt8>) {
    let bytes = arrived.prefix(Self.largestByteCount)
    var message: [UInt8] = []
    var position = 0
    var recordCount = 0
    self = .malformed
    while position < bytes.count {
      guard bytes[position] == Self.handshakeRecord, position + 1 == bytes.count || bytes[position + 1] == 3 else {
        if position == 0 { self = .notTLS }
        return
      }
      recordCount += 1
      if recordCount > Self.largestRecordCount { return }
      if position + 5 > bytes.count { break }
      let end = position + 5 + (Int(bytes[position + 3]) << 8 | Int(bytes[position + 4]))
      if end == position + 5 || end > Self.largestByteCount { return }
      if end > bytes.count { break }
      message += bytes[(position + 5)..<end]
      position = end
      guard let verdict = message.withUnsafeBufferPointer(Self.verdict) else { continue }
      self = verdict
      return
    }
    if bytes.count < Self.largestByteCount { self = .incomplete }
  }

  /// Nil if the message goes on in a further record.
  private static func verdict(on message: UnsafeBufferPointer<UInt8>) -> ClientHello? {
    var reader = Reader(rest: message[...])
    guard reader.number(1) == 1 else { return .malformed }
    guard let length = reader.number(3) else { return nil }
    if length > largestByteCount { return .malformed }
    return reader.take(length).map { name(inBody: $0).map(Self.complete) ?? .malformed }
  }

  private static func name(inBody body: consuming Reader) -> String? {
    // Version and random, session, cipher suites, compression.
    guard body.take(34) != nil, body.vector(1) != nil, body.vector(2) != nil, body.vector(1) != nil else { return nil }
    if body.rest.isEmpty { return "" }
    guard var extensions = body.vector(2) else { return nil }
    var found: String?
    while !extensions.rest.isEmpty {
      guard let kind = extensions.number(2), var content = extensions.vector(2) else { return nil }
      if kind != 0 { continue }
      // With two names, a server behind us might go by the other one.
      guard found == nil, var list = content.vector(2), list.number(1) == 0, var name = list.vector(2)?.rest,
        list.rest.isEmpty, content.rest.isEmpty, name.count <= 255, name.allSatisfy({ $0 > 32 && $0 < 127 })
      else { return nil }
      if name.last == UInt8(ascii: ".") { name.removeLast() }
      found = String(decoding: name.map { $0 &- 65 < 26 ? $0 | 0x20 : $0 }, as: UTF8.self)
    }
    return found ?? ""
  }

  private struct Reader {
    /// A slice of an array would count references for each field, which costs a handshake thousands of instructions.
    var rest: Slice<UnsafeBufferPointer<UInt8>>

    mutating func take(_ count: Int) -> Reader? {
      guard count <= rest.count else { return nil }
      let end: Int = rest.startIndex + count
      defer { rest = rest[end..<rest.endIndex] }
      return Reader(rest: rest[rest.startIndex..<end])
    }

    mutating func number(_ byteCount: Int) -> Int? { take(byteCount)?.rest.reduce(0) { $0 << 8 | Int($1) } }

    /// Bytes behind a length of `byteCount` bytes.
    mutating func vector(_ byteCount: Int) -> Reader? { number(byteCount).flatMap { take($0) } }
  }
}
