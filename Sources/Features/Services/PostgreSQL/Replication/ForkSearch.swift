// A replica that somebody starts without `standby.signal` writes on in the same timeline, so its marks credit that WAL to the last
// leader. Such a run begins with a shutdown checkpoint, and no message of a leader's check follows it.

package import Services

/// Searches the WAL of the last marked stretch, from its end backwards.
package struct ForkSearch {
  package enum Result: Equatable {
    case none
    case at(UInt64)
    /// The WAL of the term's last check is gone.
    case unknown
  }

  /// A leader's own shutdown checkpoint, which ends its WAL, is shorter than this.
  private static let checkpointLength: UInt64 = 200

  package private(set) var result: Result?
  let stretch: Range<UInt64>
  private let ranAsPrimary: Bool
  private let oldest: UInt64
  private var cursor: UInt64
  private var firstStop: UInt64?

  /// - Parameters:
  ///   - oldest: the WAL before this position is gone.
  ///   - ranAsPrimary: a checkpoint at the very end is the server's own then.
  package init(stretch: Range<UInt64>, oldest: UInt64, ranAsPrimary: Bool = false, result: Result? = nil) {
    self.ranAsPrimary = ranAsPrimary
    (self.stretch, self.oldest, cursor) = (stretch, oldest, stretch.upperBound)
    self.result = stretch.isEmpty ? Result.none : result
  }

  /// The part to read next. It reaches a page into the last one, because a record may lie across their border.
  package func nextPart(segmentSize size: UInt64) -> Range<UInt64> {
    let start: UInt64 = min(max((cursor - 1) / size * size, stretch.lowerBound, oldest), cursor)
    return start..<min(cursor + WALDirectory.pageSize, stretch.upperBound)
  }

  /// Takes the findings in `part`. See `TermCoverage`.
  package mutating func add(stops: [UInt64], heartbeats: [UInt64], in part: Range<UInt64>) {
    firstStop = stops.first { $0 > heartbeats.last ?? 0 } ?? firstStop
    cursor = part.lowerBound
    if !heartbeats.isEmpty || cursor <= stretch.lowerBound {
      result =
        firstStop.flatMap { ranAsPrimary || $0 + Self.checkpointLength < stretch.upperBound ? .at($0) : nil }
        ?? Result.none
    } else if cursor <= oldest {
      result = .unknown
    }
  }

  /// The WAL behind the fork becomes an unmarked stretch, which counts in no election. Nil until the search has ended.
  package func corrected(_ history: History) -> History? {
    guard let result else { return nil }
    guard result != .none, let place: Int = history.stretches.lastIndex(where: { $0.term != nil }) else {
      return history
    }
    var stretches: [Stretch] = Array(history.stretches[...place])
    let start: UInt64 = if case .at(let fork) = result { fork } else { stretch.lowerBound }
    stretches.append(Stretch(term: nil, start: start))
    return History(identity: history.identity, stretches: stretches, end: history.end, applied: history.applied)
  }
}
