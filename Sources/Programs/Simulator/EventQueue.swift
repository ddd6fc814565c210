// What happens when: a binary heap by true time, first come first served among equals, so that a seed replays exactly.

struct EventQueue<Event> {
  private struct Entry {
    var time: Int64
    var order: UInt32
    var event: Event

    func isBefore(_ other: Entry) -> Bool { time != other.time ? time < other.time : order < other.order }
  }
  private var heap: [Entry] = []
  /// Wraps after four thousand million events: an hour of the largest cluster has a tenth of that.
  private var order: UInt32 = 0

  mutating func push(at time: Int64, _ event: Event) {
    let entry = Entry(time: time, order: order, event: event)
    order &+= 1
    var hole = heap.count
    heap.append(entry)
    while hole > 0 {
      let parent = (hole - 1) / 2
      guard entry.isBefore(heap[parent]) else { break }
      heap[hole] = heap[parent]
      hole = parent
    }
    heap[hole] = entry
  }

  mutating func pop() -> (time: Int64, event: Event)? {
    guard let last = heap.popLast() else { return nil }
    guard let first = heap.first else { return (last.time, last.event) }
    let count = heap.count
    var hole = 0
    while true {
      var child = 2 * hole + 1
      guard child < count else { break }
      if child + 1 < count, heap[child + 1].isBefore(heap[child]) { child += 1 }
      guard heap[child].isBefore(last) else { break }
      heap[hole] = heap[child]
      hole = child
    }
    heap[hole] = last
    return (first.time, first.event)
  }
}
