// Affinity by an application's own cookie. Clients get `TAG~VALUE` and servers get `VALUE`, so no node needs a table of sessions.
// Both changes are made in place, in heads that we have written ourselves.

package enum TaggedCookie {
  private static let prefixByteCount = 17
  private static let separator = UInt8(ascii: "~")

  static func tag(before value: ByteRange, of bytes: Bytes) -> UInt64? {
    guard value.count >= prefixByteCount, bytes[value.offset + 16] == separator else { return nil }
    return Cookies.tag(in: ByteRange(value.offset, value.offset + 16), of: bytes)
  }

  /// Returns the head's new length.
  package static func removeTags(from name: CookieName, inRequest head: UnsafeMutablePointer<UInt8>, count: Int) -> Int
  {
    var (read, written) = (0, 0)
    var walk = FieldWalk(fieldsStart(head), Int32(count))
    while let field = walk.next(head) {
      guard equalsIgnoringCase(head, field.name, "cookie") else { continue }
      var from = field.value.start
      while let value = Cookies.value(of: name, in: field.value, from: from, of: head) {
        from = value.end
        if tag(before: value, of: head) == nil { continue }
        (head + written).update(from: head + read, count: value.offset - read)
        written += value.offset - read
        read = value.offset + prefixByteCount
      }
    }
    (head + written).update(from: head + read, count: count - read)
    return written + count - read
  }

  /// Returns the head's new length. An empty value ends a session, and stays as it is.
  package static func add(
    _ tag: UInt64, to name: CookieName, inResponse head: UnsafeMutablePointer<UInt8>, count: Int, capacity: Int
  ) -> Int {
    var count = count
    var walk = FieldWalk(fieldsStart(head), Int32(count))
    while let field = walk.next(head) {
      guard equalsIgnoringCase(head, field.name, "set-cookie") else { continue }
      let pairEnd =
        (field.value.offset..<field.value.endOffset).first { head[$0] == UInt8(ascii: ";") } ?? field.value.endOffset
      guard let value = Cookies.value(of: name, in: ByteRange(field.value.offset, pairEnd), from: 0, of: head),
        !value.isEmpty
      else { continue }
      precondition(count + prefixByteCount <= capacity)
      let start = head + value.offset
      (start + prefixByteCount).update(from: start, count: count - value.offset)
      Cookies.write(tag: tag, to: start)
      start[16] = separator
      count += prefixByteCount
      walk = FieldWalk(field.line.end + Int32(prefixByteCount), Int32(count))
    }
    return count
  }

  private static func fieldsStart(_ head: Bytes) -> Int32 {
    var index = 0
    while head[index] != 10 { index += 1 }
    return Int32(index + 1)
  }
}
