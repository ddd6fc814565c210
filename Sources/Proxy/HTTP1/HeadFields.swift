// The fields of a valid head as texts, for the optional layers. Ordinary requests never take this slower way.

package struct HeadField {
  package let name: UnsafeBufferPointer<UInt8>
  package let value: UnsafeBufferPointer<UInt8>
  /// With its CR LF.
  package let line: UnsafeBufferPointer<UInt8>

  /// CGI, PHP and their like turn all punctuation in a name into "_", so they cannot tell such names apart.
  /// `other` is in lower case. If it ends in "-", it stands for all names that begin so.
  package func resembles(_ other: UnsafeBufferPointer<UInt8>) -> Bool {
    func folded(_ byte: UInt8) -> UInt8 { isDigit(byte) || lowercased(byte) &- 97 < 26 ? lowercased(byte) : 45 }
    return (other.last == 45 ? name.count >= other.count : name.count == other.count)
      && zip(name, other).allSatisfy { folded($0) == folded($1) }
  }
}

package struct HeadFields: Sequence, IteratorProtocol {
  private let bytes: Bytes
  private var walk: FieldWalk
  private var cuts = UnsafeBufferPointer<ByteRange>(start: nil, count: 0)[...]

  /// With the `scratch` of the parse, fields that are cut are left out.
  package init(_ head: RequestHead, of bytes: Bytes, scratch: HeadScratch? = nil) {
    self.bytes = bytes
    walk = FieldWalk(head.fieldsStart, head.byteCount)
    if let scratch { cuts = UnsafeBufferPointer(start: scratch.cuts, count: Int(head.cutCount))[...] }
  }

  /// `head` runs from the first line to the empty one.
  package init(_ head: UnsafeBufferPointer<UInt8>) {
    bytes = head.baseAddress!
    walk = FieldWalk(Int32(head.firstIndex(of: 10)! + 1), Int32(head.count))
  }

  /// Whole header lines, without a first line and an empty one.
  package init?(lines: UnsafeBufferPointer<UInt8>) {
    guard let start = lines.baseAddress else { return nil }
    (bytes, walk) = (start, FieldWalk(0, Int32(lines.count + 2)))
  }

  package mutating func next() -> HeadField? {
    while let field = walk.next(bytes) {
      while let cut = cuts.first, cut.end <= field.line.start { cuts = cuts.dropFirst() }
      if let cut = cuts.first, cut.start <= field.line.start { continue }
      return HeadField(
        name: field.name.text(of: bytes), value: field.value.text(of: bytes), line: field.line.text(of: bytes))
    }
    return nil
  }
}

extension RequestHead {
  /// Leaves out the fields that resemble one of the names. `bytes` and `scratch` are those of the parse.
  package mutating func cut(
    resembling names: UnsafeBufferPointer<UnsafeBufferPointer<UInt8>>, from bytes: Bytes, scratch: HeadScratch
  ) {
    var cuts = CutList(scratch: scratch, count: cutCount)
    for field in HeadFields(self, of: bytes) where names.contains(where: field.resembles) {
      let start = field.line.baseAddress! - bytes
      cuts.insert(ByteRange(start, start + field.line.count))
    }
    cutCount = cuts.count
  }

  /// Treats a trusted peer's fields that resemble `families` as a stranger's, except those in `kept`. The writer then adds ours in
  /// their place.
  package mutating func cutForwarded(
    _ families: UnsafeBufferPointer<UnsafeBufferPointer<UInt8>>,
    except kept: UnsafeBufferPointer<UnsafeBufferPointer<UInt8>>, from bytes: Bytes, scratch: HeadScratch
  ) {
    var cuts = CutList(scratch: scratch, count: cutCount)
    for field in HeadFields(self, of: bytes) {
      guard families.contains(where: field.resembles),
        !kept.contains(where: { field.name.spells($0) })
      else { continue }
      let start = field.line.baseAddress! - bytes
      cuts.insert(ByteRange(start, start + field.line.count))
      if field.name.spells("forwarded") { flags.remove(.mergesForwarded) }
      if field.name.spells("x-forwarded-for") { flags.remove(.mergesForwardedFor) }
      if field.name.spells("x-forwarded-host") { flags.remove(.hasForwardedHost) }
      if field.name.spells("x-forwarded-port") { flags.remove(.hasForwardedPort) }
      if field.name.spells("x-forwarded-proto") { flags.remove(.hasForwardedProto) }
    }
    cutCount = cuts.count
  }
}

extension ByteRange {
  @inlinable package func text(of bytes: Bytes) -> UnsafeBufferPointer<UInt8> {
    .init(start: bytes + offset, count: count)
  }
}
