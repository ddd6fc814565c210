// Keeps the event log readable when hundreds of servers do the same: the first few of a kind are told, and the rest are counted.

package struct EventSummary<Kind: Hashable & Sendable>: Sendable {
  private struct Window {
    var end: Instant
    var count = 0
    var names: [String] = []
  }

  private static var toldCount: Int { 10 }
  private static var namedCount: Int { 5 }
  private static var length: TimeSpan { .seconds(5) }

  private var windows: [Kind: Window] = [:]

  package init() {}

  /// False if the event goes into a summary.
  package mutating func tells(_ kind: Kind, of name: String, now: Instant) -> Bool {
    var window = windows[kind] ?? Window(end: now + Self.length)
    window.count += 1
    let tells = window.count <= Self.toldCount
    if !tells, window.names.count < Self.namedCount { window.names.append(name) }
    windows[kind] = window
    return tells
  }

  /// The words are `212 more: web-11, web-12, web-13, web-14, web-15, …`.
  package mutating func takeSummaries(now: Instant) -> [(kind: Kind, words: String)] {
    let over = windows.filter { now >= $0.value.end }
    for kind in over.keys { windows[kind] = nil }
    return over.filter { !$0.value.names.isEmpty }.map { kind, window in
      let count = window.count - Self.toldCount
      return (
        kind, "\(count) more: \((window.names + (count > window.names.count ? ["…"] : [])).joined(separator: ", "))"
      )
    }
  }
}
