// The queue of the checks that wait for a thread.

internal import Primitives

/// Servers whose checks wait until a script may run, in the order in which they came.
struct ScriptTurns {
  private var waiting: [(index: Int, since: Instant)] = []
  private var first = 0

  var count: Int { waiting.count - first }
  /// Since when the first has waited.
  var waitingSince: Instant? { first < waiting.count ? waiting[first].since : nil }

  mutating func append(_ index: Int, _ now: Instant) { waiting.append((index, now)) }

  mutating func next() -> Int? {
    guard first < waiting.count else { return nil }
    defer {
      first += 1
      // The queue drops its taken entries in batches, because each removal shifts the rest.
      if first >= 64 && first * 2 >= waiting.count {
        waiting.removeFirst(first)
        first = 0
      }
    }
    return waiting[first].index
  }

  mutating func keep(_ isWanted: (Int) -> Bool) {
    waiting = waiting[first...].filter { isWanted($0.index) }
    first = 0
  }
}
