// Bytes that wait in a stream, and small helpers for texts. The hub counts every block, so a worker can see when memory gets tight.

internal import Glibc

typealias Text = UnsafeBufferPointer<UInt8>

struct ByteQueue {
  private var base: UnsafeMutablePointer<UInt8>?
  private var start = 0
  private var end = 0
  /// It outlasts a block that was well used, so a fast stream need not grow each new one again.
  private var capacity = 0

  var count: Int { end &- start }
  var isEmpty: Bool { start == end }
  var text: Text { Text(start: base.map { $0 + start }, count: count) }

  @inline(__always)  // a literal becomes a few stores
  mutating func append(_ words: StaticString, _ hub: HTTP2Hub) { append(Text(words), hub) }

  @inline(__always)  // fifteen times for a small request
  mutating func append(_ bytes: Text, _ hub: HTTP2Hub) {
    guard let source = bytes.baseAddress, bytes.count > 0 else { return }
    reserve(bytes.count, hub)
    (base! + end).update(from: source, count: bytes.count)
    end &+= bytes.count
  }

  /// `number` is not negative.
  mutating func append(decimal number: Int64, _ hub: HTTP2Hub) {
    var (digitCount, rest): (Int, Int64) = (1, number)
    while rest > 9 { (digitCount, rest) = (digitCount &+ 1, rest / 10) }
    reserve(digitCount, hub)
    rest = number
    for place in (end..<end &+ digitCount).reversed() {
      base![place] = 48 &+ UInt8(truncatingIfNeeded: rest % 10)
      rest /= 10
    }
    end &+= digitCount
  }

  /// Makes room for `more` bytes, which the caller appends next.
  @inline(__always)  // part of `append`
  mutating func reserve(_ more: Int, _ hub: HTTP2Hub) {
    if base == nil || end &+ more > capacity { makeRoom(more, hub) }
  }

  @inline(never)
  private mutating func makeRoom(_ more: Int, _ hub: HTTP2Hub) {
    let (kept, wanted) = (count, count + more)
    // Moving the bytes down pays only if it wins as much room as it copies.
    if let base, start >= kept, wanted <= capacity {
      base.update(from: base + start, count: kept)
    } else {
      var next = base == nil ? max(BlockPool.smallByteCount, capacity) : 2 * capacity
      while next < wanted { next *= 2 }
      let block = hub.state.pointee.blocks.take(next).bindMemory(to: UInt8.self, capacity: next)
      if let base { block.update(from: base + start, count: kept) }
      free(hub)
      (base, capacity) = (block, next)
      hub.state.pointee.heldByteCount += next
    }
    (start, end) = (0, kept)
  }

  /// Moves at most `room` bytes out, and returns their count. An empty queue holds no block.
  mutating func take(into destination: UnsafeMutablePointer<UInt8>, room: Int, _ hub: HTTP2Hub) -> Int {
    let taken = min(room, count)
    if taken <= 0 { return 0 }
    destination.update(from: base! + start, count: taken)
    start &+= taken
    if isEmpty { free(hub) }
    return taken
  }

  /// Keeps a small block for the next use.
  mutating func clear(_ hub: HTTP2Hub) {
    if capacity > 4 * BlockPool.smallByteCount { free(hub) }
    (start, end) = (0, 0)
  }

  @inline(__always)  // twelve times for a small request, and most of those queues hold no block
  mutating func free(_ hub: HTTP2Hub) {
    if let block = base { giveBack(block, hub) }
  }

  @inline(never)
  private mutating func giveBack(_ block: UnsafeMutablePointer<UInt8>, _ hub: HTTP2Hub) {
    base = nil
    hub.state.pointee.blocks.giveBack(block, capacity)
    hub.state.pointee.heldByteCount -= capacity
    if end <= capacity / 4 { capacity /= 4 }
    (start, end) = (0, 0)
  }
}

extension UnsafeBufferPointer<UInt8> {
  init(_ words: StaticString) { self.init(start: words.utf8Start, count: words.utf8CodeUnitCount) }

  func part(_ range: Range<Int>) -> Text { Text(rebasing: self[range]) }
  func rest(from start: Int) -> Text { part(start..<count) }

  /// Without spaces and tabs at either end.
  var trimmed: Text {
    var (first, end) = (0, count)
    while first < end && (self[first] == 32 || self[first] == 9) { first &+= 1 }
    while first < end && (self[end &- 1] == 32 || self[end &- 1] == 9) { end &-= 1 }
    return part(first..<end)
  }

  func place(of byte: UInt8) -> Int? {
    guard let baseAddress, let found = memchr(baseAddress, Int32(byte), count) else { return nil }
    return UnsafeRawPointer(found) - UnsafeRawPointer(baseAddress)
  }

  /// Ignores case; `words` are in lower case.
  @inline(__always)  // the loop over a literal folds to one comparison per byte
  func begins(_ words: StaticString) -> Bool {
    if count < words.utf8CodeUnitCount { return false }
    let literal = words.utf8Start
    for place in 0..<words.utf8CodeUnitCount {
      let caseBit: UInt8 = literal[place] &- 97 < 26 ? 0x20 : 0
      if self[place] | caseBit != literal[place] { return false }
    }
    return true
  }

  @inline(__always)  // most calls end at the length
  func spells(_ words: StaticString) -> Bool { count == words.utf8CodeUnitCount && begins(words) }

  /// Of digits that libnghttp2 or our own parser has checked.
  var decimal: Int64 { reduce(0) { $0 &* 10 &+ Int64($1 & 15) } }
}

extension UInt8 {
  var lowercased: UInt8 { self &- 65 < 26 ? self | 0x20 : self }
}
