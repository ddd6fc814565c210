// The requests that one copy of a page suits: those with the same values in the headers that Vary names. Accept-Encoding is not
// compared, because its spellings are many. A client only has to accept the copy's coding.

package import HTTP1

package struct Variant: Equatable, Sendable {
  /// A hash of the name of the pool that has responded. The sides of a split may run different releases.
  let pool: UInt64
  /// In lower case, each with a comma behind it.
  private(set) var names: [UInt8] = []
  /// For each name: the values of its lines, each with LF behind it, and then CR. So a missing header differs from an empty one.
  private var values: [UInt8] = []
  /// In lower case; empty without Content-Encoding.
  let coding: [UInt8]

  /// `request` holds the lines of `CacheRule.read`.
  package init(response: HeadFields, coding: Text, request: Text, pool: UInt64) {
    self.pool = pool
    self.coding = coding.map(NameList.lowercased)
    for field in response where NameList.equal(field.name, "vary") {
      var rest: Text = field.value
      while !rest.isEmpty {
        let name: Text = rest.take(upTo: ",")
        if name.isEmpty || NameList.equal(name, "accept-encoding") { continue }
        names += name.map(NameList.lowercased) + [UInt8(ascii: ",")]
      }
    }
    var found: [UInt8] = []
    forEachPiece(of: request) { found += $0 }
    values = found
  }

  var byteCount: Int { names.count + values.count + coding.count }

  /// Whether this variant distinguishes all headers that the other one does.
  func covers(_ other: Variant) -> Bool {
    other.names.split(separator: UInt8(ascii: ",")).allSatisfy(names.split(separator: UInt8(ascii: ",")).contains)
  }

  func hasValues(of request: Text) -> Bool {
    if names.isEmpty { return true }
    var (offset, isEqual): (Int, Bool) = (0, true)
    forEachPiece(of: request) { piece in
      isEqual = isEqual && values.dropFirst(offset).starts(with: piece)
      offset += piece.count
    }
    return isEqual && offset == values.count
  }

  func hasCoding(_ other: Text) -> Bool { coding.elementsEqual(other) { $0 == NameList.lowercased($1) } }

  func isAccepted(by request: Text) -> Bool {
    if coding.isEmpty { return true }
    guard let fields = HeadFields(lines: request) else { return false }
    for field in fields where NameList.equal(field.name, "accept-encoding") {
      var rest: Text = field.value
      while !rest.isEmpty {
        var weight: Text = rest.take(upTo: ",")
        if hasCoding(weight.take(upTo: ";")) { return weight.isEmpty || weight.contains { $0 &- 49 < 9 } }
      }
    }
    return false
  }

  private func forEachPiece(of request: Text, _ take: (Text) -> Void) {
    names.withUnsafeBufferPointer { all in
      var rest: Text = all
      while !rest.isEmpty {
        let name: Text = rest.take(upTo: ",")
        var fields: HeadFields? = HeadFields(lines: request)
        while let field = fields?.next() {
          guard field.name.spells(name) else { continue }
          take(field.value)
          take(Text("\n"))
        }
        take(Text("\r"))
      }
    }
  }
}
