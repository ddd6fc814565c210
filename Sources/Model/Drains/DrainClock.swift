// How long drains have lasted. The times in an intent are of the clock of the node that was asked, and clocks of two nodes may
// be minutes apart. Only the difference of its times counts here: the span from the request to the deadline. Each node measures
// how long ago the request was by its own monotonic clock, and the nodes tell each other that, as a duration.

package import Intents
package import Primitives

package struct DrainClock: Sendable {
  /// The message between nodes.
  package struct Age: Codable, Equatable, Sendable {
    package var node: NodeName
    /// Says which drain of the node is meant.
    package var sinceUnixNanoseconds: Int64
    package var elapsed: TimeSpan

    package init(node: NodeName, sinceUnixNanoseconds: Int64, elapsed: TimeSpan) {
      self.node = node
      self.sinceUnixNanoseconds = sinceUnixNanoseconds
      self.elapsed = elapsed
    }
  }

  private struct Entry {
    var since: Int64
    var began: Instant
    /// It was read from the disk, so `began` comes from the time of day. Another node knows better.
    var guessedAt: Instant?
  }

  /// A restarted agent ends no drain by a guess before the others have had this long to say what they know.
  package static let patience = TimeSpan.seconds(5)

  /// More is no drain's age, but the mistake of a clock.
  private static let longest = TimeSpan.seconds(10 * 366 * 86_400)

  private var entries: [NodeName: Entry] = [:]

  package init() {}

  /// The drains that there are now. `unixNow`: at the start, for those that were read from the disk; nil for those that have
  /// just been asked for, here or by another node.
  package mutating func follow(_ drains: [NodeName: DrainIntent], now: Instant, unixNow: Int64? = nil) {
    entries = entries.filter { drains[$0.key]?.sinceUnixNanoseconds == $0.value.since }
    for (node, drain) in drains where entries[node] == nil {
      let (age, overflow) = (unixNow ?? drain.sinceUnixNanoseconds).subtractingReportingOverflow(
        drain.sinceUnixNanoseconds)
      let elapsed: TimeSpan = overflow ? .zero : min(max(.zero, .nanoseconds(age)), Self.longest)
      entries[node] = Entry(
        since: drain.sinceUnixNanoseconds, began: now - elapsed, guessedAt: unixNow == nil ? nil : now)
    }
  }

  /// Takes another node's word. The node that has known of a drain for longest is right.
  package mutating func hear(_ ages: [Age], now: Instant) {
    for age in ages {
      guard let entry = entries[age.node], entry.since == age.sinceUnixNanoseconds,
        (.zero...Self.longest).contains(age.elapsed)
      else { continue }
      let began = now - age.elapsed
      entries[age.node]?.began = entry.guessedAt == nil ? min(entry.began, began) : began
      entries[age.node]?.guessedAt = nil
    }
  }

  /// For the other nodes; guesses stay here.
  package func ages(now: Instant) -> [Age] {
    entries.filter { isSure($0.value, now) }.sorted { $0.key < $1.key }.map {
      Age(node: $0.key, sinceUnixNanoseconds: $0.value.since, elapsed: now - $0.value.began)
    }
  }

  package func elapsed(of node: NodeName, now: Instant) -> TimeSpan { entries[node].map { now - $0.began } ?? .zero }

  /// Whether the deadline of a node's drain passed at least `time` ago.
  package func isOver(_ node: NodeName, _ drain: DrainIntent, for time: TimeSpan = .zero, now: Instant) -> Bool {
    guard let span = drain.span, let entry = entries[node], isSure(entry, now) else { return false }
    return now - entry.began - time >= span
  }

  /// The nodes whose drain is to cut off what is left, now.
  package func forced(_ drains: [NodeName: DrainIntent], now: Instant) -> Set<NodeName> {
    Set(drains.filter { $1.onDeadline == .force && isOver($0, $1, now: now) }.keys)
  }

  private func isSure(_ entry: Entry, _ now: Instant) -> Bool {
    entry.guessedAt.map { now - $0 >= Self.patience } ?? true
  }
}
