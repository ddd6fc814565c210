// Typed numbers for connections, servers and pools. The compiler keeps them apart, and each takes four bytes.

/// The place of an `Item` in its slab or table.
struct Handle<Item>: Hashable, Sendable, Strideable {
  let raw: Int32

  init(_ number: some BinaryInteger) { raw = Int32(truncatingIfNeeded: number) }

  static var nobody: Self { Self(-1) }
  var exists: Bool { raw >= 0 }
  var offset: Int { Int(raw) }

  static func first(_ count: Int) -> Range<Self> { Self(0)..<Self(count) }
  static func == (left: Self, right: Self) -> Bool { left.raw == right.raw }
  static func < (left: Self, right: Self) -> Bool { left.raw < right.raw }
  func distance(to other: Self) -> Int { other.offset - offset }
  func advanced(by count: Int) -> Self { Self(offset + count) }
}

typealias ClientIndex = Handle<ClientConnection>
typealias UpstreamIndex = Handle<UpstreamConnection>
typealias ServerSlot = Handle<ServerRecord>
typealias PoolSlot = Handle<PoolRecord>

extension ServerSlot {
  /// A client's cookie names a server that the pool does not have.
  static var unknown: Self { Self(-2) }
}

extension UnsafeBufferPointer {
  subscript(slot: Handle<Element>) -> Element { unsafeAddress { at(slot) } }

  /// The record in place, without a copy.
  func at(_ slot: Handle<Element>) -> UnsafePointer<Element> { baseAddress.unsafelyUnwrapped + slot.offset }

  var slots: Range<Handle<Element>> { Handle.first(count) }
}

extension UnsafeMutablePointer where Pointee: ~Copyable {
  /// For the tables that run beside a snapshot's records.
  subscript<Item>(slot: Handle<Item>) -> Pointee {
    unsafeAddress { UnsafePointer(self + slot.offset) }
    nonmutating unsafeMutableAddress { self + slot.offset }
  }
}

extension TimerWheel {
  // A client's timer has the number of its index.
  mutating func set(_ client: ClientIndex, _ deadline: Tick) { set(client.raw, deadline) }
  mutating func cancel(_ client: ClientIndex) { cancel(client.raw) }
  func deadline(_ client: ClientIndex) -> Tick { deadline(client.raw) }
}

extension EventToken {
  init(_ index: ClientIndex, _ client: Client) {
    self.init(.client, index: index.raw, generation: client.pointee.generation)
  }
  init(_ index: UpstreamIndex, _ upstream: Upstream) {
    self.init(.server, index: index.raw, generation: upstream.pointee.generation)
  }

  var client: ClientIndex { ClientIndex(index) }
  var upstream: UpstreamIndex { UpstreamIndex(index) }
}
