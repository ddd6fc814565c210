// Protection against disks that return from a snapshot. Every voter stores how far the leader has acknowledged writes, and every
// replica can tell whether it holds data that its leader wrote and lost.

package import Primitives

/// The leader of `term` has acknowledged everything up to `position`, which is the end of a complete entry.
package struct Watermark: Hashable, Codable, Sendable {
  package var term: Term
  package var position: UInt64
  /// `CopyReport.start` of the leader, by which its next agent knows the process again.
  package var start: String?
  /// The replicas that had everything up to here. One of them that lacks it later was restored, and has lost what it acknowledged.
  package var holders: [NodeName]?

  package init(term: Term, position: UInt64) {
    self.term = term
    self.position = position
  }
}

extension History {
  /// Whether the data includes everything up to the watermark.
  package func contains(_ watermark: Watermark) -> Bool {
    guard let index = stretches.lastIndex(where: { $0.term == watermark.term }) else {
      return hasForgotten(watermark.term)
    }
    return end(of: index) >= watermark.position
  }

  /// The term is older than the oldest stretch of a full list.
  private func hasForgotten(_ term: Term) -> Bool {
    stretches.count == Self.maximumStretches && stretches.allSatisfy { $0.term.map { term < $0 } ?? true }
  }

  /// Whether this data has complete entries that `other` lacks, and that one node wrote from the term `first` on.
  func hasEntries(since first: Term, missingFrom other: History) -> Bool {
    guard identity == other.identity else { return false }
    return stretches.indices.contains { index in
      guard let term = stretches[index].term, term >= first, term.node == first.node else { return false }
      guard let place = other.stretches.lastIndex(of: stretches[index]) else { return !other.hasForgotten(term) }
      return min(end(of: index), applied) > other.end(of: place)
    }
  }
}

extension ServiceRecord {
  /// False once an operator has accepted the loss. Older releases do not record that, so their records void earlier watermarks.
  func honours(_ watermark: Watermark) -> Bool {
    guard leadsSince != nil else { return watermark.term >= term }
    return !hasRetired(watermark.term) && lossAccepted.map { watermark.term >= $0 } ?? true
  }

  /// Whether `copy` has entries that this leader wrote in earlier terms and lacked at its promotion.
  func hasLostEntries(of copy: History) -> Bool {
    guard let leadsSince, !copy.stretches.contains(where: { $0.term == term }) else { return false }
    return copy.hasEntries(since: leadsSince, missingFrom: history)
  }
}

extension StampedRecord {
  /// Whether this leader began without writes that an earlier one had acknowledged.
  func lacks(_ watermark: Watermark) -> Bool {
    watermark.term < stamp.term && watermark.term != record.term && record.honours(watermark)
      && !record.history.contains(watermark)
  }
}
