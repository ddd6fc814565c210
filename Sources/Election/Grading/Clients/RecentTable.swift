// A bounded table whose entries expire after an hour without use.

internal import Primitives

struct RecentTable<Key: Hashable & Comparable & Sendable, Value: Sendable>: Sendable {
  private static var lifetime: TimeSpan { .seconds(3_600) }

  /// Beyond it, the oldest quarter goes.
  private let capacity: Int
  private(set) var entries: [Key: (value: Value, usedAt: Instant)] = [:]

  init(capacity: Int) { self.capacity = capacity }

  subscript(key: Key) -> Value? { entries[key]?.value }

  mutating func store(_ value: Value, for key: Key, now: Instant) {
    entries[key] = (value, now)
    guard entries.count > capacity else { return }
    for oldest in keysByAge.prefix(capacity / 4) { entries[oldest] = nil }
  }

  /// The oldest comes first.
  var keysByAge: [Key] { entries.map { ($0.value.usedAt, $0.key) }.sorted { $0 < $1 }.map(\.1) }

  mutating func remove(_ key: Key) { entries[key] = nil }

  mutating func expire(now: Instant) { entries = entries.filter { now - $0.value.usedAt < Self.lifetime } }
}
