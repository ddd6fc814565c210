// The part of HTTP/2 that all sessions of one thread share. It is to streams as a poller is to sockets: they leave their events
// here, and the thread fetches them when no call of libnghttp2 is running.

internal import CNGHTTP2

@usableFromInline
package struct StreamEvents: OptionSet, Sendable {
  @usableFromInline package let rawValue: UInt8
  @inlinable package init(rawValue: UInt8) { self.rawValue = rawValue }

  @inlinable package static var readable: Self { Self(rawValue: 1) }
  /// The stream takes more, or has sent its end.
  @inlinable package static var writable: Self { Self(rawValue: 2) }
  /// Nothing comes behind the bytes that wait.
  @inlinable package static var ended: Self { Self(rawValue: 4) }
  @inlinable package static var broken: Self { Self(rawValue: 8) }
}

@usableFromInline
package struct HTTP2Hub {
  /// A session stops making frames at this many bytes. Priorities decide anew for each such portion.
  static let portionByteCount = 128 * 1024
  /// Windows of each role grow by this much in all. Further streams keep their first window.
  static let largestGrowthByteCount = 64 << 20
  /// With more than this in all queues, a stream is reset instead of queuing over `smallQueueByteCount` of its peer's bytes.
  static let largestHeldByteCount = 512 << 20
  static let smallQueueByteCount = 64 * 1024

  @usableFromInline
  struct State {
    var blocks: BlockPool
    @usableFromInline var events = Line<(owner: UInt64, events: StreamEvents)>()
    @usableFromInline var due = Line<UInt64>()
    @usableFromInline var heldByteCount = 0
    var growthByteCounts: InlineArray<2, Int> = [0, 0]
    var second = 0
    var fields: [nghttp2_nv] = []
    /// A portion, and the frame that goes over its end.
    let portion = UnsafeMutablePointer<UInt8>.allocate(capacity: portionByteCount + 32 * 1024)
    var portionCount = 0
    let callbacks = HTTP2Session.makeCallbacks()
  }

  @usableFromInline let state = UnsafeMutablePointer<State>.allocate(capacity: 1)

  /// Without spare blocks, a sanitizer sees every use of freed memory.
  package init(spareBlockCount: Int = 1_024) {
    state.initialize(to: State(blocks: BlockPool(spareCount: spareBlockCount)))
  }

  /// No session or stream of this hub may be left.
  package func deallocate() {
    nghttp2_session_callbacks_del(state.pointee.callbacks)
    state.pointee.portion.deallocate()
    state.pointee.blocks.freeSpareBlocks()
    state.deinitialize(count: 1)
    state.deallocate()
  }

  /// The memory in the queues of all streams.
  @inlinable package var heldByteCount: Int { state.pointee.heldByteCount }
  @inlinable package var eventCount: Int { state.pointee.events.count }
  @inlinable package var dueCount: Int { state.pointee.due.count }
  @inlinable package var hasWork: Bool { eventCount | dueCount != 0 }

  /// The owner may have released its stream since.
  package func takeEvent() -> (owner: UInt64, events: StreamEvents)? { state.pointee.events.take() }

  /// The owner of a session that may have frames to send, or may be over.
  package func takeDue() -> UInt64? { state.pointee.due.take() }

  func post(_ events: StreamEvents, to owner: UInt64) {
    if let last = state.pointee.events.last, last.owner == owner, last.events.contains(events) { return }
    state.pointee.events.add((owner, events))
  }

  func addToPortion(_ bytes: UnsafePointer<UInt8>, _ count: Int) {
    (state.pointee.portion + state.pointee.portionCount).update(from: bytes, count: count)
    state.pointee.portionCount += count
  }

  var portionIsFull: Bool { state.pointee.portionCount >= Self.portionByteCount }
}

/// A queue that keeps its memory.
@usableFromInline
struct Line<Item> {
  private var items: [Item] = []
  private var first = 0
  /// Later items are leftovers, which are cheaper to overwrite than to remove.
  @usableFromInline private(set) var count: Int = 0

  var last: Item? { count > 0 ? items[first &+ count &- 1] : nil }

  mutating func add(_ item: Item) {
    if first &+ count < items.count { items[first &+ count] = item } else { items.append(item) }
    count &+= 1
  }

  mutating func take() -> Item? {
    if count == 0 { return nil }
    let item = items[first]
    count &-= 1
    first = count == 0 ? 0 : first &+ 1
    if first > max(count, 1024) {
      items.removeFirst(first)
      first = 0
    }
    return item
  }
}
