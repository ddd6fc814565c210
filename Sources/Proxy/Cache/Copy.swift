// One stored response, which never changes. Its head is the server's, before any edit of the route.

package import HTTP1
package import Primitives

package final class Copy: Sendable {
  /// The facts beside a response's bytes.
  struct Label {
    let variant: Variant
    /// See `PageRequest.client`.
    let client: UInt64
    /// A hash of the request's Accept.
    let accept: UInt64
    let madeAt: Instant
    /// In seconds: the age at `madeAt`, and `CacheDirectives.largestAge`.
    let firstAge: Int64
    let largestAge: Int64?
  }

  /// Longer times count as this (RFC 9111, section 1.2.2).
  private static let largestSeconds: Int64 = 1 << 31

  let label: Label
  /// The two identifiers of its `CacheKey`.
  package let ids: [UInt64]
  private let block: Block
  private let headByteCount: Int
  /// After a 304, it replaces the head in `block`.
  private let newHead: Block?

  init(_ block: Block, headByteCount: Int, newHead: Block? = nil, _ label: Label, ids: [UInt64]) {
    (self.block, self.headByteCount, self.newHead, self.label, self.ids) = (block, headByteCount, newHead, label, ids)
  }

  var variant: Variant { label.variant }
  var madeAt: Instant { label.madeAt }
  var cost: Int { block.cost + (newHead?.cost ?? 0) }
  /// The time for which the response allows its use.
  package var lifetime: TimeSpan? { label.largestAge.map { .seconds(max(0, $0 - label.firstAge)) } }

  /// The status line and the header lines, without any about the body's length, and without the empty line.
  package var head: Text { newHead?.text ?? Text(rebasing: block.text[..<headByteCount]) }
  package var body: Text { Text(rebasing: block.text[headByteCount...]) }
  var fields: HeadFields { HeadFields(lines: Text(rebasing: head.drop { $0 != 10 }.dropFirst()))! }

  package func header(_ name: StaticString) -> Text? { fields.first { NameList.equal($0.name, name) }?.value }

  /// A fresh copy is not captured again, so that most responses of a busy page only pass.
  func isFresh(at now: Instant) -> Bool {
    now - madeAt < min(CopyStore.refreshInterval, lifetime.map { $0 / 2 } ?? .seconds(60))
  }

  /// Whether a 304 with these headers is about this copy. Compression on the way may have weakened a tag.
  func isConfirmed(by response: HeadFields, to request: Text) -> Bool {
    func opaque(_ tag: Text) -> Slice<Text> { tag.drop { $0 != UInt8(ascii: "\"") } }
    if let tag = response.first(where: { NameList.equal($0.name, "etag") })?.value {
      return header("etag").map { !opaque($0).isEmpty && opaque($0).elementsEqual(opaque(tag)) } ?? false
    }
    guard let fields = HeadFields(lines: request),
      !fields.contains(where: { NameList.equal($0.name, "if-none-match") }),
      let since = fields.first(where: { NameList.equal($0.name, "if-modified-since") })?.value
    else { return false }
    return header("last-modified")?.elementsEqual(since) == true
  }

  /// Whether a 304 has a header that this copy lacks. Some headers change in every response, so updates come once a second.
  func isUpdated(by response: HeadFields, at now: Instant) -> Bool {
    if newHead != nil && now - madeAt < .seconds(1) { return false }
    return response.contains { new in
      Self.isUpdated(new.name) && !NameList.equal(new.name, "date") && !NameList.equal(new.name, "age")
        && !fields.contains { $0.line.elementsEqual(new.line) }
    }
  }

  /// The head with the headers of a 304 (RFC 9111, section 3.2), and with an empty line at its end.
  func head(updatedBy response: HeadFields) -> [UInt8] {
    let updates: [HeadField] = response.filter { Self.isUpdated($0.name) }
    var merged: [UInt8] = head.prefix { $0 != 10 } + [10]
    for field in fields where !NameList.equal(field.name, "age") {
      let name: [UInt8] = field.name.map(NameList.lowercased)
      if !updates.contains(where: { $0.name.lazy.map(NameList.lowercased).elementsEqual(name) }) {
        merged += field.line
      }
    }
    for field in updates { merged += field.line }
    return merged + [13, 10]
  }

  func renewed(head: Block, _ label: Label) -> Copy {
    Copy(block, headByteCount: headByteCount, newHead: head, label, ids: ids)
  }

  /// In seconds, with the time that the response had spent in other caches.
  package func age(at now: Instant) -> Int64 {
    min(Self.largestSeconds, label.firstAge + max(0, (now - madeAt).milliseconds / 1_000))
  }

  /// Marks the head for a client as that of a copy. No browser or CDN may keep it, or the outage would outlast its cause.
  /// `isForwarded`: a server has had the request, and may have responded with `status` (RFC 9211).
  package func mark(_ head: inout HeadEditor, isForwarded: Bool, status: Int?, now: Instant) {
    while let field = head.fields.first(where: { Self.allowsCaching($0.name) }) {
      head.replace(field.line, with: Text(""))
    }
    let way: String = isForwarded ? "fwd=stale" + (status.map { "; fwd-status=\($0)" } ?? "") : "hit"
    var lines: String =
      "Age: \(age(at: now))\r\nCache-Status: afloat; \(way); detail=last-good\r\nCache-Control: no-store\r\n"
    lines.withUTF8 { head.append($0) }
  }

  private static func allowsCaching(_ name: Text) -> Bool {
    let names: [4 of StaticString] = ["cache-control", "expires", "age", "x-accel-expires"]
    return names.indices.contains { NameList.equal(name, names[$0]) } || CacheRule.isForCDN(name)
  }

  /// Whether a header describes one transfer rather than the page.
  static func omits(_ name: Text) -> Bool {
    NameList.equal(name, "content-length") || NameList.equal(name, "x-request-id")
  }

  /// The stored body and the choice of its variant depend on the other headers.
  private static func isUpdated(_ name: Text) -> Bool {
    let kept: [5 of StaticString] = ["content-encoding", "content-range", "etag", "vary", "trailer"]
    return !omits(name) && !kept.indices.contains { NameList.equal(name, kept[$0]) }
  }

  static func age(in fields: HeadFields) -> Int64 {
    var value: Text = fields.first { NameList.equal($0.name, "age") }?.value ?? Text("")
    return seconds(value.take(upTo: ","))
  }

  /// 0 unless the text is a number.
  static func seconds(_ digits: Text) -> Int64 {
    digits.allSatisfy { $0 &- 48 < 10 } ? digits.reduce(0) { min(largestSeconds, $0 * 10 + Int64($1 - 48)) } : 0
  }
}
