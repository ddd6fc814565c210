// The codings that a request allows for its response (RFC 9110, section 12.5.3).

package import HTTP1

package struct AcceptedCodings {
  /// In thousandths, by the raw value of the coding.
  private var weights: [3 of Int16] = [0, 0, 0]
  /// The client revalidates a response with a weak ETag, as compressed ones have.
  package private(set) var hasWeakTag = false

  package init() {}

  package init(_ head: RequestHead, of bytes: Bytes) {
    // HTTP/1.0 has no chunks, so a client could not tell a cut response from a whole one.
    if head.isOldVersion { return }
    var (named, others): ([3 of Int16?], Int16) = ([nil, nil, nil], 0)
    for field in HeadFields(head, of: bytes) {
      if field.name.spells("range") || field.name.spells("cache-control") && field.value.lists("no-transform") {
        return
      }
      if field.name.spells("if-none-match") { hasWeakTag = field.value.first == UInt8(ascii: "W") }
      var rest = field.value
      while field.name.spells("accept-encoding") && !rest.isEmpty {
        var element = rest.take(upTo: ",")
        let name = element.take(upTo: ";")
        if let coding = Self.coding(name) { named[Int(coding.rawValue)] = Self.weight(element) }
        if name.spells("*") { others = Self.weight(element) }
      }
    }
    // Many clients that send "*" know only gzip.
    for place in weights.indices { weights[place] = named[place] ?? (place == Coding.gzip.rawValue ? others : 0) }
  }

  package func contains(_ coding: Coding) -> Bool { weights[Int(coding.rawValue)] > 0 }

  package mutating func remove(_ coding: Coding) { weights[Int(coding.rawValue)] = 0 }

  /// The client's favourite; among equals the first.
  package func best(of codings: UnsafeBufferPointer<Coding>) -> Coding? {
    codings.lazy.filter(contains).min { weights[Int($0.rawValue)] > weights[Int($1.rawValue)] }
  }

  private static func coding(_ name: UnsafeBufferPointer<UInt8>) -> Coding? {
    name.spells("gzip") || name.spells("x-gzip") ? .gzip : name.spells("br") ? .br : name.spells("zstd") ? .zstd : nil
  }

  /// A malformed weight refuses the coding, which is always safe.
  private static func weight(_ parameter: UnsafeBufferPointer<UInt8>) -> Int16 {
    var rest = parameter.trimmed
    if rest.isEmpty { return 1000 }
    guard rest.take(upTo: "=").spells("q"), case let whole = rest.take(upTo: "."), rest.allSatisfy({ $0 &- 48 < 10 })
    else { return 0 }
    guard whole.isEmpty || whole.spells("0") else { return whole.spells("1") ? 1000 : 0 }
    return (0..<3).reduce(0) { $0 * 10 + ($1 < rest.count ? Int16(rest[$1]) - 48 : 0) }
  }
}
