// A site's memory of the place where a name was last active, which outlasts restarts.

package struct Tenure: Codable, Equatable, Sendable {
  /// Counts the changes of the active site, and wraps. Zero: no site has been active yet, or the site's version does not count.
  package private(set) var number: UInt16 = 0
  /// The name was last active at this site.
  package private(set) var isOwn = false

  package init(number: UInt16 = 0, isOwn: Bool = false) {
    self.number = number
    self.isOwn = isOwn
  }

  func isOlder(than other: Tenure) -> Bool {
    other.number != 0 && (number == 0 || Int16(bitPattern: other.number &- number) > 0)
  }

  /// Another site's higher number ends this site's tenure.
  mutating func learn(of other: Tenure) {
    if isOlder(than: other) { self = Tenure(number: other.number) }
  }

  mutating func begin() { self = Tenure(number: max(1, number &+ 1), isOwn: true) }
  mutating func end() { isOwn = false }
}
