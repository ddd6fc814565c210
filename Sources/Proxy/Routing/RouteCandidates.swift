// The places of the routes that a `RouteIndex` has found for a request, in ascending order and each once. It merges a few
// sorted lists, and allocates nothing.

package struct RouteCandidates: Sequence, IteratorProtocol {
  private typealias List = UnsafeBufferPointer<Int32>

  /// A request that fits more lists than these tries every route.
  private var lists: [8 of List] = .init(repeating: List(start: nil, count: 0))
  private var listCount = 0
  /// If it is not empty, it replaces the lists.
  private var all: Range<Int> = 0..<0

  package init() {}

  /// Makes each of the listener's routes a candidate.
  package mutating func addAll(_ routeCount: Int) { (all, listCount) = (0..<routeCount, 0) }

  mutating func add(_ list: UnsafeBufferPointer<Int32>, of routeCount: Int) {
    if !all.isEmpty { return }
    for position in 0..<listCount where lists[position].baseAddress == list.baseAddress { return }
    if listCount == lists.count { return addAll(routeCount) }
    lists[listCount] = list
    listCount &+= 1
  }

  package mutating func next() -> Int? {
    if listCount == 0 { return all.popFirst() }
    var least = Int32.max
    for position in 0..<listCount { least = Swift.min(least, lists[position].first ?? .max) }
    if least == .max { return nil }
    for position in 0..<listCount {
      while lists[position].first == least { lists[position] = List(rebasing: lists[position].dropFirst()) }
    }
    return Int(least)
  }
}
