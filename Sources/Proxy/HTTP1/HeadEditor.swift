// Changes a head that has been written already, in place. A body behind it moves along.

package struct HeadEditor {
  private let base: UnsafeMutablePointer<UInt8>
  private let capacity: Int
  private var headCount = 4
  /// Of head and body.
  package private(set) var count: Int

  /// The `count` bytes begin with a whole, valid head.
  package init(_ base: UnsafeMutablePointer<UInt8>, count: Int, capacity: Int) {
    (self.base, self.count, self.capacity) = (base, count, capacity)
    while headCount < count && word4(base + (headCount - 4)) != literal4("\r\n\r\n") { headCount += 1 }
  }

  /// Their texts are valid until the next change.
  package var fields: HeadFields { HeadFields(.init(start: base, count: headCount)) }

  /// Of a response.
  package var status: Int { (9..<12).reduce(0) { $0 * 10 + Int(base[$1]) - 48 } }

  package func first(_ name: StaticString) -> HeadField? { fields.first { $0.name.spells(name) } }

  /// `name` is in lower case.
  package mutating func remove(_ name: UnsafeBufferPointer<UInt8>) {
    while let field = fields.first(where: { $0.name.spells(name) }) {
      replace(field.line, with: .init(start: nil, count: 0))
    }
  }

  /// Adds whole lines behind the last field.
  package mutating func append(_ lines: UnsafeBufferPointer<UInt8>) {
    replace(.init(start: base + (headCount - 2), count: 0), with: lines)
  }

  /// Extends the last field of this name, because some caches read only one. `name` is in lower case.
  package mutating func add(_ item: StaticString, toList name: StaticString, orLine line: StaticString) {
    var last: UnsafeBufferPointer<UInt8>?
    for field in fields where field.name.spells(name) && !field.value.isEmpty { last = field.value }
    guard let last else { return append(.init(line)) }
    let end = UnsafeBufferPointer(rebasing: last[last.count...])
    replace(end, with: .init(item))
    replace(end, with: .init(", "))
  }

  /// `part` lies in the head, and `text` outside the message.
  package mutating func replace(_ part: UnsafeBufferPointer<UInt8>, with text: UnsafeBufferPointer<UInt8>) {
    let (start, growth) = (part.baseAddress! - UnsafePointer(base), text.count - part.count)
    precondition(start >= 0 && start + part.count <= headCount && count + growth <= capacity)
    (base + (start + text.count)).update(from: base + (start + part.count), count: count - start - part.count)
    if let bytes = text.baseAddress { (base + start).update(from: bytes, count: text.count) }
    headCount += growth
    count += growth
  }
}
