// The payload of a PRIORITY_UPDATE frame (RFC 9218, section 7.1). We read it ourselves: before 1.61, libnghttp2 uses freed memory
// after an update for a stream that has not begun yet.

package struct PriorityUpdate: Equatable, Sendable {
  /// Longer payloads are cut off.
  static let largestByteCount = 256

  package let stream: Int32
  package private(set) var urgency: UInt32 = 3
  package private(set) var isIncremental = false

  /// The priority of a stream whose client has stated none. By RFC 9218's default the oldest stream would starve the others, which
  /// suits neither gRPC nor older clients.
  init(takingTurns stream: Int32) {
    self.stream = stream
    isIncremental = true
  }

  /// Unknown parameters, and values out of range, are ignored.
  package init?(_ payload: [UInt8]) {
    guard payload.count >= 4 else { return nil }
    stream = payload.prefix(4).reduce(0) { $0 << 8 | Int32($1) } & .max
    for member in payload.dropFirst(4).split(separator: 44) {
      let item = Array(member.prefix { $0 != 59 }.filter { $0 > 32 })
      if item.count == 3, item.starts(with: "u=".utf8), item[2] &- 48 < 8 { urgency = UInt32(item[2] - 48) }
      if item.elementsEqual("i".utf8) || item.elementsEqual("i=?1".utf8) { isIncremental = true }
    }
  }
}
