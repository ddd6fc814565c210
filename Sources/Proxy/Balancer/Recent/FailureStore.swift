// The last failed and slow requests of one worker, in fixed memory. A single route may fill all of it. Once it is full, the route
// with the most records loses its oldest one, so a flood on one route leaves every other route an equal share.

internal import Primitives

/// Records with the same slots and kind compete with each other. A slot is -1 where the request had none.
struct FailureShare: Hashable {
  var listener: Int32
  var route: Int32 = -1
  var pool: Int32 = -1
  var isSlow: Bool = false
}

struct FailureStore: ~Copyable {
  static let capacity: Int = 1_024
  /// A further share inherits the records of the one that has been quiet for longest.
  static let shareCapacity: Int = 128

  /// The records of one share, linked from the oldest to the newest. It is never empty between two calls.
  private struct Queue {
    var share: FailureShare
    var count: Int = 0
    var oldest: Int = 0
    var newest: Int = 0
  }

  // Their pages cost nothing until requests fail.
  private let records: UnsafeMutablePointer<FailureRecord> = ZeroPages.allocate(capacity)
  private let successors: UnsafeMutablePointer<Int> = ZeroPages.allocate(capacity)
  private let queues: UnsafeMutablePointer<Queue> = ZeroPages.allocate(shareCapacity)
  private var count: Int = 0
  private var queueCount: Int = 0

  deinit {
    ZeroPages.free(records, count: Self.capacity)
    ZeroPages.free(successors, count: Self.capacity)
    ZeroPages.free(queues, count: Self.shareCapacity)
  }

  var all: [FailureRecord] { Array(UnsafeBufferPointer(start: records, count: count)) }

  mutating func add(_ record: FailureRecord) {
    let own: UnsafeMutablePointer<Queue> = queue(of: record.share)
    var place: Int = count
    if count < Self.capacity {
      count += 1
    } else {
      var longest: UnsafeMutablePointer<Queue> = own
      for other in 0..<queueCount where queues[other].count > longest.pointee.count { longest = queues + other }
      place = longest.pointee.oldest
      longest.pointee.oldest = successors[place]
      longest.pointee.count -= 1
    }
    records[place] = record
    if own.pointee.count == 0 { own.pointee.oldest = place } else { successors[own.pointee.newest] = place }
    own.pointee.newest = place
    own.pointee.count += 1
  }

  private mutating func queue(of share: FailureShare) -> UnsafeMutablePointer<Queue> {
    for place in 0..<queueCount where queues[place].share == share { return queues + place }
    if queueCount < Self.shareCapacity {
      queues[queueCount] = Queue(share: share)
      queueCount += 1
      return queues + (queueCount - 1)
    }
    var quietest: UnsafeMutablePointer<Queue> = queues
    for place in 1..<queueCount where records[queues[place].newest].endedAt < records[quietest.pointee.newest].endedAt {
      quietest = queues + place
    }
    quietest.pointee.share = share
    return quietest
  }
}
