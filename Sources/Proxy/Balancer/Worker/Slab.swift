// Connections live in slabs: preallocated plain structs, named by index and generation. The index is what epoll hands
// back; the generation tells a late event of a closed connection from one of its successor in the same place.

/// What a slab holds.
protocol SlabItem {
  /// Increased when the place is freed.
  var generation: UInt32 { get set }
  /// Link of the free list while the place is free.
  var nextFree: Int32 { get set }
}

/// Places that never move. Memory is touched as it is first used, never given back: it is bounded by `usableCount`.
struct Slab<Item: SlabItem> {
  let base: UnsafeMutablePointer<Item>
  /// The limit of `usableCount`.
  let capacity: Int
  private(set) var usableCount = 0
  /// Places below have been initialised.
  private(set) var highWater = 0
  private(set) var usedCount = 0
  private var freeHead: Int32 = -1

  private let blank: Item

  /// `usableCount` is all of `capacity` by default.
  init(capacity: Int, usableCount: Int? = nil, blank: Item) {
    self.blank = blank
    precondition(capacity > 0 && capacity < Int(Int32.max))
    self.capacity = capacity
    base = ZeroPages.reserve(capacity)
    guard grow(to: usableCount ?? capacity) else { preconditionFailure("no memory for a slab") }
  }

  /// False if the kernel refuses the memory.
  mutating func grow(to count: Int) -> Bool {
    precondition(count <= capacity)
    guard ZeroPages.commit(base, 0..<count) else { return false }
    usableCount = max(usableCount, count)
    return true
  }

  func deallocate() {
    base.deinitialize(count: highWater)
    ZeroPages.free(base, count: capacity)
  }

  /// All places that were ever taken.
  var indices: Range<Handle<Item>> { Handle.first(highWater) }

  /// A free place, or `nobody` when all are taken. The item equals `blank`, but for its generation.
  mutating func take() -> Handle<Item> {
    if freeHead >= 0 {
      let index = freeHead
      freeHead = base[Int(index)].nextFree
      usedCount &+= 1
      return Handle(index)
    }
    if highWater == usableCount { return .nobody }
    (base + highWater).initialize(to: blank)
    highWater &+= 1
    usedCount &+= 1
    return Handle(highWater &- 1)
  }

  mutating func give(_ index: Handle<Item>) {
    let place = self[index]
    let generation = place.pointee.generation &+ 1
    place.pointee = blank
    place.pointee.generation = generation
    place.pointee.nextFree = freeHead
    freeHead = index.raw
    usedCount &-= 1
  }

  subscript(index: Handle<Item>) -> UnsafeMutablePointer<Item> {
    // On every event; the index comes from our own links and tokens, and stays below highWater.
    @inline(__always) get {
      assert(index.exists && index.offset < highWater)
      return base + index.offset
    }
  }
}

/// What comes back with an event: the kind in the top two bits, the generation in the next thirty, the index below.
struct EventToken: Equatable {
  enum Kind: UInt64 { case client = 0, server, listener, wakeUp }
  let rawValue: UInt64

  init(rawValue: UInt64) { self.rawValue = rawValue }

  init(_ kind: Kind, index: Int32, generation: UInt32 = 0) {
    rawValue = kind.rawValue &<< 62 | UInt64(generation & 0x3fff_ffff) &<< 32 | UInt64(UInt32(bitPattern: index))
  }

  var kind: Kind { Kind(rawValue: rawValue &>> 62)! }
  var index: Int32 { Int32(truncatingIfNeeded: rawValue) }
  func isFor(_ generation: UInt32) -> Bool { (rawValue &>> 32) & 0x3fff_ffff == UInt64(generation & 0x3fff_ffff) }
}
