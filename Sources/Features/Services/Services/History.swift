// History of a copy of a service's data. A bare position does not compare: a leader that died may have gone on alone, and two
// promotions may have begun at the same place. So each stretch of the data carries the term that wrote it.

/// From `start` on, the data was written by the leader of one term.
package struct Stretch: Hashable, Codable, Sendable {
  /// Nil as long as the data does not tell: a promotion that died at once, or data from before Afloat.
  package var term: Term?
  package var start: UInt64

  package init(term: Term?, start: UInt64) {
    self.term = term
    self.start = start
  }
}

package struct History: Hashable, Codable, Sendable {
  /// Older stretches are forgotten; only copies that left the others so many leaders ago would need them.
  package static let maximumStretches = 32

  /// Data with another identity has another origin (PostgreSQL: the system identifier).
  package var identity: String
  /// Oldest first.
  package private(set) var stretches: [Stretch]
  /// All that the copy has received.
  package var end: UInt64
  /// All that it has applied: less than `end` where the last entry has arrived in part.
  package var applied: UInt64

  package init(identity: String, stretches: [Stretch], end: UInt64, applied: UInt64? = nil) {
    self.identity = identity
    self.stretches = stretches.suffix(Self.maximumStretches)
    self.end = end
    self.applied = min(applied ?? end, end)
  }

  /// Of a service without data of its own: all that counts is the term under which it runs.
  package static func withoutData(_ term: Term? = nil) -> History {
    History(identity: "", stretches: [Stretch(term: term, start: 0)], end: 0)
  }

  /// Whether a copy with this history can follow one with `other`: it has nothing that is missing there.
  package func isPrefix(of other: History) -> Bool {
    guard identity == other.identity, let last = stretches.last, last.term != nil else { return false }
    guard let place = other.stretches.lastIndex(of: last) else { return false }
    return applied <= other.end(of: place)
  }

  /// Whether no part of the data was written in this term or a later one.
  package func predates(_ term: Term) -> Bool { stretches.compactMap(\.term).allSatisfy { $0 < term } }

  /// The position up to which the marks of both histories agree. Nil if they share no marked stretch.
  package func end(sharedWith other: History) -> UInt64? {
    for index in stretches.indices.reversed() where stretches[index].term != nil {
      if let place = other.stretches.lastIndex(of: stretches[index]) {
        return min(end(of: index), other.end(of: place))
      }
    }
    return nil
  }

  /// An unmarked stretch replaces the whole of the last term, because nobody knows where the data left that term.
  var hasUnknownFork: Bool {
    guard let last = stretches.last, let before = stretches.dropLast().last else { return false }
    return last.term == nil && before.term != nil && last.start == before.start
  }

  /// Where the stretch after `index` begins, or the end.
  package func end(of index: Int) -> UInt64 { index + 1 < stretches.count ? stretches[index + 1].start : end }
}

/// How much of a record's history a copy holds.
package struct Reach: Hashable, Comparable, Sendable {
  package var stretch: Int
  package var offset: UInt64

  package static func < (left: Reach, right: Reach) -> Bool {
    left.stretch == right.stretch ? left.offset < right.offset : left.stretch < right.stretch
  }
}

extension ServiceRecord {
  /// How much `copy` holds of the registered history and of what its leader wrote on top. Nil: it has nothing in common.
  ///
  /// The start of the leader's own stretch is not registered, since the record is written while the leader promotes. So the
  /// number of the stretch counts before the offset.
  package func reach(of copy: History) -> Reach? {
    guard copy.identity == history.identity else { return nil }
    for index in copy.stretches.indices.reversed() {
      let stretch = copy.stretches[index]
      guard let author = stretch.term else { continue }
      if author == term { return Reach(stretch: history.stretches.count, offset: copy.end(of: index)) }
      if let place = history.stretches.lastIndex(of: stretch) {
        return Reach(stretch: place, offset: min(copy.end(of: index), history.end(of: place)))
      }
    }
    return nil
  }

  /// Whether the named leader's own copy still has all that it had when the record was written. It is the same disk, so a stretch
  /// that nobody has marked is the same one too.
  func isIntact(_ copy: History) -> Bool {
    guard copy.identity == history.identity else { return false }
    if copy.stretches.contains(where: { $0.term == term }) { return true }
    guard let last = history.stretches.last, let place = copy.stretches.lastIndex(of: last) else { return false }
    return copy.end(of: place) >= history.applied
  }
}
