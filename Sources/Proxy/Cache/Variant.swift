// The requests that one copy of a page suits: those with the same values in the headers that Vary names. Accept-Encoding is not
// compared, because its spellings are many. A client only has to accept the copy's coding. Many pages depend on
// Accept without saying so in Vary, so each media type is a variant too.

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
  /// Content-Type without its parameters.
  private let type: [UInt8]

  /// `request` holds the lines of `CacheRule.read`.
  package init(response: HeadFields, coding: Text, request: Text, pool: UInt64) {
    self.pool = pool
    self.coding = coding.map(NameList.lowercased)
    var type: Text = response.first { NameList.equal($0.name, "content-type") }?.value ?? Text("")
    self.type = Array(type.take(upTo: ";"))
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

  var byteCount: Int { names.count + values.count + coding.count + type.count }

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

  /// Every response asks, so this compares only the start of its Content-Type.
  func hasType(_ other: Text) -> Bool { type.isEmpty ? other.isEmpty : other.starts(with: type) }

  func differsOnlyInType(from other: Variant) -> Bool {
    pool == other.pool && names == other.names && values == other.values && coding == other.coding
  }

  /// Lower is better: the place of the type in the request's Accept. Among the types that it does not name, HTML comes first.
  func rank(for request: Text) -> Int {
    var (rest, place): (Text, Int) = (Self.accept(in: request), 0)
    while !rest.isEmpty {
      var entry: Text = rest.take(upTo: ",")
      if entry.take(upTo: ";").elementsEqual(type) { return place }
      place += 1
    }
    return type.elementsEqual("text/html".utf8) ? place : place + 1
  }

  static func accept(in request: Text) -> Text {
    HeadFields(lines: request)?.first { NameList.equal($0.name, "accept") }?.value ?? Text("")
  }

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
